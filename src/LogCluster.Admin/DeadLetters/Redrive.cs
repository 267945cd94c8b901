using LogCluster.Admin.Connections;
using LogCluster.Admin.Consumers;
using LogCluster.Admin.Groups;
using LogCluster.Admin.Logs;
using LogCluster.Admin.Topics;
using LogCluster.Records;

namespace LogCluster.Admin.DeadLetters;

/// <summary>
/// Sends dead letters back, each once. A transaction would not do: share groups read aborted records by default. So it notes each chunk in
/// the <see cref="RedriveLedger"/> first, and after an interruption it looks into the targets for the records that did arrive. It is a
/// member of the ledger's group meanwhile, which makes a second redrive wait.
/// </summary>
/// <param name="target">Null sends each record to its origin.</param>
public sealed class Redrive(AdminClient admin, DeadLetterQuery query, string? target) : IDisposable
{
    private const int ChunkSize = 500;
    private const int SessionTimeoutMs = 10_000;

    private readonly GroupMembership _member = new(admin, RedriveLedger.GroupOf(query.Topic), [query.Topic], SessionTimeoutMs);
    private readonly Dictionary<string, (TopicInfo Topic, RecordProducer Producer)> _targets = new(StringComparer.Ordinal);
    private readonly HashSet<string?> _arrived = new(StringComparer.Ordinal);

    public long SentCount { get; private set; }

    /// <summary>Pointers whose records the origin no longer has.</summary>
    public long GoneCount { get; private set; }

    private long NowMs => admin.Cluster.Time.GetUtcNow().ToUnixTimeMilliseconds();

    /// <summary>Call it once. Throws <see cref="AdminException"/>; a new redrive then goes on where this one stopped.</summary>
    public async Task RunAsync(Action<long> onSent, CancellationToken cancellation)
    {
        await _member.JoinAsync();
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        var heartbeats = KeepAliveAsync(stop.Token);
        try
        {
            var ledger = await RedriveLedger.ReadAsync(admin, query.Topic);
            foreach (var run in ledger.Interrupted)
                await FindArrivedAsync(run, cancellation);
            foreach (var partition in (await query.OpenAsync(admin)).Positions.Keys)
                await SendAllAsync(partition, ledger, onSent, cancellation);
        }
        finally
        {
            await stop.CancelAsync();
            await heartbeats.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            await _member.LeaveAsync();
        }
    }

    public void Dispose()
    {
        foreach (var (_, producer) in _targets.Values)
            producer.Dispose();
    }

    private async Task KeepAliveAsync(CancellationToken stop)
    {
        using var timer = new PeriodicTimer(GroupMembership.HeartbeatInterval, admin.Cluster.Time);
        while (await timer.WaitForNextTickAsync(stop))
            await _member.HeartbeatAsync();
    }

    private async Task FindArrivedAsync(RedriveRun run, CancellationToken cancellation)
    {
        var partitions = (await admin.Cluster.DescribeAsync(run.Targets)).Topics.Values.SelectMany(topic => topic.Ids);
        var since = new OffsetPosition.Since(run.SendingSinceMs!.Value - DeadLetterClient.ClockSlackMs);
        var fetcher = await admin.Records.OpenAsync([.. partitions], since, isCommittedOnly: false);
        await foreach (var record in fetcher.ReadAsync(cancellation))
            _arrived.Add(record.HeaderText(QueueHeaders.RedriveOf));
    }

    private async Task SendAllAsync(TopicPartition partition, RedriveLedger ledger, Action<long> onSent, CancellationToken cancellation)
    {
        var fetcher = await (query with { Partition = partition.Partition }).OpenAsync(admin);
        var logStart = (await admin.Offsets.FindAsync([partition], OffsetClient.Earliest))[partition].Offset;
        var from = fetcher.Positions[partition];
        var open = fetcher
            .ReadAsync(cancellation)
            .Select(DeadLetter.Of)
            .Where(letter => query.Filter.Matches(letter) && !ledger.Covers(letter));
        await foreach (var chunk in open.Chunk(ChunkSize))
        {
            cancellation.ThrowIfCancellationRequested();
            var letters = await new DeadLetterClient(admin).RestoreAsync(
                [.. chunk.Where(letter => !_arrived.Contains(letter.Record.Address))],
                cancellation
            );
            GoneCount += letters.RemoveAll(letter => letter.IsPointer);
            var reach = chunk[^1].Record.Offset + 1;
            await NoteAsync(
                new(
                    query.Filter,
                    from,
                    chunk[0].Record.Offset,
                    reach,
                    NowMs,
                    [.. letters.Select(TargetOf).Distinct(StringComparer.Ordinal)]
                )
            );
            await SendAsync(letters);
            await NoteAsync(new(query.Filter, from, reach, reach));
            onSent(letters.Count);
        }

        async Task NoteAsync(RedriveRun run)
        {
            var offsets = new Dictionary<TopicPartition, GroupOffset> { [partition] = ledger.Add(partition, run, logStart) };
            var error = _member.Assignment.Contains(partition) ? await _member.CommitAsync(offsets) : ErrorCode.RebalanceInProgress;
            if (error is ErrorCode.RebalanceInProgress or ErrorCode.UnknownMemberId or ErrorCode.IllegalGeneration)
                throw new AdminException($"Another redrive of {query.Topic} is running. Try again when it has ended.");
            error.ThrowIfError($"The progress cannot be stored in group {RedriveLedger.GroupOf(query.Topic)}");
        }
    }

    private async Task SendAsync(List<DeadLetter> letters)
    {
        foreach (var letter in letters)
        {
            var name = TargetOf(letter);
            if (!_targets.TryGetValue(name, out var to))
            {
                var topic = (await admin.Cluster.DescribeAsync([name])).Require(name);
                // The original may have fitted its topic only because it was compressed.
                _targets[name] = to = (
                    topic,
                    await RecordProducer.CreateAsync(admin.Cluster, topic, new() { Codec = CompressionCodec.Gzip })
                );
            }

            var headers = letter
                .OwnHeaders.Where(header => header.Key != QueueHeaders.RedriveOf)
                .Select(header => RecordHeader.Of(header.Key, header.Value));
            var partition = name == letter.Topic ? to.Topic.Find(letter.Partition ?? -1)?.Partition : null;
            await to.Producer.AppendAsync(
                partition,
                NowMs,
                letter.Record.Key,
                letter.Record.Value,
                [.. headers, RecordHeader.OfText(QueueHeaders.RedriveOf, letter.Record.Address)]
            );
        }

        foreach (var (_, producer) in _targets.Values)
            await producer.FlushAsync();
        SentCount += letters.Count;
    }

    private string TargetOf(DeadLetter letter) =>
        target ?? letter.Topic ?? throw new AdminException($"Dead letter {letter.Record.Address} does not name its origin.");
}
