using System.Security.Cryptography;
using System.Text;
using LogCluster.Core.Security;

namespace LogCluster.Security.Sasl;

/// <summary>
/// Creates and verifies RabbitMQ password hashes: a four-byte salt, followed by the SHA-256 or SHA-512 of the salt and password.
/// </summary>
public static class RabbitHashes
{
    private const int SaltBytes = 4;

    /// <summary>Hashes the password with a fresh salt.</summary>
    public static byte[] Of(string password) => Of(ScramMechanism.Sha256, RandomBytes(SaltBytes), password);

    /// <summary>Creates the hash of a disabled password: a fresh salt, and a digest of zeros that no password matches.</summary>
    public static byte[] OfNoPassword() => [.. RandomBytes(SaltBytes), .. new byte[ScramMechanism.Sha256.HashBytes]];

    /// <summary>Returns whether a hash was created by <see cref="OfNoPassword"/>.</summary>
    public static bool IsDisabled(byte[]? hash) => hash is { Length: > SaltBytes } && !hash.AsSpan(SaltBytes).ContainsAnyExcept((byte)0);

    /// <summary>Generates random bytes for salts, and for secrets that match no password.</summary>
    public static byte[] RandomBytes(int count)
    {
        OpenSsl.Require();
        return RandomNumberGenerator.GetBytes(count);
    }

    /// <summary>Returns RabbitMQ's name for a hash's algorithm; null if the hash length matches no supported algorithm.</summary>
    public static string? AlgorithmOf(byte[] hash) =>
        MechanismOf(hash) is { } mechanism ? $"rabbit_password_hashing_sha{8 * mechanism.HashBytes}" : null;

    /// <summary>Returns the salt of a hash in hexadecimal. It distinguishes hashes without helping to guess the password.</summary>
    public static string SaltOf(byte[] hash) => Convert.ToHexStringLower(hash, 0, SaltBytes);

    /// <summary>Returns whether a password matches a hash. As in RabbitMQ, an empty password never matches.</summary>
    public static bool Fits(byte[] hash, string password) =>
        password.Length > 0
        && MechanismOf(hash) is { } mechanism
        && CryptographicOperations.FixedTimeEquals(hash, Of(mechanism, hash[..SaltBytes], password));

    private static ScramMechanism? MechanismOf(byte[] hash) =>
        ScramMechanism.All.FirstOrDefault(mechanism => hash.Length == SaltBytes + mechanism.HashBytes);

    private static byte[] Of(ScramMechanism mechanism, byte[] salt, string password) =>
        [.. salt, .. mechanism.Hash([.. salt, .. Encoding.UTF8.GetBytes(password)])];
}
