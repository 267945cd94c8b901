using System.Text;
using System.Text.Json.Nodes;
using LogCluster.Amqp.Wire;
using LogCluster.Core.Security;
using LogCluster.Core.Wire;
using LogCluster.Metadata.Images;
using LogCluster.Networking;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Clients;
using LogCluster.QueueService.Runtime;
using LogCluster.Security.Sasl;

namespace LogCluster.Amqp.Connections;

/// <summary>
/// Takes a client from the protocol header to connection.open (section 2.2.4). Any other frame ends the connection with an
/// <see cref="IOException"/>, so a stranger costs one frame of memory. It runs on the receiving loop.
/// </summary>
/// <param name="openFrontend">Called after the login. Throws if the node cannot serve AMQP now.</param>
internal sealed class Handshake(Connection connection, AmqpContext node, Func<Task<QueueFrontend>> openFrontend)
{
    /// <summary>The global parameter with the cluster name.</summary>
    public static CatalogKey ClusterNameKey => new(CatalogKind.GlobalParameter, Name: "cluster_name");

    /// <summary>RabbitMQ's default user and password.</summary>
    public const string Guest = "guest";

    private const int HeartbeatSeconds = 60;
    private const int KeptPropertyBytesMax = 2_048;

    private static readonly string[] Capabilities =
    [
        "publisher_confirms",
        "exchange_exchange_bindings",
        "basic.nack",
        "consumer_cancel_notify",
        "connection.blocked",
        "authentication_failure_close",
        "consumer_priorities",
        "per_consumer_qos",
        "direct_reply_to",
    ];

    private SessionParameters _terms = new();

    /// <summary><see cref="MethodId.None"/> stands for the protocol header.</summary>
    private MethodId _expected;

    /// <summary>
    /// Whether authentication was throttled. The handshake then continues unauthenticated and fails at connection.open, because clients
    /// report any close before connection.tune as a wrong password and stop retrying.
    /// </summary>
    private bool _isThrottled;

    private bool HasCertificate => !connection.NeedsLogin && connection.Caller.Principal != Principal.Anonymous;

    public static string ClusterNameOf(AmqpContext node) =>
        node.Image.Acls.Catalog.Find(ClusterNameKey) is { Values: [var json] }
            ? $"{JsonNode.Parse(json)}"
            : node.Config.ConsoleName ?? "LogCluster";

    public static string UserOf(Caller caller) => caller.Principal == Principal.Anonymous ? Guest : caller.Principal.Name;

    /// <summary>Returns the terms after the last frame, which is not answered yet; null before.</summary>
    public async Task<SessionParameters?> ReadAsync(ReadOnlyMemory<byte> frame)
    {
        try
        {
            if (_expected == MethodId.None)
                await StartAsync(frame);
            else if (ReadMethod(frame) is { } method)
                return await HandleAsync(method);
            return null;
        }
        catch (AmqpException e)
        {
            await SendAsync(buffer => FrameWriter.Close(buffer, channel: 0, e));
            // A refused login has its own line in the log.
            throw _isThrottled || e.Code == ReplyCode.AccessRefused ? new IOException(e.Message) : new InvalidFrameException(e.ReplyText);
        }
    }

    private async Task StartAsync(ReadOnlyMemory<byte> header)
    {
        // Old clients name the version 0-9 in this way.
        if (!header.Span.SequenceEqual(AmqpFraming.ProtocolHeader) && !header.Span.SequenceEqual("AMQP\x01\x01\0\x09"u8))
        {
            await SendAsync(buffer => buffer.WriteRaw(AmqpFraming.ProtocolHeader));
            throw new InvalidFrameException("This address speaks AMQP 0-9-1, but the client does not.");
        }

        var properties = FieldTable.Of(
            Field.Of("capabilities", FieldTable.Of(Capabilities.Select(name => Field.Of(name, true)))),
            Field.Of("cluster_name", ClusterNameOf(node)),
            Field.Of("platform", "LogCluster"),
            Field.Of("product", node.Config.AmqpServerProduct!),
            Field.Of("version", node.Config.AmqpServerVersion!)
        );
        var mechanisms =
            connection.NeedsLogin ? "PLAIN AMQPLAIN"
            : HasCertificate ? "PLAIN AMQPLAIN EXTERNAL"
            : "PLAIN AMQPLAIN ANONYMOUS";
        _expected = MethodId.ConnectionStartOk;
        await SendAsync(buffer =>
            FrameWriter
                .Method(buffer, 0, MethodId.ConnectionStart)
                .Raw([0, 9])
                .LongBytes(properties.Bytes.Span)
                .LongBytes(Encoding.ASCII.GetBytes(mechanisms))
                .LongBytes("en_US"u8)
                .End()
        );
    }

    /// <summary>Null for a heartbeat.</summary>
    private ClientMethod? ReadMethod(ReadOnlyMemory<byte> frame)
    {
        var (type, channel, payload) = AmqpFraming.Open(frame, _terms.FrameBytesMax);
        if (type == FrameType.Heartbeat && _expected == MethodId.ConnectionOpen)
            return null;
        var method = type == FrameType.Method && channel == 0 ? ClientMethod.Read(channel, payload) : null;
        return method?.Id == _expected ? method : throw new AmqpException(ReplyCode.UnexpectedFrame, $"expected {_expected}");
    }

