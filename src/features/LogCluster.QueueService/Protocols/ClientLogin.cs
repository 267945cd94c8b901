using System.Text;
using System.Text.Json.Nodes;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Core.Wire;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Networking;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Clients;
using LogCluster.QueueService.Runtime;
using LogCluster.Rules;
using LogCluster.Security.Sasl;

namespace LogCluster.QueueService.Protocols;

/// <summary>
/// Authenticates a client and admits it to a virtual host. The connection is closed unless a <see cref="QueueConnection"/> takes it over
/// within the authentication timeout. Calls must not overlap.
/// </summary>
public sealed class ClientLogin
{
    /// <summary>RabbitMQ's default user and password.</summary>
    public const string Guest = "guest";

    private readonly AmqpContext _node;
    private readonly Func<Task<QueueFrontend?>> _openFrontend;
    private readonly ITimer _deadline;
    private Task<LoginOutcome>? _refresh;

    internal ClientLogin(Connection connection, AmqpContext node, Func<Task<QueueFrontend?>> openFrontend)
    {
        (Connection, _node, _openFrontend) = (connection, node, openFrontend);
        IdleTimeoutMs = node.Config.AmqpIdleTimeoutMs;
        _deadline = node.Time.CreateTimer(_ => connection.Dispose(), null, node.Config.LoginTimeout, Timeout.InfiniteTimeSpan);
    }

    /// <summary>The global parameter with the cluster name.</summary>
    internal static CatalogKey ClusterNameKey => new(CatalogKind.GlobalParameter, Name: "cluster_name");

    public Connection Connection { get; }

    /// <summary>The SASL mechanisms to offer. ANONYMOUS is offered only where the listener requires no authentication.</summary>
    public IReadOnlyList<string> Mechanisms =>
        Connection.NeedsLogin ? ["PLAIN", "AMQPLAIN"] : ["PLAIN", "AMQPLAIN", HasCertificate ? "EXTERNAL" : "ANONYMOUS"];

    /// <summary>The properties with which the node describes itself to clients.</summary>
    public IEnumerable<Field> ServerProperties =>
        [
            Field.Of("cluster_name", ClusterNameOf(_node)),
            Field.Of("platform", "LogCluster"),
            Field.Of("product", _node.Config.AmqpServerProduct!),
            Field.Of("version", _node.Config.AmqpServerVersion!),
        ];

    /// <summary>The value of <c>amqp.idle.timeout.ms</c> when the client connected; 0 for no timeout.</summary>
    public int IdleTimeoutMs { get; }

    public string NodeName => NameOf(_node.Self);

    internal string User => UserOf(Connection.Caller);

    /// <summary>The queue service frontend and virtual host to which <see cref="EnterAsync"/> admitted the client.</summary>
    internal (QueueFrontend Frontend, string VirtualHost) Entered { get; private set; }

    private bool HasCertificate => !Connection.NeedsLogin && Connection.Caller.Principal != Principal.Anonymous;

    /// <summary>
    /// Verifies that the cluster's release level supports a protocol. Otherwise throws an <see cref="AmqpException"/> that explains the
    /// remedy.
    /// </summary>
    public void Require(ReleaseLevel level, string protocol)
    {
        if (_node.Image.FindObstacle(level) is { } obstacle)
            throw new AmqpException(ReplyCode.NotAllowed, $"{protocol} is unavailable, because {obstacle}");
    }

    /// <summary>Sends handshake frames.</summary>
    public async Task SendAsync(Action<WireWriter> write)
    {
        var buffer = new WireWriter();
        write(buffer);
        await Connection.PushAsync(buffer);
    }

