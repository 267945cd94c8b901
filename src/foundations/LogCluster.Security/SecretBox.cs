using System.Security.Cryptography;
using LogCluster.Core;
using LogCluster.Core.Security;

namespace LogCluster.Security;

/// <summary>
/// Encrypts bytes with an operator's key: AES-256-GCM, with key and nonce from PBKDF2 (RFC 8018). A box is the salt, the tag and the
/// ciphertext. Each call takes tens of milliseconds. Throws <see cref="IOException"/> without OpenSSL.
/// </summary>
public static class SecretBox
{
    private const int SaltBytes = Uuid.SizeBytes;
    private const int TagBytes = 16;
    private const int KeyBytes = 32;
    private const int NonceBytes = 12;
    private const int Iterations = 210_000;

    /// <summary>Encrypts bytes, and returns the salt, tag and ciphertext together.</summary>
    /// <param name="salt">It must be unique, but need not be secret.</param>
    public static byte[] Seal(ReadOnlySpan<byte> plain, string key, Uuid salt)
    {
        var box = new byte[SaltBytes + TagBytes + plain.Length];
        salt.Write(box);
        using var cipher = CipherOf(key, box, out var nonce);
        cipher.Encrypt(nonce, plain, box.AsSpan(SaltBytes + TagBytes), box.AsSpan(SaltBytes, TagBytes));
        return box;
    }

    /// <summary>Decrypts a box. Returns null if the key is wrong or the box was modified.</summary>
    public static byte[]? Open(ReadOnlySpan<byte> box, string key)
    {
        if (box.Length < SaltBytes + TagBytes)
            return null;
        var plain = new byte[box.Length - SaltBytes - TagBytes];
        using var cipher = CipherOf(key, box, out var nonce);
        try
        {
            cipher.Decrypt(nonce, box[(SaltBytes + TagBytes)..], box.Slice(SaltBytes, TagBytes), plain);
            return plain;
        }
        catch (AuthenticationTagMismatchException)
        {
            return null;
        }
    }

    private static AesGcm CipherOf(string key, ReadOnlySpan<byte> box, out byte[] nonce)
    {
        OpenSsl.Require();
        var derived = Rfc2898DeriveBytes.Pbkdf2(key, box[..SaltBytes], Iterations, HashAlgorithmName.SHA512, KeyBytes + NonceBytes);
        nonce = derived[KeyBytes..];
        return new(derived.AsSpan(0, KeyBytes), TagBytes);
    }
}
