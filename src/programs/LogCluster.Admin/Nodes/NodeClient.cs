using LogCluster.Admin.Connections;
using LogCluster.Networking;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;

namespace LogCluster.Admin.Nodes;

/// <summary>Describes all registered brokers, also those that Metadata omits because they are fenced (KIP-1073).</summary>
public sealed class NodeClient(Cluster cluster)
{
    private const short FencedBrokersVersion = 2;

    /// <summary>Lists the registered brokers by id, and checks whether each responds.</summary>
    public async Task<IReadOnlyList<BrokerState>> DescribeBrokersAsync()
    {
        var brokers = await RegisteredBrokersAsync();
        var silent = await cluster.Probes.FindSilentAsync(brokers.Select(broker => broker.Info));
        foreach (var (info, _) in brokers.Where(broker => !broker.IsFenced && silent.Contains(broker.Info.Id.Value)))
            cluster.Gaps.AddBroker(info.Id.Value);
        return [.. brokers.Select(broker => new BrokerState(broker.Info, broker.IsFenced, !silent.Contains(broker.Info.Id.Value)))];
    }

    /// <summary>Finds the brokers that do not trust their wall clocks, with their times and reasons.</summary>
    public async Task<ClockSurvey> FindUntrustedClocksAsync()
    {
        var (brokers, clocks) = (await DescribeBrokersAsync(), new List<UntrustedClock>());
        foreach (var (broker, _, _) in brokers.Where(state => state.Responds))
        {
            var result = await (await cluster.ConnectAsync(broker.Id)).Rpc.CallAsync(RpcCalls.DescribeClock, new());
            result.Code.ThrowIfError($"The clock of broker {broker.Id}", result.Error?.Message);
            if (result.Response is { } clock && (clock.Problem ?? clock.Deferral) is { } reason)
                clocks.Add(new(broker.Id, clock.WallClockMs, reason));
        }

        return new(clocks, [.. brokers.Where(state => !state.Responds).Select(state => state.Info.Id.Value)]);
    }

    /// <summary>Makes a broker trust its current wall clock time. In a cluster, throws unless most nodes share it.</summary>
    /// <param name="force">Whether to accept the time despite a tie or unresponsive nodes.</param>
    public async Task AcceptClockAsync(NodeId broker, bool force = false)
    {
        var result = await (await cluster.ConnectAsync(broker)).Rpc.CallAsync(RpcCalls.AcceptClock, new() { Force = force });
        result.Code.ThrowIfError($"The clock of broker {broker}", result.Error?.Message);
    }

    /// <summary>Lists the registered brokers by id, without connecting to them.</summary>
    public async Task<IReadOnlyList<(BrokerInfo Info, bool IsFenced)>> RegisteredBrokersAsync()
    {
        var any = await cluster.AnyAsync();
        if (!any.Supports(ApiKey.DescribeCluster))
            return [.. (await cluster.DescribeAsync([])).Brokers.Values.Select(broker => (broker, false))];
        using var response = await any.SendAsync(
            new DescribeClusterRequest { IncludeFencedBrokers = any.Negotiate(ApiKey.DescribeCluster) >= FencedBrokersVersion }
        );
        response.Body.ErrorCode.ThrowIfError("The cluster", response.Body.ErrorMessage);
        return
        [
            .. response
                .Body.Brokers.OrderBy(broker => broker.BrokerId)
                .Select(broker =>
                    (new BrokerInfo(new NodeId(broker.BrokerId), new PeerAddress(broker.Host, broker.Port), broker.Rack), broker.IsFenced)
                ),
        ];
    }

    /// <summary>
    /// Determines which software each responding node runs. The <paramref name="controllers"/> are queried through a LogCluster broker, so
    /// they are omitted if all brokers run Kafka. Querying them also requires DESCRIBE on the cluster.
    /// </summary>
    public async Task<Dictionary<int, NodeSoftware>> FindProgramsAsync(IEnumerable<BrokerState> brokers, List<int> controllers)
    {
        var programs = new Dictionary<int, NodeSoftware>();
        foreach (var broker in brokers.Where(broker => broker is { Responds: true, IsFenced: false }))
        {
            try
            {
                var connection = await cluster.ConnectAsync(broker.Info.Id);
                using var versions = await connection.SendAsync(NodeSoftware.NewRequest());
                if (NodeSoftware.Of(versions.Body) is not { } program)
                    continue;
                programs[broker.Info.Id.Value] = program;
                if (program.IsKafka || controllers.Count == 0)
                    continue;
                var described = await connection.Rpc.CallAsync(RpcCalls.DescribeControllers, new() { NodeIds = controllers });
                foreach (var controller in described.Response?.Controllers ?? [])
                    programs[controller.NodeId] = new(controller.IsKafka, controller.Version);
                // Each further broker would wait for a dead controller again.
                if (described.Response?.Controllers.Count > 0)
                    controllers = [];
            }
            catch (Exception e) when (e is IOException or AdminException)
            {
                // The broker has stopped in the meantime, as it does during a roll.
            }
        }

        return programs;
    }

