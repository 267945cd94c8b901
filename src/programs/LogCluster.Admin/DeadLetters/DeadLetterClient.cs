using System.Runtime.CompilerServices;
using System.Text.RegularExpressions;
using LogCluster.Admin.Amqp;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Consumers;
using LogCluster.Admin.Groups;
using LogCluster.Admin.Logs;
using LogCluster.Admin.Topics;

namespace LogCluster.Admin.DeadLetters;

/// <summary>Finds and reads dead letters written by share groups (KIP-1191) or client frameworks.</summary>
public sealed partial class DeadLetterClient(AdminClient admin)
{
    public const string EnableKey = "errors.deadletterqueue.group.enable";

    /// <summary>The setting of a share group that names its dead-letter topic (KIP-1191).</summary>
    public const string TopicKey = "errors.deadletterqueue.topic.name";

    /// <summary>The maximum assumed clock skew between producers and brokers.</summary>
    internal const long ClockSlackMs = 60_000;

    /// <summary>
    /// Lists the dead-letter topics: those configured for a queue or exchange, and those that follow a framework's naming convention.
    /// </summary>
    public async Task<List<string>> FindTopicsAsync()
    {
        var names = (await admin.Cluster.DescribeAsync(null)).Topics.Keys;
        var enabled = (await admin.Configs.ReadTopicsAsync(names, EnableKey, "exchange.deadletter.topic"))
            .Where(config => config.Key != EnableKey || config.Value == "true")
            .Select(config => config.Key == EnableKey ? config.Topic : config.Value)
            .Concat(
                (await new ManagementClient(admin.Cluster).DeadLetterTopicsAsync())
                    .Where(queue => queue.IsLast)
                    .Select(queue => queue.Topic)
            )
            .Intersect(names, StringComparer.Ordinal);
        return [.. names.Where(name => UsualName().IsMatch(name)).Union(enabled, StringComparer.Ordinal).Order(StringComparer.Ordinal)];
    }

    /// <summary>Reads the selected dead letters in offset order per partition, each with whether it has been redriven.</summary>
    public async IAsyncEnumerable<(DeadLetter Letter, bool IsRedriven)> ReadAsync(
        DeadLetterQuery query,
        [EnumeratorCancellation] CancellationToken cancellation
    )
    {
        var fetcher = await query.OpenAsync(admin);
        fetcher.MayPeek = true;
        var ledger = await RedriveLedger.ReadForDisplayAsync(admin, query.Topic);
        await foreach (var letter in await query.SelectAsync(admin, fetcher.ReadAsync(cancellation)))
            yield return (letter, ledger.Covers(letter));
    }

    /// <summary>
    /// Counts the dead letters that have not been redriven. The count is a lower bound if the topic has more than <c>bytesMax</c>, or the
    /// caller may not read it.
    /// </summary>
    public async Task<(long Count, bool IsComplete)> CountWaitingAsync(TopicInfo topic, long bytesMax)
    {
        var (count, bytes) = (0L, 0L);
        try
        {
            await foreach (var (letter, isRedriven) in ReadAsync(new(topic.Name, new()), CancellationToken.None))
            {
                count += isRedriven ? 0 : 1;
                bytes += letter.Record.SizeBytes + ReadThrottle.RecordOverheadBytes;
                if (bytes > bytesMax)
                    return (Math.Max(count, await CountUnreachedAsync(topic)), false);
            }

            return (count, true);
        }
        catch (AdminException e) when (e.Error.IsDenial())
        {
            return (await CountUnreachedAsync(topic), false);
        }
    }

