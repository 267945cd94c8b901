using System.Buffers.Text;
using System.Globalization;
using System.Security.Cryptography;
using System.Text;
using LogCluster.Core.Security;
using LogCluster.Networking;

namespace LogCluster.Security.Sasl;

/// <summary>The client's side of SCRAM (RFC 5802). It hashes its password once for each salt. Thread-safe.</summary>
public sealed class ScramClient(ScramMechanism mechanism, string user, string password, bool isToken = false)
{
    private volatile Salted? _salted;

    /// <summary>
    /// Runs the client's side of a SCRAM authentication. Throws <see cref="IOException"/>, also if the server does not know the password.
    /// </summary>
    public async Task RunAsync(SaslExchange exchange)
    {
        var ownNonce = NewNonce();
        var first = $"n={SaslNames.Escape(user)},r={ownNonce}{(isToken ? ",tokenauth=true" : "")}";
        var challenge = await exchange($"n,,{first}");
        if (
            challenge.Split(',') is not [['r', '=', .. var nonce], ['s', '=', .. var salt], ['i', '=', .. var count], ..]
            || !nonce.StartsWith(ownNonce, StringComparison.Ordinal)
            || !Base64.IsValid(salt)
            || !int.TryParse(count, CultureInfo.InvariantCulture, out var iterations)
            || iterations is < ScramCredential.IterationsMin or > ScramCredential.IterationsMax
        )
            throw SaslNames.Malformed();
        var salted = _salted;
        if (salted is null || salted.Salt != salt || salted.Iterations != iterations)
            _salted = salted = new(salt, iterations, mechanism.SaltPassword(password, Convert.FromBase64String(salt), iterations));
        var keys = ScramCredential.Of(mechanism, salted.Password, [], iterations);
        var last = $"c=biws,r={nonce}";
        var transcript = Encoding.UTF8.GetBytes($"{first},{challenge},{last}");
        var proof = mechanism.ClientKey(salted.Password);
        Xor(proof, mechanism.Hmac(keys.StoredKey, transcript));
        var answer = await exchange($"{last},p={Convert.ToBase64String(proof)}");
        if (answer.Split(',')[0] != $"v={Convert.ToBase64String(mechanism.Hmac(keys.ServerKey, transcript))}")
            throw new LoginException("The server has not proven that it knows the password.");
    }

    internal static string NewNonce() => RandomNumberGenerator.GetHexString(32, lowercase: true);

    internal static void Xor(Span<byte> target, ReadOnlySpan<byte> mask)
    {
        for (var i = 0; i < target.Length; i++)
            target[i] ^= mask[i];
    }

    private sealed record Salted(string Salt, int Iterations, byte[] Password);
}
