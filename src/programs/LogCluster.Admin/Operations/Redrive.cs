using LogCluster.Admin.Amqp;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Consumers;
using LogCluster.Admin.DeadLetters;
using LogCluster.Admin.Groups;
using LogCluster.Admin.Queues;
using LogCluster.Admin.Topics;

namespace LogCluster.Admin.Operations;

/// <summary>
/// Resends each dead letter once. It avoids transactions, because share groups read aborted records by default. Instead, it records each
/// chunk in the <see cref="RedriveLedger"/> before sending, and checks the targets for delivered records after an interruption. Membership
/// in the ledger's group makes concurrent redrives wait. Rejected dead letters remain pending.
/// </summary>
/// <param name="target">The target topic; null to send each record to its origin.</param>
public sealed class Redrive(AdminClient admin, DeadLetterQuery query, string? target) : IDisposable
{
    private const int ChunkSize = 500;
    private const int SessionTimeoutMs = 10_000;
    private const string PublisherClaim = "A publisher set the headers that name the origin, and may have forged them.";

    private readonly GroupMembership _member = new(admin, RedriveLedger.GroupOf(query.Topic), [query.Topic], SessionTimeoutMs);
    private readonly DeadLetterSender _sender = new(admin.Cluster);
    private readonly ArrivedLetters _arrived = new();

    private TrustedOrigins? _trusted;

    private RefusedLetter? _firstRefused;
    private long _refusedCount;
    private long _sentCount;

    /// <summary>The number of dead letters that only reference an original record that no longer exists.</summary>
    private long _goneCount;

    private long WallClockMs => admin.Cluster.Time.WallClockMs();

    private string Sent => $"Sent {Plural.Of(_sentCount, "record")}.";

    private string Refusals =>
        _firstRefused is var (partition, offset, reason)
            ? $" The targets have refused {Plural.Of(_refusedCount, "dead letter")}, which will stay. "
                + $"The first is at offset {offset} of {partition}. {reason}"
            : "";

    /// <summary>The queue that contains the dead letters; null to look for the AMQP queue of the topic.</summary>
    internal QueueInfo? Queue { get; init; }

    /// <summary>Plans the redrive by counting the pending dead letters. Throws if any target is missing, unknown or untrusted.</summary>
    public async Task<RedrivePlan> PlanAsync(CancellationToken cancellation)
    {
        var plan = await PlanSendingAsync(cancellation);
        var queues = (await new ManagementClient(admin.Cluster).StorageAsync()).FindAll(one => one.Topic == one.Group);
        var queue = Queue;
        if (queue is null && queues.Find(one => one.Topic == query.Topic) is { } owner)
            queue = await new QueueSurvey(admin, cancellation).RequireAsync(owner.Name, owner.Vhost);
        // The own topic of a declared queue has no other readers.
        plan = plan with { Warnings = [.. plan.Warnings.Except(queues.Select(one => new PlanWarning.RecordsRepeated(one.Topic)))] };
        return queue is not null && new RedrivenLetters(admin, queue) is { AreRemovable: true } letters
            ? plan with
            {
                Warnings = [.. plan.Warnings, new PlanWarning.RedrivenLettersEnded()],
                Removal = letters,
            }
            : plan;
    }

    /// <summary>
    /// Sends the records, including those that have arrived since the plan, and returns their number. Call it once. After a failure, a new
    /// redrive goes on where this one stopped.
    /// </summary>
    public async Task<long> ApplyAsync(RedrivePlan plan, Action<long> onSent, CancellationToken cancellation)
    {
        var count = await SendOpenAsync(plan, onSent, cancellation);
        if (plan.Removal is { } letters)
            await letters.RemoveAsync(cancellation);
        return count;
    }

    public void Dispose() => _sender.Dispose();

    private async Task<RedrivePlan> PlanSendingAsync(CancellationToken cancellation)
    {
        // Counting reads the whole topic, so a mistyped target is refused first.
        if (target is not null)
            await admin.Cluster.RequireTopicAsync(target);
        var open = (await new DeadLetterClient(admin).CountAsync(query, cancellation)).FindAll(count => count.Waiting > 0);
        List<PlanWarning> warnings = open.Sum(count => count.Expired) is > 0 and var expired
            ? [new PlanWarning.MessagesExpired(expired)]
            : [];
        if (target is not null)
            return new(open, warnings);
        if (open.Where(count => count.Kind.Topic is null).Sum(count => count.Waiting) is > 0 and var unknown)
            throw new AdminException(
                $"The origin of {Plural.Of(unknown, "record")} of {query.Topic} is unknown.",
                AdminFault.OriginUnknown
            );

        var unverifiedCount = open.Sum(count => count.Unverified);
        if (unverifiedCount > 0)
            open = [.. open.Select(count => count with { Count = count.Count - count.Unverified }).Where(count => count.Waiting > 0)];
        if (unverifiedCount > 0 && open is [])
            throw new AdminException($"{PublisherClaim} Nothing in {query.Topic} can be redriven.", AdminFault.LettersUnnamed);
        var origins = open.Select(count => count.Kind.Topic!).Distinct(StringComparer.Ordinal).ToList();
        await RequireTrustAsync(origins);
        var metadata = await admin.Cluster.DescribeAsync(origins);
        warnings.AddRange(origins.Select(metadata.Require).Select(origin => new PlanWarning.RecordsRepeated(origin.Name)));
        if (_trusted is { RestsOnHeaders: true })
            warnings.Add(new PlanWarning.OriginsFromHeaders(query.Topic, origins));
        if (unverifiedCount > 0)
            warnings.Add(new PlanWarning.OriginsUnverified(unverifiedCount));
        return new(open, warnings);
    }

