using LogCluster.Coordinators.Groups.Offsets;
using LogCluster.Core;
using LogCluster.Node.Coordination;
using LogCluster.Node.Partitions;

namespace LogCluster.Node.Groups;

/// <summary>Looks up partition offsets for OffsetFetch. Partitions that this node leads cost no request. Thread-safe.</summary>
public sealed class LogRanges(PartitionTable partitions, LeaderRouter router, TimeProvider time) : ILogRanges
{
    private readonly EndOffsets _ends = new(partitions, router);

    public async ValueTask<long?[]> FindStartsAsync(List<TopicPartition> asked)
    {
        var starts = new long?[asked.Count];
        List<TopicPartition>? remote = null;
        for (var i = 0; i < starts.Length; i++)
        {
            // A follower's log start offset may be outdated, but serves if the leader does not respond.
            var local = partitions.Find(asked[i].Topic, asked[i].Partition);
            starts[i] = local is null ? null : Math.Min(local.Log.LogStartOffset, local.HighWatermark.Current);
            if (local is not { IsLeader: true })
                (remote ??= []).Add(asked[i]);
        }

        if (remote is null)
            return starts;
        var found = await _ends.FindStartsAsync(remote);
        for (var i = 0; i < starts.Length; i++)
            starts[i] = found.TryGetValue(asked[i], out var start) ? start : starts[i];
        return starts;
    }

    public async Task<LogRange?[]> FindRangesAsync(List<TopicPartition> asked)
    {
        var found = await _ends.FindAsync(asked);
        return [.. asked.Select(id => found.TryGetValue(id, out var log) ? new LogRange(log.Start, log.End) : (LogRange?)null)];
    }

    public async Task<ConsumerStart?[]> FindConsumerStartsAsync(List<TopicPartition> asked, string client, long sinceMonotonicMs)
    {
        var found = await _ends.FindAsync(asked, new(asked.ToHashSet(), time.MonotonicMs()));
        var ageMsMax = time.MonotonicMs() - sinceMonotonicMs;
        return [.. asked.Select(id => ResetLookups.StartOf(found.GetValueOrDefault(id)?.Resets ?? [], client, ageMsMax))];
    }
}
