using System.Security.Cryptography;
using System.Text;

namespace LogCluster.Core.Security;

/// <summary>
/// The stored values that a server uses to verify a SCRAM password. They are not sufficient to authenticate as the user (RFC 5802, section
/// 3). Immutable.
/// </summary>
public sealed record ScramCredential(byte[] Salt, byte[] StoredKey, byte[] ServerKey, int Iterations)
{
    public const int IterationsMin = 4_096;
    public const int IterationsMax = 16_384;

    /// <summary>
    /// The RabbitMQ password hash of a management API user; otherwise empty. If only this hash is known, the SCRAM values match no
    /// password.
    /// </summary>
    public byte[] RabbitHash { get; init; } = [];

    /// <summary>The user's access keys. All credentials of a user have the same list.</summary>
    public IReadOnlyList<AccessKey> AccessKeys { get; init; } = [];

    public static ScramCredential Of(ScramMechanism mechanism, ReadOnlySpan<byte> saltedPassword, byte[] salt, int iterations) =>
        new(salt, mechanism.Hash(mechanism.ClientKey(saltedPassword)), mechanism.Hmac(saltedPassword, "Server Key"u8), iterations);

    /// <summary>Returns whether a password, salted with this credential's salt and iterations, is the one that it verifies.</summary>
    public bool Matches(ScramMechanism mechanism, ReadOnlySpan<byte> saltedPassword) =>
        CryptographicOperations.FixedTimeEquals(mechanism.Hash(mechanism.ClientKey(saltedPassword)), StoredKey);

    /// <summary>
    /// Returns whether both credentials are known to verify the same password. A SCRAM key that was derived later from a RabbitMQ hash
    /// does. A new salt alone hides whether the password has changed, and counts as a change.
    /// </summary>
    public bool HasSamePassword(ScramCredential? other) =>
        other is not null
        && (
            StoredKey.AsSpan().SequenceEqual(other.StoredKey)
            || (RabbitHash is [_, ..] && RabbitHash.AsSpan().SequenceEqual(other.RabbitHash))
        );
}

/// <summary>A variant of SCRAM, with its name in SASL and its number in Kafka's messages and records (KIP-554).</summary>
public sealed record ScramMechanism(string Name, sbyte Code, HashAlgorithmName Algorithm, int HashBytes)
{
    public static ScramMechanism Sha256 { get; } = new("SCRAM-SHA-256", 1, HashAlgorithmName.SHA256, 32);

    public static ScramMechanism Sha512 { get; } = new("SCRAM-SHA-512", 2, HashAlgorithmName.SHA512, 64);

    public static IReadOnlyList<ScramMechanism> All { get; } = [Sha256, Sha512];

    public static ScramMechanism? Find(string name) => All.FirstOrDefault(mechanism => mechanism.Name == name);

    public static ScramMechanism? Find(sbyte code) => All.FirstOrDefault(mechanism => mechanism.Code == code);

    /// <summary>
    /// Derives the salted password, which deliberately takes milliseconds. Like Kafka, it does not normalize the password.
    /// </summary>
    public byte[] SaltPassword(string password, ReadOnlySpan<byte> salt, int iterations) =>
        Rfc2898DeriveBytes.Pbkdf2(Encoding.UTF8.GetBytes(password), salt, iterations, Available, HashBytes);

    public byte[] ClientKey(ReadOnlySpan<byte> saltedPassword) => Hmac(saltedPassword, "Client Key"u8);

    public byte[] Hmac(ReadOnlySpan<byte> key, ReadOnlySpan<byte> data) => CryptographicOperations.HmacData(Available, key, data);

    public byte[] Hash(ReadOnlySpan<byte> data) => CryptographicOperations.HashData(Available, data);

    /// <summary>
    /// The mechanism's hash algorithm, after checking that this process can compute it. Even a node without SASL may have to store a user,
    /// and must not abort if OpenSSL is missing.
    /// </summary>
    private HashAlgorithmName Available
    {
        get
        {
            OpenSsl.Require();
            return Algorithm;
        }
    }
}
