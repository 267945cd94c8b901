using System.Runtime.CompilerServices;
using LogCluster.Admin.Groups;
using LogCluster.Admin.Logs;
using LogCluster.Admin.Topics;

namespace LogCluster.Admin.Consumers;

/// <summary>
/// Reads topics as a member of a group: from the committed offsets, or from <c>start</c> where there are none. Commits the offsets of
/// returned records periodically and at the end. Used once.
/// </summary>
public sealed class GroupConsumer(
    AdminClient admin,
    string group,
    IReadOnlyList<string> topics,
    OffsetPosition start,
    bool isEndless,
    FetchSettings settings
)
{
    private static readonly TimeSpan CommitInterval = TimeSpan.FromSeconds(5);

    private readonly GroupMembership _membership = new(admin, group, topics);
    private readonly SortedDictionary<TopicPartition, GroupOffset> _processed = [];
    private ConsumedRecord? _current;

    /// <summary>
    /// Reads the assigned partitions up to their end offsets, or indefinitely if <c>isEndless</c> is set. Disposing the enumerator leaves
    /// the group.
    /// </summary>
    public async IAsyncEnumerable<ConsumedRecord> ReadAsync([EnumeratorCancellation] CancellationToken cancellation)
    {
        try
        {
            var isDone = false;
            while (!isDone)
            {
                await _membership.JoinAsync();
                using var generation = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
                var heartbeats = SendHeartbeatsAsync(generation);
                await using var records = (await FetcherAsync()).ReadAsync(generation.Token).GetAsyncEnumerator(CancellationToken.None);
                while (true)
                {
                    var moved = await TryMoveAsync(records, cancellation);
                    isDone = moved == false;
                    if (moved != true)
                        break;
                    _current = records.Current;
                    yield return _current;
                    MarkProcessed();
                }

                await CommitAsync();
                await generation.CancelAsync();
                await heartbeats;
            }
        }
        finally
        {
            // A caller that stops has processed the current record.
            MarkProcessed();
            await CommitAsync();
            await _membership.LeaveAsync();
        }
    }

    /// <summary>Notes that the caller has processed the records so far. Only such records are committed.</summary>
    private void MarkProcessed()
    {
        if (_current is not { } record)
            return;
        lock (_processed)
            _processed[record.Partition] = new(record.Offset + 1, record.LeaderEpoch, null);
        _current = null;
    }

    /// <summary>Advances to the next record; null when the generation is over.</summary>
    private static async Task<bool?> TryMoveAsync(IAsyncEnumerator<ConsumedRecord> records, CancellationToken cancellation)
    {
        try
        {
            return await records.MoveNextAsync();
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            return null;
        }
    }

    private async Task<RecordFetcher> FetcherAsync()
    {
        var fetcher = new RecordFetcher(admin.Cluster, settings);
        var committed = await admin.Commits.FetchAsync(group, isStable: true);
        if (!isEndless)
        {
            foreach (
                var (partition, end) in await admin.Records.ResolveAsync(
                    new OffsetPosition.Latest(),
                    _membership.Assignment,
                    settings.IsCommittedOnly
                )
            )
                fetcher.Ends[partition] = end;
        }

        var uncommitted = _membership.Assignment.Where(partition => !committed.ContainsKey(partition)).ToList();
        foreach (var (partition, offset) in await admin.Records.ResolveAsync(start, uncommitted, settings.IsCommittedOnly))
            fetcher.Positions[partition] = offset;
        // Retention or a trim may have overtaken a commit.
        var continued = _membership.Assignment.Where(committed.ContainsKey).ToList();
        foreach (var (partition, logStart) in await admin.Records.ResolveAsync(new OffsetPosition.Earliest(), continued))
            fetcher.Positions[partition] = Math.Max(committed[partition].Offset, logStart);
        return fetcher;
    }

    /// <summary>Sends heartbeats and commits until the generation is over, then cancels the reader.</summary>
    private async Task SendHeartbeatsAsync(CancellationTokenSource generation)
    {
        var committed = admin.Cluster.Time.GetTimestamp();
        try
        {
            while (true)
            {
                await Task.Delay(GroupMembership.HeartbeatInterval, admin.Cluster.Time, generation.Token);
                var isMember = await _membership.HeartbeatAsync();
                if (!isMember)
                    break;
                if (admin.Cluster.Time.GetElapsedTime(committed) < CommitInterval)
                    continue;
                await CommitAsync();
                committed = admin.Cluster.Time.GetTimestamp();
            }
        }
        catch (OperationCanceledException)
        {
            // The reader has ended the generation.
        }

        await generation.CancelAsync();
    }

    private async Task CommitAsync()
    {
        SortedDictionary<TopicPartition, GroupOffset> offsets;
        lock (_processed)
            offsets = new(_processed);
        var isCommitted = await _membership.TryCommitAsync(offsets);
        if (isCommitted)
        {
            lock (_processed)
            {
                foreach (
                    var (partition, offset) in offsets.Where(entry => _processed.TryGetValue(entry.Key, out var now) && now == entry.Value)
                )
                    _processed.Remove(partition);
            }
        }
    }
}