    /// <summary>
    /// Verifies a SASL response, and logs a failure. A listener without users accepts only guest, so that it does not falsely appear to be
    /// password-protected.
    /// </summary>
    /// <returns>Any outcome except <see cref="LoginOutcome.NotRequired"/>.</returns>
    public async Task<LoginOutcome> AuthenticateAsync(string mechanism, ReadOnlyMemory<byte> response)
    {
        var credentials = CredentialsOf(mechanism, response);
        var outcome = credentials is var (user, secret) ? await Connection.LogInAsync(user, secret) : LoginOutcome.NotRequired;
        if (outcome != LoginOutcome.NotRequired)
            return outcome;
        if (credentials == (Guest, Guest))
            return LoginOutcome.Admitted;
        var reason = credentials is null
            ? "The AMQP client uses a mechanism that is not offered, or is malformed."
            : "The listener has no users, so an AMQP client must authenticate as guest.";
        _node.Runtime.Authentication.ReportRefusal(Connection.Listener, Connection.Remote, reason);
        return LoginOutcome.Refused;
    }

    /// <summary>
    /// Reauthenticates the same user with a new token. If this throws <see cref="AmqpException"/>, the caller must close the connection.
    /// </summary>
    public async Task RefreshAsync(ReadOnlyMemory<byte> secret)
    {
        if (_refresh is { IsCompleted: false })
            throw new AmqpException(ReplyCode.NotAllowed, "another token refresh is still running");
        var outcome = await (_refresh = Connection.LogInAsync(User, Encoding.UTF8.GetString(secret.Span)));
        if (outcome == LoginOutcome.Withheld)
            throw new AmqpException(ReplyCode.ConnectionForced, AuthenticationThrottle.RetryAdvice);
        if (outcome == LoginOutcome.Refused)
            throw new AmqpException(ReplyCode.NotAllowed, "the new secret is refused");
    }

    /// <summary>
    /// Admits the client to a virtual host, or throws <see cref="AmqpException"/>. Permissions are checked first, so that the error does
    /// not reveal which virtual hosts exist. Throws <see cref="IOException"/> if the node cannot serve clients.
    /// </summary>
    public async Task EnterAsync(string virtualHost)
    {
        // The user may have been deleted since authentication.
        if (Connection.NeedsLogin)
            throw new InvalidFrameException("The client is no longer authenticated.");
        var frontend = await _openFrontend() ?? throw new IOException("The node cannot serve AMQP now.");
        frontend.Isolation.ThrowIfIsolated();
        await new VirtualHostPermissions(frontend, Connection.Caller).RequireToOpenAsync(virtualHost, Connection.Closing);
        if (!_node.Config.AmqpVirtualHosts.Contains(virtualHost, StringComparer.Ordinal))
            throw new AmqpException(ReplyCode.NotAllowed, $"vhost {virtualHost} not found in amqp.virtual.hosts");
        if (_node.Image.HasForeignQueues())
            throw NotPrimary();
        Entered = (frontend, virtualHost);
    }

    /// <summary>The error of a standby or fenced cluster. Clients reconnect after it.</summary>
    internal static AmqpException NotPrimary() =>
        new(ReplyCode.ConnectionForced, "this cluster is a standby or is fenced; connect to the primary cluster");

    internal static string ClusterNameOf(AmqpContext node) =>
        node.Image.Acls.Catalog.Find(ClusterNameKey) is { Values: [var json] }
            ? $"{JsonNode.Parse(json)}"
            : node.Config.ConsoleName ?? "LogCluster";

    internal static string NameOf(NodeId node) => $"logcluster@{node}";

    internal static string UserOf(Caller caller) => caller.Principal == Principal.Anonymous ? Guest : caller.Principal.Name;

    internal void StopDeadline() => _deadline.Dispose();

    private (string User, string Secret)? CredentialsOf(string mechanism, ReadOnlyMemory<byte> response) =>
        mechanism switch
        {
            "PLAIN"
                when Encoding.UTF8.GetString(response.Span).Split('\0', 4) is [var actor, var user, var secret]
                    && (actor == "" || actor == user) => (user, secret),
            "AMQPLAIN"
                when FieldTable.Checked(response) is var table
                    && table.Find("LOGIN")?.Text is { } user
                    && table.Find("PASSWORD")?.Text is { } secret => (user, secret),
            "EXTERNAL" when HasCertificate => (Guest, Guest),
            "ANONYMOUS" when !Connection.NeedsLogin => (Guest, Guest),
            _ => null,
        };
}
