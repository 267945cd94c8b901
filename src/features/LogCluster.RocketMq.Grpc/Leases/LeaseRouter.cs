using LogCluster.DeliveryEngine.Queues;
using LogCluster.RocketMq.Grpc.Runtime;
using LogCluster.RocketMq.Grpc.Wire;
using LogCluster.RocketMq.Wire;

namespace LogCluster.RocketMq.Grpc.Leases;

/// <summary>Sends one consumer's lease calls to the partition leaders. Thread-safe.</summary>
internal sealed class LeaseRouter(GrpcContext grpc, Caller caller, string group)
{
    /// <summary>Ends before the link's timeout, even if the leader is slow.</summary>
    private const int WaitMs = 4_000;

    private const int UnreachablePauseMs = 200;

    public NodeId LeaderOf(TopicIdPartition id) => grpc.Node.Cluster.LeaderOf(grpc.Node.Image.FindTopic(id.TopicId), id.Partition);

    /// <summary>Leases records from a leader. Returns none if it is unreachable; a lease whose response is lost expires.</summary>
    public async Task<List<AcquiredLease.Range>> AcquireAsync(IGrouping<NodeId, TopicIdPartition> led, string id, int countMax, int leaseMs)
    {
        var call = new AcquireLease
        {
            Caller = $"{caller}",
            Group = group,
            TopicIds = [.. led.Select(one => one.TopicId)],
            Partitions = [.. led.Select(one => one.Partition)],
            LeaseId = id,
            CountMax = countMax,
            LeaseMs = leaseMs,
        };
        return (await grpc.Links.CallAsync<AcquiredLease>(led.Key, call))?.Ranges ?? [];
    }

    /// <summary>Completes when a leader may have available records, or after a few seconds.</summary>
    public async Task WaitAsync(IGrouping<NodeId, TopicIdPartition> led)
    {
        var call = new AwaitLeasable
        {
            Caller = $"{caller}",
            Group = group,
            TopicIds = [.. led.Select(one => one.TopicId)],
            Partitions = [.. led.Select(one => one.Partition)],
            WaitMs = WaitMs,
        };
        if (await grpc.Links.CallAsync<EmptyMessage>(led.Key, call) is null)
            await grpc.Node.PauseAsync(UnreachablePauseMs);
    }

    /// <summary>Settles records of one partition, and returns one outcome per record. Throws <see cref="RemotingException"/>.</summary>
    public async Task<List<LeaseOutcome>> SettleAsync(IReadOnlyList<ReceiptHandle> handles, LeaseAction action, int delayMs = 0)
    {
        var partition = handles[0].Partition;
        var call = new SettleLeases
        {
            Caller = $"{caller}",
            Group = group,
            TopicId = partition.TopicId,
            Partition = partition.Partition,
            Action = (sbyte)action,
            DelayMs = delayMs,
            Records = [.. handles.Select(handle => new SettleLeases.Record { LeaseId = handle.LeaseId, Offset = handle.Offset })],
        };
        var settled = await grpc.Node.RetryRequestAsync(
            async () =>
                await grpc.Links.CallAsync<SettledLeases>(LeaderOf(partition), call) ?? new() { ErrorCode = ErrorCode.LeaderNotAvailable },
            one => one.ErrorCode
        );
        RemotingException.ThrowIfFailed(settled.ErrorCode, $"settle a message of the group {Names.WireGroup(group)}");
        return settled.Outcomes.ConvertAll(outcome => (LeaseOutcome)outcome);
    }

    /// <summary>Restarts leases on one partition. Returns those that still hold a record; null if the leader is unavailable.</summary>
    public async Task<List<string>?> RenewAsync(TopicIdPartition partition, List<string> leaseIds, int leaseMs)
    {
        var call = new RenewLeases
        {
            Caller = $"{caller}",
            Group = group,
            TopicId = partition.TopicId,
            Partition = partition.Partition,
            LeaseIds = leaseIds,
            LeaseMs = leaseMs,
        };
        return (await grpc.Links.CallAsync<RenewedLeases>(LeaderOf(partition), call))?.LeaseIds;
    }
}
