using System.Security.Cryptography;
using System.Text;
using LogCluster.Core.Security;

namespace LogCluster.Security.Sasl;

/// <summary>
/// Creates fake credentials that match no password, so that SCRAM does not reveal which users exist. An exchange discloses the salt and the
/// iterations. Like a real user's, a decoy's are therefore the same on every node and after a restart, and have the form of a real one.
/// </summary>
public static class ScramDecoys
{
    private const int SaltBytes = 32;
    private const int SaltBytesMax = 1_024;

    /// <summary>How many real credentials may serve as a model, which bounds the cost of a decoy.</summary>
    private const int ModelsMax = 16;

    /// <summary>Kafka's tools write a salt as a number in base 36.</summary>
    private static ReadOnlySpan<byte> KafkaDigits => "0123456789abcdefghijklmnopqrstuvwxyz"u8;

    /// <summary>Creates the decoy of an unknown delegation token. A real token also has a fresh salt for each exchange.</summary>
    public static ScramCredential ForToken(ScramMechanism mechanism) =>
        With(mechanism, RandomNumberGenerator.GetBytes(SaltBytes), ScramCredential.IterationsMin);

    /// <summary>Creates the decoy of an unknown user, with the salt length, salt alphabet and iterations of one real credential.</summary>
    public static ScramCredential ForUser(ScramMechanism mechanism, string name, string secret, IEnumerable<ScramCredential> real)
    {
        var key = HMACSHA256.HashData(Encoding.UTF8.GetBytes(secret), Encoding.UTF8.GetBytes($"{mechanism.Name},{name}"));
        var model = real.Take(ModelsMax).ToList() is [_, ..] models ? models[key[0] % models.Count] : null;
        var salt = HKDF.Expand(HashAlgorithmName.SHA256, key, Math.Clamp(model?.Salt.Length ?? SaltBytes, 1, SaltBytesMax));
        if (model is not null && Array.TrueForAll(model.Salt, value => KafkaDigits.Contains(value)))
            salt = Array.ConvertAll(salt, value => KafkaDigits[value % KafkaDigits.Length]);
        return With(mechanism, salt, model?.Iterations ?? ScramCredential.IterationsMin);
    }

    private static ScramCredential With(ScramMechanism mechanism, byte[] salt, int iterations) =>
        new(salt, new byte[mechanism.HashBytes], [], iterations);
}
