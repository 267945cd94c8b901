using LogCluster.Core;
using LogCluster.KafkaApi.Requests;
using LogCluster.Networking;
using LogCluster.Node.Authorization;
using LogCluster.Node.Logging;
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;
using LogCluster.Protocol;
using Microsoft.Extensions.Logging;

namespace LogCluster.Broker;

/// <summary>
/// Finds or creates the cluster for an unformatted node, so that no manual formatting is needed
/// (docs/internals/replication.md#cluster-formation). It queries all of <c>controller.quorum.bootstrap.servers</c>, and joins an existing
/// cluster if any server has one. If all are unformatted, the one with the lowest id creates a cluster, which the others join. No cluster
/// is created while a server is unreachable, because it may have existing data. Runs once, before the node formats its directories.
/// </summary>
internal sealed partial class ClusterDiscovery(NodeRuntime runtime, NodeSettings settings, Authorizer authorizer)
{
    /// <summary>The first version of DescribeCluster in which a client can ask for controllers.</summary>
    private const short Version = 1;

    private const sbyte ControllersEndpointType = 2;

    private static readonly TimeSpan ResponseTimeMax = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(250);

    private readonly ILogger _logger = runtime.Logging.Of(LogArea.Node);

    /// <summary>A sentence that explains why discovery is waiting; null if it is not. Thread-safe.</summary>
    public string? WaitReason { get; private set; }

    /// <summary>
    /// Polls the bootstrap servers until this node can join or create a cluster. Throws <see cref="InvalidDataException"/> with a
    /// one-sentence message if they belong to different clusters.
    /// </summary>
    /// <param name="limits">The limits for connections from other unformatted nodes.</param>
    public async Task<DiscoveredCluster> RunAsync(ConnectionLimits limits)
    {
        var server = runtime.Serve(new ApiTable([new BlankControllerHandler(settings.Self)], authorizer, metrics: null), limits);
        foreach (var listener in settings.ControllerListeners)
            server.Listen(listener.Name, listener.Address);
        var clients = settings
            .Quorum.BootstrapServers.Select(address =>
                (Address: address, Client: new PeerClient(runtime.ToControllers, $"discovery-{settings.Self}", runtime.Time))
            )
            .ToList();
        try
        {
            while (true)
            {
                var responses = await Task.WhenAll(clients.Select(peer => DescribeAsync(peer.Client, peer.Address)));
                var (found, reason) = Decide(responses, settings.MayCreateCluster ? settings.Self : NodeId.None);
                if (found is not null)
                {
                    if (found.IsNew)
                        LogClusterCreated(string.Join(", ", responses.Select(response => response.Node).Order()));
                    return found;
                }

                if (reason != WaitReason)
                    LogClusterAwaited(reason!);
                WaitReason = reason;
                await Task.Delay(Pause, runtime.Time);
            }
        }
        finally
        {
            WaitReason = null;
            clients.ForEach(peer => peer.Client.Dispose());
            await server.StopAsync();
        }
    }

    private static async Task<ControllerResponse> DescribeAsync(PeerClient client, PeerAddress address)
    {
        try
        {
            using var response = await client.SendAsync(
                address,
                new DescribeClusterRequest { EndpointType = ControllersEndpointType },
                Version,
                ResponseTimeMax
            );
            return response.Body switch
            {
                { ErrorCode: not ErrorCode.None } => new ControllerResponse(address, null, NodeId.None),
                { ClusterId.Length: > 0 } member => new ControllerResponse(address, member.ClusterId, NodeId.None),
                { Brokers: [var blank] } => new ControllerResponse(address, "", new NodeId(blank.BrokerId)),
                _ => new ControllerResponse(address, null, NodeId.None),
            };
        }
        catch (IOException)
        {
            return new ControllerResponse(address, null, NodeId.None);
        }
    }

