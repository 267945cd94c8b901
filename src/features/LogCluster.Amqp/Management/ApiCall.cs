using System.Collections.Specialized;
using System.Web;
using LogCluster.Core.Security;
using LogCluster.Node.Runtime;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Clients;
using LogCluster.QueueService.Protocols;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;

namespace LogCluster.Amqp.Management;

/// <summary>
/// The context of one management API call: the request, and the topology visible to the caller. A null virtual host argument selects all
/// virtual hosts.
/// </summary>
internal sealed class ApiCall(QueueFrontend frontend, ManagementRequest request)
{
    private const int TimeoutMs = 30_000;

    private static readonly RetryPolicy ClusterPolls = RetryPolicy.Every(20);

    private readonly NameValueCollection _query = HttpUtility.ParseQueryString(request.Target.Split('?', 2) is [_, var query] ? query : "");

    public ManagementRequest Request => request;

    public AmqpContext Node => frontend.Node;

    public TopologyCache Topology => frontend.Topology;

    public ClusterSurvey Survey => new(frontend);

    public SessionPermissions Permissions { get; } = new(frontend, request.Caller);

    public VirtualHostPermissions HostPermissions { get; } = new(frontend, request.Caller);

    /// <summary>Whether the caller had the administrator tag when the call began.</summary>
    public bool IsAdministrator { get; } = new SessionPermissions(frontend, request.Caller).HasTag(AmqpAccess.Administrator);

    /// <summary>Whether guest may connect from any host, as in the RabbitMQ container image that this node replaces.</summary>
    public bool AdmitsGuest { get; init; }

    public CatalogStore Catalog => field ??= new(this);

    public UserDirectory Users => field ??= new(this);

    private bool Monitors => IsAdministrator || Permissions.HasTag("monitoring");

    private SessionPermissions Viewer => field ??= new(frontend, request.Caller) { HasEveryPermission = Monitors };

    /// <summary>The JSON request body; empty before <see cref="ReadBodyAsync"/>.</summary>
    public JsonInput Body { get; private set; }

    public string[] Path { get; } = [.. request.Path.Select(JsonInput.Short)];

    /// <summary>Reads the request body. <see cref="Body"/> is valid until the caller disposes the result.</summary>
    public async Task<IDisposable?> ReadBodyAsync()
    {
        var document = JsonInput.Parse(await request.ReadBodyAsync());
        Body = JsonInput.Of(document);
        return document;
    }

    public string? Query(string name) => _query[name] is { Length: > 0 } value ? value : null;

    /// <inheritdoc cref="SessionPermissions.Sees"/>
    public bool Sees(Destination entry) => Viewer.Sees(entry);

    /// <summary>
    /// Returns whether the caller may perform a cluster operation. User tags grant cluster permissions only within this API.
    /// </summary>
    public bool AllowsOnCluster(AclOperation operation) =>
        (operation == AclOperation.Describe ? Monitors : IsAdministrator) || Permissions.Allows(operation, Resource.Cluster);

    public void RequireOnCluster(string subject, AclOperation operation)
    {
        if (!AllowsOnCluster(operation))
            Permissions.RequireOnCluster(subject, operation);
    }

    public bool HasHost(string host) => Node.Config.AmqpVirtualHosts.Contains(host, StringComparer.Ordinal);

    public string Existing(string host) => HasHost(host) ? host : throw new AmqpException(ReplyCode.NotFound, "vhost_not_found");

    public HashSet<string> Scope(string? host) =>
        host is null ? [with(StringComparer.Ordinal), .. Node.Config.AmqpVirtualHosts] : [with(StringComparer.Ordinal), Existing(host)];

    /// <summary>Lists the visible virtual hosts. A tenant sees only virtual hosts that contain an object visible to that tenant.</summary>
    public List<string> Hosts(string? host) =>
        host is not null ? [Existing(host)]
        : AllowsOnCluster(AclOperation.Describe) ? [.. Node.Config.AmqpVirtualHosts.Order(StringComparer.Ordinal)]
        :
        [
            .. Visible<Destination>(host: null)
                .Select(entry => entry.VirtualHost)
                .Union(Scope(host).Where(HostPermissions.HasPermissionIn), StringComparer.Ordinal)
                .Order(StringComparer.Ordinal),
        ];