    /// <summary>
    /// Unregisters a stopped node as a broker, and removes it from the controller quorum. False if the cluster does not know the node.
    /// </summary>
    public async Task<bool> ForgetAsync(int node)
    {
        var controller = await cluster.Quorum.ConnectAsync();
        var isBroker = await UnregisterBrokerAsync(node);
        var voters = (await cluster.Quorum.DescribeAsync()).Partition.CurrentVoters.FindAll(voter => voter.ReplicaId == node);
        foreach (var voter in voters)
        {
            using var removed = await controller.SendAsync(
                new RemoveRaftVoterRequest
                {
                    ClusterId = null,
                    VoterId = node,
                    VoterDirectoryId = voter.ReplicaDirectoryId,
                }
            );
            removed.Body.ErrorCode.ThrowIfError($"Controller {node}", removed.Body.ErrorMessage);
        }

        var wasRegistered = await UnregisterControllerAsync(controller, node);
        return isBroker || voters.Count > 0 || wasRegistered;
    }

    /// <summary>Unregisters a broker without changing the controller quorum. Returns false if the broker was not registered.</summary>
    public async Task<bool> UnregisterBrokerAsync(int node)
    {
        using var response = await (await cluster.Quorum.ConnectAsync()).SendAsync(new UnregisterBrokerRequest { BrokerId = node });
        if (response.Body.ErrorCode != ErrorCode.BrokerIdNotRegistered)
            response.Body.ErrorCode.ThrowIfError($"Broker {node}", response.Body.ErrorMessage);
        return response.Body.ErrorCode == ErrorCode.None;
    }

    /// <summary>
    /// Finds former brokers that now run only as controllers: fenced and unresponsive as brokers, but active as voters. Candidates are
    /// rechecked after <paramref name="observation"/>, because a starting or stopping node briefly looks the same.
    /// </summary>
    public async Task<List<int>> FindFormerBrokersAsync(IEnumerable<BrokerState> brokers, TimeSpan observation)
    {
        var suspects = await SelectAsync(brokers);
        if (suspects.Count == 0)
            return suspects;
        await Task.Delay(observation, cluster.Time);
        return [.. suspects.Intersect(await SelectAsync(await DescribeBrokersAsync()))];

        async Task<List<int>> SelectAsync(IEnumerable<BrokerState> states)
        {
            var gone = states
                .Where(broker => broker is { IsFenced: true, Responds: false })
                .Select(broker => broker.Info.Id.Value)
                .ToList();
            return gone.Count > 0 && await cluster.Quorum.TryDescribeAsync()!.IfAllowedAsync<QuorumInfo>() is { } quorum
                ? gone.FindAll(id => quorum.IsVoter(id) && quorum.SecondsSinceFetch(id) < QuorumInfo.ResponseSecondsMax)
                : [];
        }
    }

    /// <summary>Unregisters a controller. Returns false before Kafka 4.4, which introduced the request.</summary>
    private static async Task<bool> UnregisterControllerAsync(BrokerConnection controller, int node)
    {
        if (!controller.Supports(ApiKey.UnregisterController))
            return false;
        using var response = await controller.SendAsync(new UnregisterControllerRequest { ControllerId = node });
        if (response.Body.ErrorCode is not (ErrorCode.ControllerIdNotRegistered or ErrorCode.UnsupportedVersion))
            response.Body.ErrorCode.ThrowIfError($"Controller {node}", response.Body.ErrorMessage);
        return response.Body.ErrorCode == ErrorCode.None;
    }

    /// <summary>
    /// Fetches the recent traffic of each broker that responds. Empty on Apache Kafka, and without DESCRIBE on the cluster.
    /// </summary>
    public async Task<List<TrafficReport>> TrafficAsync(long sinceMs, int? onlyBroker = null)
    {
        var brokers = (await DescribeBrokersAsync())
            .Where(broker => onlyBroker is null || broker.Info.Id.Value == onlyBroker)
            .ToLookup(broker => broker is { Responds: true, IsFenced: false }, broker => broker.Info.Id.Value);
        foreach (var id in brokers[false])
            cluster.Gaps.AddBroker(id);
        return [.. (await Task.WhenAll(brokers[true].Select(AskAsync))).OfType<TrafficReport>()];

        async Task<TrafficReport?> AskAsync(int id)
        {
            var broker = await cluster.ConnectAsync(new(id));
            return (await broker.Rpc.CallAsync(RpcCalls.DescribeTraffic, new() { SinceMs = sinceMs })).Response;
        }
    }
}

/// <summary>A registered broker, with whether the controller has fenced it and whether it accepts connections from this client.</summary>
public sealed record BrokerState(BrokerInfo Info, bool IsFenced, bool Responds);
