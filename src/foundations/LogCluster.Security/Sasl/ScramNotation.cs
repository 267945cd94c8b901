using System.Security.Cryptography;
using LogCluster.Core.Security;

namespace LogCluster.Security.Sasl;

/// <summary>
/// Writes a user for <c>logcluster.initial.scram.users</c>, as <c>kafka-storage format --add-scram</c> takes it (KIP-900).
/// </summary>
public static class ScramNotation
{
    /// <summary>The salted password for each mechanism. The name has no comma, quotation mark or bracket.</summary>
    public static string Of(string user, string password) =>
        string.Join(';', ScramMechanism.All.Select(mechanism => Of(user, password, mechanism)));

    private static string Of(string user, string password, ScramMechanism mechanism)
    {
        const int Iterations = ScramCredential.IterationsMin;
        var salt = RandomNumberGenerator.GetBytes(32);
        var salted = Convert.ToBase64String(mechanism.SaltPassword(password, salt, Iterations));
        return $"{mechanism.Name}=[name={user},iterations={Iterations},"
            + $"salt=\"{Convert.ToBase64String(salt)}\",saltedpassword=\"{salted}\"]";
    }
}
