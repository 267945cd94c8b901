using System.Net.Security;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using LogCluster.Core.Security;
using LogCluster.Core.Wire;
using LogCluster.Networking;
using LogCluster.Networking.Tcp;
using LogCluster.Protocol;
using LogCluster.Security.Sasl;
using LogCluster.Security.Settings;
using LogCluster.Security.Tls;
using TlsContext = LogCluster.Security.Tls.TlsContext;

namespace LogCluster.Fuzz;

/// <summary>
/// Damages what a node reads before authentication: the hello of TLS, the subject of a certificate, and the frames and messages of each
/// mechanism. No attempt has valid credentials, so none may get in, and nothing but a refusal may escape. Keys and nonces are new in each
/// process.
/// </summary>
internal sealed class LoginCheck : IScramAccounts, IDisposable
{
    /// <summary>A run costs about as much as so many frames for the decoder.</summary>
    public const int SeedsPerRun = 64;

    private readonly TestAuthority _authority = new();
    private readonly FrameSource _source;
    private readonly SaslServer _sasl;
    private readonly TlsContext _context;
    private readonly TlsServer _tls;

    public LoginCheck(FrameSource source)
    {
        string[] lines =
        [
            _authority.Store("node", _authority.Issue("CN=node")),
            _authority.Trust,
            .. _authority.OAuth,
            "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,OAUTHBEARER",
            "sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_alice=unguessable;",
            "connections.max.reauth.ms=0",
            "sasl.oauthbearer.sub.claim.name=unguessable",
            "sasl.oauthbearer.clock.skew.seconds=0",
            "sasl.oauthbearer.jwks.endpoint.refresh.ms=60000",
        ];
        var settings = new SecuritySettings(key => lines.Select(line => line.Split('=', 2)).FirstOrDefault(pair => pair[0] == key)?[1]);
        (_source, _sasl, _context) = (
            source,
            new SaslServer(settings, this, TimeProvider.System),
            new TlsContext(settings, TimeProvider.System)
        );
        _tls = new TlsServer(_context, settings, "required");
    }

    /// <summary>Describes a defect; null without one.</summary>
    public async Task<string?> RunAsync(Random random)
    {
        try
        {
            return random.Next(8) switch
            {
                0 => await ShakeHandsAsync(random),
                1 => NameSubject(random),
                2 or 3 => await LogInAsync(random, "PLAIN", "alice\0alice\0guess"),
                4 => await LogInAsync(random, "OAUTHBEARER", $"n,a=alice,\u0001auth=Bearer {OddToken(random)}\u0001a=b\u0001\u0001"),
                _ => await LogInAsync(
                    random,
                    "SCRAM-SHA-256",
                    "n,,n=a=2Cb,r=abc,tokenauth=false",
                    $"c=biws,NONCE,p={new string('A', 43)}="
                ),
            };
        }
        catch (Exception escaped)
        {
            return escaped is LoginException ? null : $"{escaped}";
        }
    }

    public string DecoySecret => "secret";

    public IEnumerable<ScramCredential> ListCredentials(ScramMechanism mechanism) => [];

    public ScramCredential? FindUser(string name, ScramMechanism mechanism) =>
        new([1], new byte[32], new byte[32], ScramCredential.IterationsMin);

    public (string Secret, Identity Owner)? FindAccessKey(string id) => null;

    public (string Password, Identity Owner)? FindToken(string id) => null;

    public void Dispose() => _authority.Dispose();

    private async Task<string?> ShakeHandsAsync(Random random)
    {
        var recorder = new Peer([]);
        await using var client = new SslStream(recorder);
        await _context
            .HandshakeWith(new PeerAddress("node.example", 1))
            .RunAsync(client)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await using var server = new SslStream(new Peer(_source.Mutate(recorder.FirstWritten!, random)));
        await _tls.AcceptAsync(server);
        return "a hello alone completes a handshake";
    }

    private string? NameSubject(Random random)
    {
        var subject = new X500DistinguishedName(_source.Mutate(new X500DistinguishedName("CN=ü, E=a@b, O=\"a,b\", C=DE").RawData, random));
        return _tls.PrincipalOf(new PeerCertificate(subject, default, default)).Name.Contains('\0', StringComparison.Ordinal)
            ? "a user has a NUL in its name"
            : null;
    }

    private async Task<string?> LogInAsync(Random random, string mechanism, params string[] messages)
    {
        var (session, version, nonce) = (
            new SaslSession(_sasl, new(TimeProvider.System), "fuzzer", TimeProvider.System),
            (short)random.Next(2),
            ""
        );
        for (var step = -1; step <= messages.Length && session.Refusal is null; step++)
        {
            var frame = Sometimes(
                step switch
                {
                    -1 => FrameOf(ApiKey.SaslHandshake, version, new SaslHandshakeRequest { Mechanism = mechanism }),
                    _ when step == messages.Length => _source.Next(random),
                    _ when version == 0 => Message(step),
                    _ => FrameOf(ApiKey.SaslAuthenticate, (short)random.Next(3), new SaslAuthenticateRequest { AuthBytes = Message(step) }),
                },
                random
            );
            var reply = await session.InspectAsync(frame);
            if (session.Identity is not null || (reply is null && frame is not [0, (byte)ApiKey.ApiVersions, ..]))
                return $"{Convert.ToHexStringLower(frame)} gets in";
            using var response = reply?.Response;
            nonce = response is null ? "" : $"r={Encoding.UTF8.GetString(response.WrittenSpan).Split("r=")[^1].Split(',')[0]}";
        }

        return null;

        byte[] Message(int step) =>
            Sometimes(Encoding.UTF8.GetBytes(messages[step].Replace("NONCE", nonce, StringComparison.Ordinal)), random);
    }

    private string OddToken(Random random) =>
        _authority.Token(
            Encoding.UTF8.GetString(_source.Mutate(Encoding.UTF8.GetBytes(TestAuthority.Claims), random)),
            Encoding.UTF8.GetString(Sometimes("RS256"u8.ToArray(), random))
        );

    private byte[] Sometimes(byte[] bytes, Random random) => random.Next(4) == 0 ? _source.Mutate(bytes, random) : bytes;

    private static byte[] FrameOf(ApiKey key, short version, IMessage request)
    {
        using var writer = new WireWriter();
        RequestHeader.Write(writer, key, version, 1, "fuzz");
        request.Write(writer, version);
        return writer.WrittenSpan.ToArray();
    }

    /// <summary>Says its bytes and leaves.</summary>
    private sealed class Peer(byte[] said) : DuplexStream
    {
        private ReadOnlyMemory<byte> _left = said;

        public byte[]? FirstWritten { get; private set; }

        public override ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default)
        {
            var count = Math.Min(buffer.Length, _left.Length);
            _left[..count].CopyTo(buffer);
            _left = _left[count..];
            return new(count);
        }

        public override ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default)
        {
            FirstWritten ??= buffer.ToArray();
            return default;
        }
    }
}