    /// <summary>Decides from the responses whether to join or create a cluster, or returns the reason to wait.</summary>
    /// <param name="self">This node's id, or <c>NodeId.None</c> if it must not create a cluster.</param>
    internal static (DiscoveredCluster? Found, string? WaitReason) Decide(IReadOnlyList<ControllerResponse> responses, NodeId self)
    {
        var members = responses.Where(response => response.ClusterId is { Length: > 0 }).ToList();
        if (members.Find(member => member.ClusterId != members[0].ClusterId) is { } other)
        {
            throw new InvalidDataException(
                $"controller.quorum.bootstrap.servers lists nodes of different clusters: {members[0].Server} belongs to "
                    + $"{members[0].ClusterId}, and {other.Server} to {other.ClusterId}."
            );
        }

        if (members.Count > 0)
            return (new DiscoveredCluster(members[0].ClusterId), null);
        var silent = responses.Where(response => response.ClusterId is null).ToList();
        if (silent.Count > 0)
            return (
                null,
                $"This node is new, and {string.Join(", ", silent.Select(response => response.Server))} did not respond. "
                    + "A cluster is created when all of controller.quorum.bootstrap.servers are new."
            );
        if (responses.GroupBy(response => response.Node).FirstOrDefault(group => group.Count() > 1) is { } twice)
            return (
                null,
                $"{string.Join(" and ", twice.Select(response => response.Server))} both have the node.id {twice.Key}. Each node "
                    + "requires a unique id."
            );
        // This node may have created a cluster with controllers that the list does not name.
        if (responses.Count == 1)
            return (
                null,
                "controller.quorum.bootstrap.servers lists only one server. List all controllers, or use localhost for a standalone node."
            );
        if (self == NodeId.None)
            return (
                null,
                "The servers of controller.quorum.bootstrap.servers are new. "
                    + "They create a cluster if controller.quorum.auto.join.enable=true is set on each."
            );
        var creator = responses.Min(response => response.Node);
        return creator == self
            ? (new DiscoveredCluster(ClusterId: null), null)
            : (null, $"Node {creator} is creating the cluster, which this node will then join.");
    }

    [LoggerMessage(EventId = EventIds.ClusterAwaited, Level = LogLevel.Information, Message = "Waiting for a cluster: {Reason}")]
    private partial void LogClusterAwaited(string reason);

    [LoggerMessage(
        EventId = EventIds.ClusterCreated,
        Level = LogLevel.Information,
        Message = "Creating a new cluster, because all its controllers are new: {Controllers}"
    )]
    private partial void LogClusterCreated(string controllers);

    /// <summary>
    /// Handles DescribeCluster on an unformatted controller. The response has an empty cluster id and lists only this controller.
    /// </summary>
    private sealed class BlankControllerHandler(NodeId self) : ApiHandler<DescribeClusterRequest, DescribeClusterResponse>
    {
        protected override Admission Authorize(DescribeClusterRequest request, RequestContext context) =>
            RequireNode(context, fault => new() { ErrorCode = fault.Code });

        protected override ValueTask<DescribeClusterResponse?> HandleAsync(DescribeClusterRequest request, RequestContext context) =>
            new(
                new DescribeClusterResponse
                {
                    EndpointType = context.Version == 0 ? (sbyte)1 : ControllersEndpointType,
                    ClusterId = "",
                    ControllerId = NodeId.None.Value,
                    Brokers =
                    [
                        new()
                        {
                            BrokerId = self.Value,
                            Host = context.Connection.Local.Host,
                            Port = context.Connection.Local.Port,
                        },
                    ],
                }
            );
    }
}

/// <summary>The cluster that an unformatted node joins or creates.</summary>
/// <param name="ClusterId">Null if this node creates the cluster and chooses the id.</param>
internal sealed record DiscoveredCluster(string? ClusterId)
{
    /// <summary>True if this node creates the cluster and is its first voter.</summary>
    public bool IsNew => ClusterId is null;
}

/// <summary>The response of one of the bootstrap servers.</summary>
/// <param name="ClusterId">The server's cluster id; empty if it is unformatted, and null without a valid response.</param>
/// <param name="Node">The id of an unformatted controller; otherwise <c>NodeId.None</c>.</param>
internal sealed record ControllerResponse(PeerAddress Server, string? ClusterId, NodeId Node);
