using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Simulation.Backups;
using LogCluster.Simulation.Queues;

namespace LogCluster.Simulation.Standbys;

/// <summary>
/// Operates a standby for one round, beginning with <c>start</c>. After a successful status, a promotion may report a problem only for the
/// topic of the <see cref="LossyProducer"/>, which loses records in the standby too.
/// </summary>
internal sealed class StandbyOperator(Site standby, Site source) : RetryingClient(standby.Workload, "operator")
{
    /// <summary>The outcome of the last switchover or failover.</summary>
    public StandbyState.PromotionOutcome Outcome { get; private set; } = new();

    /// <summary>Waits until the standby is ready with a new sync point, and resyncs a blocked topic.</summary>
    public Task CatchUp() => Start(CatchUpAsync);

    /// <summary>Switches over. A fault may cancel the switchover, which is then repeated.</summary>
    public Task SwitchOver() =>
        Start(async () =>
        {
            while (!await TryPromoteAsync(StandbyCommand.Switchover))
                await CatchUpAsync();
        });

    public Task FailOver() =>
        Start(async () =>
        {
            // Losing the source must not make a standby unready before its lag limit.
            if (await DescribeAsync() is { IsReady: false } report)
                throw World.Fail($"the standby is not ready without its source: {Explain(report)}");
            if (!await TryPromoteAsync(StandbyCommand.Failover))
                throw World.Fail("a failover was rejected after a successful status");
        });

    protected override async Task RunAsync()
    {
        standby.MayDiscard = _ => true;
        if (await ExecuteAsync(new() { Source = string.Join(',', source.Cluster.Addresses) }) is { } rejection)
            throw World.Fail($"the standby cannot start: {rejection}");
        await CatchUpAsync();
    }

    private static string Explain(StandbyReport report) =>
        string.Join(
            "; ",
            [
                $"{report.State.Role}",
                report.RetryReason,
                .. report.Problems,
                .. report.Topics.Where(topic => topic.Problem.Length > 0).Select(topic => $"{topic.Name}: {topic.Problem}"),
            ]
        );

    private async Task CatchUpAsync()
    {
        for (
            var startMs = NowMs;
            await DescribeAsync() is var report && !(report.IsReady && report.PointTimeMs > startMs);
            await Delay(500)
        )
        {
            foreach (var blocked in report.Topics.Where(topic => topic.Status == CopyStatus.Blocked))
            {
                // A source replica that has renewed its compaction mark cannot tell whether it has removed tombstones
                // (docs/internals/replication.md#refetch-after-compaction).
                var isCompacted = blocked.Name == BackupLedger.Latest && blocked.Problem.Contains("tombstones", StringComparison.Ordinal);
                if (blocked.Name != LossyProducer.Topic && !isCompacted)
                    throw World.Fail($"{blocked.Name} is blocked without a data loss: {blocked.Problem}");
                var earlier = standby.MayDiscard;
                standby.MayDiscard = topic => topic == blocked.Name || earlier(topic);
                await ExecuteAsync(new() { Command = StandbyCommand.Resync, Topics = [blocked.Name] });
            }
        }

        standby.MayDiscard = _ => false;
    }

    private async Task<bool> TryPromoteAsync(StandbyCommand command)
    {
        // A switchover has nothing to discard.
        standby.MayDiscard = _ => command == StandbyCommand.Failover;
        // The ledger checks that each event's number is its offset, also for the events after a failover.
        if (await ExecuteAsync(new() { Command = command, OffsetGap = 0 }) is not null)
            return false;
        StandbyState state;
        while ((state = (await DescribeAsync()).State) is not { Role: StandbyRole.None or StandbyRole.Following, Promotion: not null })
            await Delay(200);
        Outcome = state.Promotion;
        return
            Outcome.IsDecided && Outcome.Problems.Find(one => !one.StartsWith(LossyProducer.Topic, StringComparison.Ordinal)) is { } problem
            ? throw World.Fail($"the promotion has failed after a successful status: {problem}")
            : Outcome.IsDecided;
    }

    private async Task<StandbyReport> DescribeAsync()
    {
        var report = (await CallAsync(RpcCalls.DescribeStandby, new())).Response!;
        World.Trace($"{Name}: {Explain(report)}");
        return report;
    }

    /// <summary>Returns the reason if the command is rejected.</summary>
    private async Task<string?> ExecuteAsync(StandbyRequest request)
    {
        (request.Execute, request.RequestId, request.Force) = (
            true,
            Uuid.Random(Random),
            request.Command is StandbyCommand.Failover or StandbyCommand.Resync
        );
        World.Trace($"{Name}: {request.Command}");
        return (await CallAsync(RpcCalls.ChangeStandby, request)).Error?.Message;
    }

    private async Task<RpcResult<StandbyReport>> CallAsync<TRequest>(RpcCall<TRequest, StandbyReport> call, TRequest request)
        where TRequest : class, IMessage<TRequest>
    {
        RpcResult<StandbyReport> result = default;
        await RepeatAsync(Cluster.FindFirstBroker, call.WriteRequest(request), version: 0, response =>
        {
            if ((result = call.ReadResponse(response)).Error is { } error)
                World.Trace($"{Name}: {error.Message}");
            return result.Code == ErrorCode.InvalidRequest ? ErrorCode.None : result.Code;
        });
        return result;
    }
}