    private async Task<long> SendOpenAsync(RedrivePlan plan, Action<long> onSent, CancellationToken cancellation)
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
                await SendAllAsync(plan, partition, ledger, onSent, cancellation);
        }
        finally
        {
            await stop.CancelAsync();
            await heartbeats.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            await _member.LeaveAsync();
        }

        var gone =
            _goneCount == 0 ? "" : $" For {Plural.Of(_goneCount, "dead letter")} without a copy, the origin no longer has the record.";
        return _goneCount + _refusedCount == 0 ? _sentCount : throw new AdminException($"{Sent}{gone}{Refusals}");
    }

    private async Task RequireTrustAsync(IEnumerable<string?> origins)
    {
        foreach (var origin in origins.OfType<string>())
        {
            _trusted ??= await TrustedOrigins.FindAsync(admin, query);
            _trusted.Require(origin, target ?? origin);
        }
    }

    /// <summary>Throws if a dead letter that arrived after planning has an origin that the plan did not warn about.</summary>
    private void RequirePlanned(RedrivePlan plan, List<DeadLetter> letters)
    {
        if (plan.Warnings.OfType<PlanWarning.OriginsFromHeaders>().FirstOrDefault() is not { Origins: var origins })
            return;
        if (letters.Select(TargetOf).Except(origins, StringComparer.Ordinal).FirstOrDefault() is { } other)
            throw new AdminException($"{Sent} Meanwhile records of {query.Topic} name {Excerpt.Of(other)} as their origin. Run it again.");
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
            _arrived.Add(record);
    }

    private async Task SendAllAsync(
        RedrivePlan plan,
        TopicPartition partition,
        RedriveLedger ledger,
        Action<long> onSent,
        CancellationToken cancellation
    )
    {
        var fetcher = await (query with { Partition = partition.Partition }).OpenAsync(admin);
        var logStart = (await admin.Offsets.FindAsync([partition], OffsetClient.Earliest))[partition].Offset;
        ledger.ForgetBelow(partition, logStart);
        var from = fetcher.Positions[partition];
        var open = (await query.SelectAsync(admin, fetcher.ReadAsync(cancellation))).Where(letter => !ledger.Covers(letter));
        var refused = new List<long>();
        await foreach (var chunk in open.Chunk(ChunkSize))
        {
            cancellation.ThrowIfCancellationRequested();
            var closesGaps = from <= logStart && query.Filter == new DeadLetterFilter() && refused.Count == 0;
            if (!closesGaps && ledger.IsCrowded(partition))
                throw new AdminException(
                    $"{Sent} The redriven letters of {partition} are too scattered to remember more. "
                        + $"Redrive all of them to a target that takes them, or trim the topic.{Refusals}"
                );
            var letters = await new DeadLetterClient(admin).RestoreAsync(chunk, cancellation);
            letters.RemoveAll(_arrived.Contains);
            _goneCount += letters.RemoveAll(letter => letter.IsPointer);
            var unverified = letters.FindAll(letter => target is null && letter.IsOriginFromPublisher);
            letters.RemoveAll(unverified.Contains);
            RequirePlanned(plan, letters);
            // A pointer makes the redrive read its origin, whatever the target is.
            await RequireTrustAsync(letters.Where(letter => target is null || letter.IsRestored).Select(letter => letter.Topic));
            var reach = chunk[^1].Record.Offset + 1;
            var first = chunk[0].Record.Offset;
            var targets = letters.Select(TargetOf).Distinct(StringComparer.Ordinal);
            await NoteAsync(ledger.Begin(partition, new(query.Filter, first, first, reach, WallClockMs, [.. targets])));
            refused.AddRange(await SendAsync(letters, unverified, onSent));
            await NoteAsync(
                ledger.Complete(partition, new(query.Filter, from, reach, reach, Epoch: chunk[^1].Record.LeaderEpoch), refused)
            );
        }

        async Task NoteAsync(GroupOffset progress)
        {
            var offsets = new Dictionary<TopicPartition, GroupOffset> { [partition] = progress };
            var error = _member.Assignment.Contains(partition) ? await _member.CommitAsync(offsets) : ErrorCode.RebalanceInProgress;
            if (error is ErrorCode.RebalanceInProgress or ErrorCode.UnknownMemberId or ErrorCode.IllegalGeneration)
                throw new AdminException($"Another redrive of {query.Topic} is running. Try again when it has ended.");
            error.ThrowIfError($"The progress cannot be stored in group {RedriveLedger.GroupOf(query.Topic)}");
        }
    }

    /// <summary>Sends dead letters to their targets, and returns the offsets of those rejected.</summary>
    private async Task<List<long>> SendAsync(List<DeadLetter> letters, List<DeadLetter> unverified, Action<long> onSent)
    {
        var refused = await _sender.SendAsync(letters, TargetOf);
        _sentCount += letters.Count - refused.Count;
        onSent(letters.Count - refused.Count);
        refused.AddRange(unverified.Select(letter => new RefusedLetter(letter.Record.Partition, letter.Record.Offset, PublisherClaim)));
        _firstRefused ??= refused.FirstOrDefault();
        _refusedCount += refused.Count;
        return [.. refused.Select(letter => letter.Offset).Order()];
    }

    private string TargetOf(DeadLetter letter) =>
        target ?? letter.Topic ?? throw new AdminException($"Dead letter {letter.Record.Address} does not name its origin.");
}

/// <summary>A planned redrive: the pending dead letter counts by origin, group and reason, and any warnings.</summary>
public sealed record RedrivePlan(IReadOnlyList<DeadLetterCount> Open, IReadOnlyList<PlanWarning> Warnings)
{
    /// <summary>The dead letters to remove from their queue afterwards; null if they are in none, or it has consumers.</summary>
    internal RedrivenLetters? Removal { get; init; }
}
