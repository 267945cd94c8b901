using LogCluster.DeliveryEngine.Queues;
using LogCluster.RocketMq.Grpc.Runtime;
using LogCluster.RocketMq.Runtime;

namespace LogCluster.RocketMq.Grpc.Leases;

/// <summary>Serves the lease calls of any node on a partition leader. Thread-safe.</summary>
internal sealed class LeaderLeases(ShareLeases leases)
{
    public void Register(GrpcContext grpc)
    {
        grpc.Links.Handle<AcquireLease, AcquiredLease>(AcquireAsync);
        grpc.Links.Handle<AwaitLeasable, EmptyMessage>(WaitAsync);
        grpc.Links.Handle<SettleLeases, SettledLeases>(SettleAsync);
        grpc.Links.Handle<RenewLeases, RenewedLeases?>(call => Task.FromResult(Renew(call)));
    }

    private static Sender SenderOf(string caller) => RocketMqContext.SenderOf(caller, "RocketMQ lease");

    private static LeaseScope ScopeOf(string caller, string group, List<Uuid> topicIds, List<int> partitions) =>
        new(SenderOf(caller), group, [.. topicIds.Zip(partitions, (topicId, index) => new TopicIdPartition(topicId, index))]);

    private async Task<AcquiredLease> AcquireAsync(AcquireLease call)
    {
        var scope = ScopeOf(call.Caller, call.Group, call.TopicIds, call.Partitions);
        var ranges =
            from leased in await leases.AcquireAsync(scope, call.LeaseId, call.CountMax, call.LeaseMs)
            from range in leased.Ranges
            select new AcquiredLease.Range
            {
                TopicId = leased.Partition.TopicId,
                Partition = leased.Partition.Partition,
                FirstOffset = range.FirstOffset,
                LastOffset = range.LastOffset,
                DeliveryCount = range.DeliveryCount,
            };
        return new() { Ranges = [.. ranges] };
    }

    private async Task<EmptyMessage> WaitAsync(AwaitLeasable call)
    {
        await leases.WaitAsync(ScopeOf(call.Caller, call.Group, call.TopicIds, call.Partitions), TimeSpan.FromMilliseconds(call.WaitMs));
        return new();
    }

    private async Task<SettledLeases> SettleAsync(SettleLeases call)
    {
        var (error, outcomes) = await leases.SettleAsync(
            SenderOf(call.Caller),
            new(call.Group, new(call.TopicId, call.Partition)),
            call.Records.ConvertAll(record => (record.LeaseId, record.Offset)),
            (LeaseAction)call.Action,
            call.DelayMs
        );
        return new() { ErrorCode = error, Outcomes = outcomes.ConvertAll(outcome => (sbyte)outcome) };
    }

    private RenewedLeases? Renew(RenewLeases call) =>
        leases.Renew(SenderOf(call.Caller), new(call.Group, new(call.TopicId, call.Partition)), call.LeaseIds, call.LeaseMs) is { } held
            ? new() { LeaseIds = held }
            : null;
}
