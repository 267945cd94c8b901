using System.Runtime.CompilerServices;

namespace LogCluster.Cli.Client;

/// <summary>
/// Reads topics as a member of a group: from the committed offsets, or from <c>start</c> where there are none. Commits the offsets of
/// returned records periodically and at the end. Used once.
/// </summary>
internal sealed class GroupConsumer(
    Cluster cluster,
    string group,
    IReadOnlyList<string> topics,
    OffsetPosition start,
    bool isEndless,
    FetchSettings settings
)
{
    private static readonly TimeSpan CommitInterval = TimeSpan.FromSeconds(5);

    private readonly GroupMembership _membership = new(cluster, group, topics);
    private readonly SortedDictionary<TopicPartition, GroupOffset> _processed = [];
    private ConsumedRecord? _current;

    /// <summary>
    /// Unless it is endless, it stops at the log end offsets from the start of the generation. Disposing the enumerator leaves the group.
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
                while (await TryMoveAsync(records, cancellation) is var moved && !(isDone = moved == false))
                {
                    if (moved is null)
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

    /// <summary>Only records that the caller has processed are committed.</summary>
    private void MarkProcessed()
    {
        if (_current is not { } record)
            return;
        lock (_processed)
            _processed[record.Partition] = new(record.Offset + 1, record.LeaderEpoch, null);
        _current = null;
    }

    /// <summary>Null when the generation is over.</summary>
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
        var fetcher = new RecordFetcher(cluster, settings);
        var committed = await cluster.FetchOffsetsAsync(group, isStable: true);
        if (!isEndless)
        {
            foreach (
                var (partition, end) in await new OffsetPosition.Latest().ResolveAsync(
                    cluster,
                    _membership.Assignment,
                    settings.IsCommittedOnly
                )
            )
                fetcher.Ends[partition] = end;
        }

        var uncommitted = _membership.Assignment.Where(partition => !committed.ContainsKey(partition)).ToList();
        foreach (var (partition, offset) in await start.ResolveAsync(cluster, uncommitted))
            fetcher.Positions[partition] = offset;
        foreach (var partition in _membership.Assignment.Where(committed.ContainsKey))
            fetcher.Positions[partition] = committed[partition].Offset;
        return fetcher;
    }

    /// <summary>Sends heartbeats and commits until the generation is over, then cancels the reader.</summary>
    private async Task SendHeartbeatsAsync(CancellationTokenSource generation)
    {
        var committed = DateTimeOffset.UtcNow;
        try
        {
            while (true)
            {
                await Task.Delay(GroupMembership.HeartbeatInterval, generation.Token);
                if (!await _membership.HeartbeatAsync())
                    break;
                if (DateTimeOffset.UtcNow - committed < CommitInterval)
                    continue;
                await CommitAsync();
                committed = DateTimeOffset.UtcNow;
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
        if (offsets.Count > 0 && await _membership.TryCommitAsync(offsets))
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
