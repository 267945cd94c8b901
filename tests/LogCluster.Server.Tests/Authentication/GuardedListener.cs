using System.Threading.Channels;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.Core.Wire;
using LogCluster.Metadata.Configuration;
using LogCluster.Networking;
using LogCluster.Networking.Tcp;
using LogCluster.Protocol;
using LogCluster.Security;
using LogCluster.Security.Sasl;
using LogCluster.Security.Settings;
using LogCluster.Security.Tls;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Time.Testing;

namespace LogCluster.Server.Tests.Authentication;

/// <summary>A real listener with TLS or SASL and a clock that stands still. It answers each request with the name of its caller.</summary>
internal sealed class GuardedListener : IRequestProcessor, IScramAccounts, IAsyncDisposable
{
    public const string Jaas = "sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required";

    public static readonly TcpNetwork Network = new(new TcpNetworkOptions());

    private static readonly byte[] Salt = new byte[32];

    private readonly Channel<string> _refusals = Channel.CreateUnbounded<string>();
    private readonly ConnectionServer _server;
    private readonly DateTimeOffset _tokenExpiry;
    private Exception? _failure;

    public GuardedListener(params string[] lines)
    {
        _tokenExpiry = Time.GetUtcNow().AddSeconds(60);
        Guesses = new(Time);
        var settings = Settings(lines);
        var sasl = settings.Text("sasl.enabled.mechanisms") is "GSSAPI" ? null : new SaslServer(settings, this, Time);
        var tls = sasl is null ? new TlsServer(new TlsContext(settings, Time), settings, settings.SslClientAuth) : null;
        var security = new ListenerSecurity(tls, sasl, Time)
        {
            LoginTimeMax = TimeSpan.FromSeconds(10),
            RefusalDelay = TimeSpan.Zero,
            BeforeLogin = new(512 << 10, LoginBudget),
            Guesses = Guesses,
            Refused = (_, reason, _) => _refusals.Writer.TryWrite(reason),
        };
        _server = new(Network, this, Limits, Time, NullLogger.Instance, e => _failure = e)
        {
            GuardOf = (_, channel) => security.GuardOf(channel),
        };
        Address = _server.Listen("TEST", new PeerAddress("127.0.0.1", 0));
    }

    public FakeTimeProvider Time { get; } = new(DateTimeOffset.UtcNow);

    public ConnectionLimits Limits { get; } = new();

    public MemoryBudget LoginBudget { get; } = new("logins", 1 << 20);

    public AuthenticationThrottle Guesses { get; }

    public PeerAddress Address { get; }

    /// <summary>Of every SCRAM user whose name begins with an a.</summary>
    public string Password { get; set; } = "secret";

    public string? TokenId { get; set; } = "token";

    public static SecuritySettings Settings(params string[] lines) =>
        new(key =>
            lines.Select(line => line.Split('=', 2)).LastOrDefault(pair => pair[0] == key)?[1]
            ?? ConfigTable.Find(ConfigScope.Broker, key)?.Default
        );

    public static async Task<string> AskAsync(BrokerClient client)
    {
        using var response = await client.SendAsync(new DescribeClusterRequest(), 0, Wait.DefaultTimeout).WaitAsync(Wait.DefaultTimeout);
        return response.Body.ClusterId;
    }

    public Task<BrokerClient> ConnectAsync(params string[] lines) =>
        BrokerClient
            .ConnectAsync(ClientSecurity.Of(Settings(lines), Time).Over(Network), Address, "test", Time, Wait.DefaultTimeout)
            .WaitAsync(Wait.DefaultTimeout);

    /// <summary>The caller that the listener sees, or the sentence that the client gets.</summary>
    public async Task<string> TryAsync(params string[] lines)
    {
        try
        {
            using var client = await ConnectAsync(lines);
            return await AskAsync(client);
        }
        catch (IOException e)
        {
            return e.Message;
        }
    }

    public Task<string> NextRefusalAsync() => _refusals.Reader.ReadAsync().AsTask().WaitAsync(Wait.DefaultTimeout);

    public string DecoySecret => "secret";

    public IEnumerable<ScramCredential> ListCredentials(ScramMechanism mechanism) => [];

    public ScramCredential? FindUser(string name, ScramMechanism mechanism) =>
        name.StartsWith('a') ? ScramCredential.Of(mechanism, mechanism.SaltPassword(Password, Salt, 4096), Salt, 4096) : null;

    public (string Secret, Identity Owner)? FindAccessKey(string id) => null;

    public (string Password, Identity Owner)? FindToken(string id) =>
        id == TokenId ? (Password, new Identity(Principal.User("owner"), _tokenExpiry, IsTokenAuthenticated: true)) : null;

    /// <summary>Closes each connection at its first request, as a node at its limit does.</summary>
    public bool IsBusy { get; set; }

    public RequestRun Start(PooledBuffer frame, Connection connection)
    {
        if (IsBusy)
            connection.Dispose();
        var (response, caller) = (Frame.Begin(), connection.Caller);
        var reader = new WireReader(frame.Memory);
        ResponseHeader.Write(response, ApiKey.DescribeCluster, 0, RequestHeader.Read(ref reader).CorrelationId);
        new DescribeClusterResponse { ClusterId = $"{caller.Principal}{(caller.IsTokenAuthenticated ? " by token" : "")}" }.Write(
            response,
            0
        );
        frame.Dispose();
        return new(default, new(response));
    }

    public async ValueTask DisposeAsync()
    {
        await _server.StopAsync().WaitAsync(Wait.DefaultTimeout);
        Assert.Null(_failure);
        Assert.Equal(0, LoginBudget.UsedBytes);
    }
}
