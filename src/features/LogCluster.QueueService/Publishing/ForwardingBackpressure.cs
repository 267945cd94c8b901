using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Publishing;

/// <summary>
/// Rejects messages that a source queue could later forward to a full queue that is already blocking messages. Such messages are accepted
/// only within each full queue's retry allowance. Leaderless targets block nothing. One instance serves one batch or commit.
/// </summary>
/// <param name="reported">The capacity report from the source queue's leader.</param>
internal sealed class ForwardingBackpressure(
    AmqpQueue source,
    QueueRoom reported,
    QueueCapacityCheck check,
    TopologyCache topology,
    AmqpContext node
)
{
    /// <summary>The maximum number of queues that one search visits along a dead-letter chain.</summary>
    private const int ChainLengthMax = 64;

    private readonly bool _applies = topology.HasOperatorLimit(source.VirtualHost);
    private readonly Dictionary<Uuid, QueueRoom?> _reports = new() { [source.Id] = reported };
    private readonly Dictionary<Uuid, List<Uuid>> _fullTargets = [];
    private readonly Dictionary<Uuid, long> _used = [];

    /// <summary>The largest number of blocked dead letters at any queue that the searches have visited.</summary>
    public long LargestBacklog { get; private set; }

    /// <summary>Returns the full queues that the dead letters of the source can reach.</summary>
    public ValueTask<List<Uuid>> FindFullTargetsAsync() => SearchAsync(source.Id);

    /// <summary>
    /// Returns the full queues that a message can reach. For a delay queue, which serves unrelated queues, routes the message to find its
    /// targets.
    /// </summary>
    public async ValueTask<List<Uuid>> FindFullTargetsAsync(AmqpMessage message)
    {
        if (!source.IsDelayQueue || (!source.HasEnvelopes && await FindFullTargetsAsync() is []))
            return await FindFullTargetsAsync();
        var route = new ForwardingRoute(source, source.Options, topology, node);
        List<Uuid> full = [];
        foreach (var target in route.FixedTargetsOf(message) ?? route.Find(DelayedExchanges.AsDue(message.WithoutBody())).Targets)
        {
            if (reported.FullTargets.Contains(target.Id))
                full.Add(target.Id);
            if (Forwards(target.Id))
                full.AddRange(await SearchAsync(target.Id));
        }

        return [.. full.Distinct()];
    }

    /// <summary>Returns whether the allowances of these queues cover more messages. A queue's own publishers have no allowance.</summary>
    public async ValueTask<bool> AllowsAsync(List<Uuid> full, long count)
    {
        foreach (var id in full)
        {
            if (id == source.Id || _used.GetValueOrDefault(id) + count > ((await ReportOfAsync(id))?.Allowance ?? 0))
                return false;
        }

        return true;
    }

    public void Use(List<Uuid> full, long count)
    {
        foreach (var id in full)
            _used[id] = _used.GetValueOrDefault(id) + count;
    }

    /// <summary>Reports the used allowances to their leaders. Call it once, before the messages are confirmed.</summary>
    public async ValueTask ChargeAsync()
    {
        foreach (var (id, count) in _used)
            await check.CallLeaderAsync(
                new()
                {
                    Queue = id,
                    IsAwaited = true,
                    UsedAllowance = count,
                }
            );
    }

    private async ValueTask<List<Uuid>> SearchAsync(Uuid start)
    {
        if (_fullTargets.TryGetValue(start, out var full))
            return full;
        full = [];
        List<Uuid> chain = _applies ? [start] : [];
        for (var i = 0; i < Math.Min(chain.Count, ChainLengthMax); i++)
        {
            if (await ReportOfAsync(chain[i]) is not { } report)
                continue;
            full = [.. full.Union(report.FullTargets)];
            LargestBacklog = Math.Max(LargestBacklog, report.Backlog);
            if (!report.Relay.IsZero && await ReportOfAsync(report.Relay) is { } relay && relay.Targets.Exists(report.Targets.Contains))
            {
                full = [.. full.Union(relay.FullTargets.Intersect(report.Targets))];
                LargestBacklog = Math.Max(LargestBacklog, relay.Backlog);
            }

            chain = [.. chain.Union(report.Targets.Where(Forwards))];
        }

        return _fullTargets[start] = full;
    }

    private bool Forwards(Uuid queue) => topology.OptionsOf(queue) is { Declaration.RoutesDeadLetters: true };

    private async ValueTask<QueueRoom?> ReportOfAsync(Uuid queue) =>
        _reports.TryGetValue(queue, out var known) ? known : _reports[queue] = await check.CallLeaderAsync(new() { Queue = queue });
}
