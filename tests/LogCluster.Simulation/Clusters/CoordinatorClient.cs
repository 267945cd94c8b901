using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.Simulation.Clusters;

/// <summary>A client of a cluster that also calls the coordinators of groups and transactional ids.</summary>
internal abstract class CoordinatorClient(ClusterWorkload workload, string name) : ClusterClient(workload, name)
{
    protected static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(6);

    protected const sbyte GroupType = 0;

    protected const sbyte TransactionType = 1;

    private const short FindVersion = 6;

    private readonly SortedDictionary<(sbyte Type, string Key), int> _coordinators = [];

    protected override bool UsesGateway => Cluster.HasGateways;

    /// <summary>Called when a request is on its way.</summary>
    protected virtual void OnRequestSent() { }

    protected void ForgetCoordinators() => _coordinators.Clear();

    /// <summary>
    /// Asks the coordinator of a group or a transactional id. Null without a response: it is then unknown whether the request had an
    /// effect.
    /// </summary>
    protected async Task<TResponse?> AskAsync<TRequest, TResponse>(
        sbyte type,
        string key,
        IRequest<TRequest, TResponse> request,
        short version
    )
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : class, IMessage<TResponse>
    {
        try
        {
            if (!_coordinators.TryGetValue((type, key), out var node))
            {
                using var found = await CallAsync(
                    AnyNode(),
                    new FindCoordinatorRequest { KeyType = type, CoordinatorKeys = [key] },
                    FindVersion,
                    RequestTimeout
                );
                if (found.Body.Coordinators[0].ErrorCode != ErrorCode.None)
                    return null;
                _coordinators[(type, key)] = node = found.Body.Coordinators[0].NodeId;
            }

            // The checkers must know which coordinator responds.
            if (UsesGateway && type == GroupType)
                _coordinators[(type, key)] = Cluster.CoordinatorSeenBy(Gateway.Node);
            var sent = CallAsync(node, request, version, RequestTimeout);
            OnRequestSent();
            using var response = await sent;
            // Bytes are slices of the response's buffer.
            if (response.Body is SyncGroupResponse synced)
                synced.Assignment = synced.Assignment.ToArray();
            return response.Body;
        }
        catch (IOException)
        {
            ForgetCoordinators();
            return null;
        }
    }

    /// <summary>The last response about the group may come from a node that has been replaced and does not know it yet.</summary>
    protected bool HasOutdatedCoordinator(string group) =>
        !_coordinators.TryGetValue((GroupType, group), out var node) || Cluster.IsOutdatedCoordinator(Cluster.AddressOf(node));
}