    /// <summary>Counts dead letters by origin, group and reason, in descending order of count.</summary>
    public async Task<List<DeadLetterCount>> CountAsync(DeadLetterQuery query, CancellationToken cancellation)
    {
        var counts = new Dictionary<DeadLetterFilter, DeadLetterCount>();
        await foreach (var (letter, isRedriven) in ReadAsync(query, cancellation))
        {
            var (kind, timeMs) = (new DeadLetterFilter(letter.Topic, letter.Group, letter.Reason), letter.Record.TimestampMs);
            var old = counts.GetValueOrDefault(kind) ?? new(kind, 0, 0, timeMs, timeMs);
            counts[kind] = new(
                kind,
                old.Count + 1,
                old.Redriven + (isRedriven ? 1 : 0),
                Math.Min(old.FirstMs, timeMs),
                Math.Max(old.LastMs, timeMs)
            )
            {
                Unverified = old.Unverified + (letter.IsOriginFromPublisher && !isRedriven ? 1 : 0),
                Expired = old.Expired + (!isRedriven && letter.IsExpiredAt(admin.Cluster.Time.WallClockMs()) ? 1 : 0),
            };
        }

        return [.. counts.Values.OrderByDescending(count => count.Count)];
    }

    /// <summary>Restores the content of Kafka-format dead letters from the original records, where those still exist.</summary>
    public async Task<List<DeadLetter>> RestoreAsync(IReadOnlyList<DeadLetter> letters, CancellationToken cancellation)
    {
        var originals = new Dictionary<(string?, int?, long?), (ConsumedRecord? Record, Uuid TopicId)>();
        foreach (
            var origin in letters
                .Where(letter => letter.MayBeIncomplete)
                .GroupBy(letter => new TopicPartition(letter.Topic!, letter.Partition!.Value), letter => letter.Offset!.Value)
        )
        {
            var (topic, partition) = origin.Key;
            var metadata = await admin.Cluster.DescribeCachedAsync([topic]);
            if (
                metadata.Errors.GetValueOrDefault(topic) == ErrorCode.UnknownTopicOrPartition
                || metadata.Require(topic).Find(partition) is null
            )
                continue;
            await foreach (var record in admin.Records.ReadAtAsync(origin.Key, origin, cancellation))
                originals[(topic, partition, record.Offset)] = (record, metadata.Topics[topic].Id);
        }

        return [.. letters.Select(letter => Restore(letter, originals.GetValueOrDefault((letter.Topic, letter.Partition, letter.Offset))))];
    }

    /// <summary>Counts the offsets that no redrive has reached, without reading a record.</summary>
    private async Task<long> CountUnreachedAsync(TopicInfo topic)
    {
        var ledger = await RedriveLedger.ReadForDisplayAsync(admin, topic.Name);
        var starts = await admin.Offsets.FindKnownAsync(topic.Places, OffsetClient.Earliest);
        var ends = await admin.Offsets.FindKnownAsync(topic.Places, OffsetClient.Latest);
        return ends.Sum(end =>
            Math.Max(0, end.Value.Offset - Math.Max(starts.GetValueOrDefault(end.Key, end.Value).Offset, ledger.EndOffsetOf(end.Key)))
        );
    }

    /// <summary>
    /// Completes a dead letter from its original record, unless the origin was recreated or truncated. Only LogCluster dead letters include
    /// the topic id and epoch.
    /// </summary>
    private static DeadLetter Restore(DeadLetter letter, (ConsumedRecord? Record, Uuid TopicId) found)
    {
        var (original, statedId) = (found.Record, letter.Record.HeaderText($"{QueueHeaders.DeadLetterPrefix}topic.id"));
        if (statedId is null && letter.IsPointer && original?.TimestampMs > letter.Record.TimestampMs + ClockSlackMs)
            throw new AdminException(
                $"The dead letter at offset {letter.Record.Offset} of {letter.Record.Partition} points to a newer record, "
                    + "perhaps of another topic with the same name. Select the other offsets."
            );
        var statedEpoch = letter.Record.HeaderText($"{QueueHeaders.DeadLetterPrefix}leader.epoch");
        var isSame = statedId is null
            ? letter.IsPointer || letter.Record.Value.AsSpan().SequenceEqual(original?.Value)
            : statedId == $"{found.TopicId}" && (statedEpoch is null || statedEpoch == $"{original?.LeaderEpoch}");
        return original is not null && isSame
            ? letter with
            {
                IsRestored = true,
                Record = letter.Record with { Key = original.Key, Value = original.Value, Headers = original.Headers },
            }
            : letter;
    }