    public List<T> All<T>(string? host)
        where T : Destination => Sorted<T>(Scope(host), _ => true);

    public List<T> Visible<T>(string? host)
        where T : Destination => Scope(host) is var hosts && (Monitors || HostPermissions.HasAny) ? Sorted<T>(hosts, Sees) : [];

    /// <summary>Finds a queue or exchange. Returns null if it is missing or hidden from the caller.</summary>
    public Destination? Find(string host, string name, bool isQueue) =>
        (isQueue ? Topology.FindQueue(host, name) : (Destination?)Topology.FindExchange(host, name)) is { } entry
        && HasHost(host)
        && Sees(entry)
            ? entry
            : null;

    /// <summary>Runs queue service operations with the caller's permissions; see <see cref="DirectSession.UseAsync"/>.</summary>
    public Task AsClientAsync(string host, Func<DirectSession, Task> work) =>
        DirectSession.UseAsync(frontend, request.Caller, host, ClientLogin.UserOf(request.Caller), work);

    /// <summary>
    /// Runs queue service operations for an import or a virtual host deletion. Administrators bypass the permission checks.
    /// </summary>
    public Task AsAdministratorAsync(string host, Func<DirectSession, Task> work) =>
        DirectSession.UseAsync(frontend, request.Caller, host, ClientLogin.UserOf(request.Caller), work, IsAdministrator);

    /// <summary>
    /// Creates the standard exchanges of a virtual host. A monitoring user may list them without a permission in that virtual host.
    /// </summary>
    public Task DeclareStandardAsync(string host) =>
        DirectSession.UseAsync(frontend, request.Caller, host, user: "", _ => Task.CompletedTask, AllowsOnCluster(AclOperation.Describe));

    /// <inheritdoc cref="DirectSession.Inspect"/>
    public void Inspect(string host, bool asAdministrator, Action<ClientSession> check) =>
        DirectSession.Inspect(frontend, request.Caller, host, asAdministrator && IsAdministrator, check);

    /// <summary>Waits until every node has caught up with this node's current metadata.</summary>
    public Task SpreadMetadataAsync()
    {
        var offset = Node.Image.NextOffset;
        return UntilAsync(() => Survey.AllHaveMetadataAsync(offset));
    }

    /// <summary>Lists the connections of all nodes. Waits until an unresponsive broker responds or is fenced.</summary>
    public async Task<List<SurveyResult.ConnectionFacts>> ListConnectionsAsync(string? host)
    {
        List<SurveyResult.ConnectionFacts>? connections = null;
        await UntilAsync(async () =>
        {
            connections = await Survey.TryListConnectionsAsync(host);
            return connections is not null;
        });
        return connections!;
    }

    /// <summary>Submits a topology change for which AMQP has no method. The caller checks the permissions.</summary>
    public Task ChangeAsync(IMessage change) =>
        UntilAsync(async () =>
        {
            var result = await Topology.TryChangeAsync(change);
            result?.ThrowIfRefused();
            return result is not null;
        });

    public async Task UntilAsync(Func<Task<bool>> attempt)
    {
        if (!await Node.RetryAsync(ClusterPolls, Node.MonotonicMs + TimeoutMs, attempt))
            throw new IOException("The node timed out waiting for other nodes.");
    }

    private List<T> Sorted<T>(HashSet<string> hosts, Func<T, bool> isWanted)
        where T : Destination =>
        [
            .. Topology
                .Destinations.OfType<T>()
                .Where(entry => hosts.Contains(entry.VirtualHost) && isWanted(entry))
                .OrderBy(entry => entry.VirtualHost, StringComparer.Ordinal)
                .ThenBy(entry => entry.Name, StringComparer.Ordinal),
        ];
}
