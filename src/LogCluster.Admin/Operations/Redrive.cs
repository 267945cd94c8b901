using LogCluster.Admin.Connections;
using LogCluster.Admin.Consumers;
using LogCluster.Admin.DeadLetters;
using LogCluster.Admin.Groups;
using LogCluster.Admin.Logs;
using LogCluster.Admin.Topics;
using LogCluster.Records;

namespace LogCluster.Admin.Operations;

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

    private long _sentCount;

    /// <summary>The number of pointers whose records the origin no longer has.</summary>
    private long _goneCount;

    private long NowMs => admin.Cluster.Time.GetUtcNow().ToUnixTimeMilliseconds();

    /// <summary>Counts the dead letters that are left to send. Refuses if one has no target, or its target does not exist.</summary>
    public async Task<RedrivePlan> PlanAsync(CancellationToken cancellation)
    {
        // Counting reads the whole topic, so a mistyped target is refused first.
        if (target is not null)
            await admin.Cluster.RequireTopicAsync(target);
        var open = (await new DeadLetterClient(admin).CountAsync(query, cancellation)).FindAll(count => count.Waiting > 0);
        if (target is not null)
            return new(open, []);
        if (open.Where(count => count.Kind.Topic is null).Sum(count => count.Waiting) is > 0 and var unknown)
            throw new AdminException($"{unknown} records of {query.Topic} do not name their origin.", AdminFault.OriginUnknown);
        var origins = open.Select(count => count.Kind.Topic!).Distinct(StringComparer.Ordinal).ToList();
        var metadata = await admin.Cluster.DescribeAsync(origins);
        return new(open, [.. origins.Select(metadata.Require).Select(origin => new PlanWarning.RecordsRepeated(origin.Name))]);
    }

    /// <summary>
    /// Sends the records, including those that have arrived since the plan, and returns their number. Call it once. After a failure, a new
    /// redrive goes on where this one stopped.
    /// </summary>
    public async Task<long> ApplyAsync(RedrivePlan plan, Action<long> onSent, CancellationToken cancellation)
    {
        if (plan.Open.Count == 0)
            return 0;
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

        return _goneCount == 0
            ? _sentCount
            : throw new AdminException(
                $"Sent {_sentCount} records. {_goneCount} dead letters only point to records that their origin no longer has."
            );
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
            _goneCount += letters.RemoveAll(letter => letter.IsPointer);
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
                var topic = await admin.Cluster.RequireTopicAsync(name);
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
        _sentCount += letters.Count;
    }

    private string TargetOf(DeadLetter letter) =>
        target ?? letter.Topic ?? throw new AdminException($"Dead letter {letter.Record.Address} does not name its origin.");
}

/// <summary>The kinds of dead letters that a redrive has not sent back yet.</summary>
public sealed record RedrivePlan(IReadOnlyList<DeadLetterCount> Open, IReadOnlyList<PlanWarning> Warnings);
