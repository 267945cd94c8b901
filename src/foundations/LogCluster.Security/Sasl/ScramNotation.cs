using System.Security.Cryptography;
using LogCluster.Core.Security;

namespace LogCluster.Security.Sasl;

/// <summary>
/// Formats SCRAM credentials for <c>logcluster.initial.scram.users</c>, in the syntax of <c>kafka-storage format --add-scram</c> (KIP-900).
/// </summary>
public static class ScramNotation
{
    /// <summary>
    /// Formats a user's salted password for every SCRAM mechanism. The user name must not contain commas, quotation marks or brackets.
    /// </summary>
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