    private async Task<SessionParameters?> HandleAsync(ClientMethod method)
    {
        switch (method)
        {
            case ClientMethod.StartOk start:
                var capabilities = start.Properties.Find("capabilities")?.Table ?? default;
                _terms = _terms with
                {
                    User = await LogInAsync(start),
                    ClientProperties = start.Properties.Bytes.Length <= KeptPropertyBytesMax ? start.Properties : default,
                    ConnectedMs = node.Runtime.WallClockMs,
                    TakesCancels = capabilities.Find("consumer_cancel_notify")?.Flag == true,
                    TakesBlocks = capabilities.Find("connection.blocked")?.Flag == true,
                };
                _expected = MethodId.ConnectionTuneOk;
                await SendAsync(buffer =>
                    FrameWriter
                        .Method(buffer, 0, MethodId.ConnectionTune)
                        .Short(_terms.ChannelsMax)
                        .Long(_terms.FrameBytesMax)
                        .Short(HeartbeatSeconds)
                        .End()
                );
                return null;
            case ClientMethod.TuneOk tune:
                if (
                    tune
                    is not {
                        FrameMax: 0 or (>= AmqpFraming.FrameBytesMin and <= AmqpFraming.FrameBytesMax),
                        ChannelMax: <= SessionParameters.ChannelsMaxOffered
                    }
                )
                    throw new AmqpException(ReplyCode.NotAllowed, "frame_max or channel_max is outside of what the node has offered")
                    {
                        Method = method.Id,
                    };
                _terms = _terms with
                {
                    FrameBytesMax = tune.FrameMax == 0 ? _terms.FrameBytesMax : (int)tune.FrameMax,
                    ChannelsMax = tune.ChannelMax == 0 ? _terms.ChannelsMax : tune.ChannelMax,
                    HeartbeatMs = tune.HeartbeatSeconds * 1_000,
                };
                _expected = MethodId.ConnectionOpen;
                return null;
            default:
                if (_isThrottled)
                    throw new AmqpException(ReplyCode.ConnectionForced, AuthenticationThrottle.RetryAdvice) { Method = method.Id };
                // The user may have been deleted since connection.start-ok.
                if (connection.NeedsLogin)
                    throw new InvalidFrameException("The client is no longer authenticated.");
                var name = ((ClientMethod.OpenConnection)method).VirtualHost;
                await RequirePermissionsAsync(name);
                return node.Config.AmqpVirtualHosts.Contains(name, StringComparer.Ordinal)
                    ? _terms with
                    {
                        VirtualHost = name,
                    }
                    : throw new AmqpException(ReplyCode.NotAllowed, $"vhost {name} not found in amqp.virtual.hosts") { Method = method.Id };
        }
    }

    /// <summary>Comes before the look for the virtual host, so that a stranger does not learn which ones exist.</summary>
    private async Task RequirePermissionsAsync(string virtualHost)
    {
        try
        {
            var frontend = await openFrontend();
            frontend.Isolation.ThrowIfIsolated();
            await new VirtualHostPermissions(frontend, connection.Caller).RequireToOpenAsync(virtualHost, connection.Closing);
        }
        catch (AmqpException e)
        {
            throw new AmqpException(e.Code, e.Message) { Method = MethodId.ConnectionOpen };
        }
    }

    /// <summary>Returns the name of the user. A listener without users takes only guest, so no password seems to protect it.</summary>
    private async Task<string> LogInAsync(ClientMethod.StartOk start)
    {
        var credentials = CredentialsOf(start);
        var outcome = credentials is var (user, secret) ? await connection.LogInAsync(user, secret) : LoginOutcome.NotRequired;
        if (outcome == LoginOutcome.Admitted || (outcome == LoginOutcome.NotRequired && credentials == (Guest, Guest)))
            return UserOf(connection.Caller);
        _isThrottled = outcome == LoginOutcome.Withheld;
        if (_isThrottled)
            return "";
        if (outcome == LoginOutcome.NotRequired)
        {
            var reason = credentials is null
                ? "The AMQP client uses a mechanism that is not offered, or is malformed."
                : "The listener has no users, so an AMQP client must log in as guest.";
            node.Runtime.Authentication.ReportRefusal(connection.Listener, connection.Remote, reason);
        }

        throw new AmqpException(
            ReplyCode.AccessRefused,
            $"Login was refused using authentication mechanism {start.Mechanism}. The log of the node says why."
        );
    }

    private (string User, string Secret)? CredentialsOf(ClientMethod.StartOk start) =>
        start.Mechanism switch
        {
            "PLAIN"
                when Encoding.UTF8.GetString(start.Response).Split('\0', 4) is [var actor, var user, var secret]
                    && (actor == "" || actor == user) => (user, secret),
            "AMQPLAIN"
                when FieldTable.Checked(start.Response) is var table
                    && table.Find("LOGIN")?.Text is { } user
                    && table.Find("PASSWORD")?.Text is { } secret => (user, secret),
            "EXTERNAL" when HasCertificate => (Guest, Guest),
            "ANONYMOUS" when !connection.NeedsLogin => (Guest, Guest),
            _ => null,
        };

    private async Task SendAsync(Action<WireWriter> write)
    {
        var buffer = new WireWriter();
        write(buffer);
        await connection.PushAsync(buffer);
    }
}