    [GeneratedRegex(
        @"(^|[._-])(dlq|dlt|dead[._-]?letters?)($|[._-])|\.invalid$|^FAILED_MESSAGES$",
        RegexOptions.IgnoreCase | RegexOptions.ExplicitCapture
    )]
    private static partial Regex UsualName();
}

/// <summary>Selects dead letters in a topic. By default, it covers all partitions from start to end.</summary>
public sealed record DeadLetterQuery(
    string Topic,
    DeadLetterFilter Filter,
    int? Partition = null,
    OffsetPosition? From = null,
    OffsetPosition? To = null
)
{
    /// <summary>
    /// The share group whose remaining messages are selected. For an AMQP dead-letter queue, its group is used automatically.
    /// </summary>
    internal string? Queue { get; init; }

    private bool IsFromStart => From is null or OffsetPosition.Earliest;

    /// <summary>
    /// Converts records to dead letters, and returns those that match the filter and are still unacknowledged in their queue.
    /// </summary>
    internal async Task<IAsyncEnumerable<DeadLetter>> SelectAsync(AdminClient admin, IAsyncEnumerable<ConsumedRecord> records)
    {
        var isOfQueue = await IsOfQueueAsync(admin);
        var origins = isOfQueue ? await FindOriginsAsync(new(admin.Cluster)) : [with(StringComparer.Ordinal)];
        var letters = records.Select(record => DeadLetter.Of(record).WithHistory(origins)).Where(Filter.Matches);
        if ((Queue ?? (IsFromStart && isOfQueue ? Topic : null)) is not { } group)
            return letters;
        var open = await OpenMessages.FindAsync(admin, group);
        return letters.Where(letter => open.Includes(letter.Record));
    }

    internal async Task<RecordFetcher> OpenAsync(AdminClient admin) =>
        await admin.Records.OpenAsync(
            Partition is { } only ? [new(Topic, only)] : (await admin.Cluster.RequireTopicAsync(Topic)).Ids,
            IsFromStart ? await FindQueueStartAsync(admin) : From,
            To
        );

    /// <summary>Finds the start position of an AMQP queue, whose topic still contains acknowledged and purged messages.</summary>
    private async Task<OffsetPosition?> FindQueueStartAsync(AdminClient admin) =>
        await IsOfQueueAsync(admin) && (await new QueueClient(admin.Cluster).FetchAsync(Topic)).TryGetValue(new(Topic, 0), out var start)
            ? new OffsetPosition.At(start.Offset)
            : null;

    /// <summary>Returns the topics of the queues that dead-letter into this topic, by queue name. All are in one virtual host.</summary>
    private async Task<Dictionary<string, string>> FindOriginsAsync(ManagementClient amqp)
    {
        var topics = (await amqp.DeadLetterOriginsAsync(Topic)).ToHashSet(StringComparer.Ordinal);
        return (await amqp.StorageAsync())
            .Where(queue => topics.Contains(queue.Group))
            .DistinctBy(queue => queue.Name, StringComparer.Ordinal)
            .ToDictionary(queue => queue.Name, queue => queue.Topic, StringComparer.Ordinal);
    }

    private async Task<bool> IsOfQueueAsync(AdminClient admin) =>
        (await new ManagementClient(admin.Cluster).DeadLetterTopicsAsync()).Exists(queue => queue.Topic == Topic);
}

/// <summary>The dead letter counts for one origin, group and reason, with the first and last timestamps.</summary>
public sealed record DeadLetterCount(DeadLetterFilter Kind, long Count, long Redriven, long FirstMs, long LastMs)
{
    public long Waiting => Count - Redriven;

    /// <summary>The number of waiting dead letters whose origin is known only from headers that the publisher set.</summary>
    internal long Unverified { get; init; }

    /// <summary>The waiting letters whose AMQP 1.0 absolute expiry time has passed.</summary>
    internal long Expired { get; init; }
}
