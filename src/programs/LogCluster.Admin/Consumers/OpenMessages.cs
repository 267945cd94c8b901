using System.Runtime.CompilerServices;
using LogCluster.Admin.Amqp;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Logs;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.Rules.Selectors;

namespace LogCluster.Admin.Consumers;

/// <summary>
/// A snapshot of a queue's ready and unacknowledged messages. They are read from the log, so none is consumed or marked as redelivered.
/// Enumerate it only once.
/// </summary>
public sealed class OpenMessages
{
    private static readonly Comparer<QueueOutline.OffsetSpan> ByEnd = Comparer<QueueOutline.OffsetSpan>.Create(
        (left, right) => left.End.CompareTo(right.End)
    );

    private readonly RecordFetcher _fetcher;

    /// <summary>The offset spans of unacknowledged records. Partitions whose coordinator does not report them are missing.</summary>
    private readonly Dictionary<TopicPartition, List<QueueOutline.OffsetSpan>> _live = [];

    /// <summary>The partitions with priorities, whose live spans include the acknowledged records.</summary>
    private readonly Dictionary<TopicPartition, PriorityProgress> _priorities = [];
    private byte _defaultPriority;
    private MessageSelector? _selector;

    private OpenMessages(RecordFetcher fetcher) => _fetcher = fetcher;

    /// <summary>
    /// Whether all acknowledged messages are excluded. False with unknown priorities, or on Apache Kafka.
    /// </summary>
    public bool IsExact { get; private set; } = true;

    /// <summary>The offset after the last message, for each partition that has any.</summary>
    internal Dictionary<TopicPartition, long> Ends { get; } = [];

    /// <summary>Determines which messages of a queue are currently ready or unacknowledged.</summary>
    /// <param name="defaultPriority">The priority of messages without one; null to look it up if the queue has priorities.</param>
    /// <param name="selector">Null for all messages.</param>
    public static async Task<OpenMessages> FindAsync(
        AdminClient admin,
        string group,
        byte? defaultPriority = null,
        MessageSelector? selector = null
    )
    {
        var states = await admin.Commits.OutlineAsync(group);
        if (defaultPriority is null && states.Values.Any(state => state.Queue?.Priorities is not null))
            defaultPriority = await FindDefaultPriorityAsync(new(admin.Cluster), group);
        var found = new OpenMessages(await admin.Records.OpenAsync(states.Keys))
        {
            _defaultPriority = defaultPriority ?? 0,
            _selector = selector,
        };
        found._fetcher.MayPeek = true;
        foreach (var (id, state) in states)
        {
            var end = found._fetcher.Ends[id];
            var start = found._fetcher.Positions[id] = Math.Clamp(state.Offset, Math.Min(found._fetcher.Positions[id], end), end);
            if (start < end)
                found.Ends[id] = end;
            if (state.Queue?.Outline is { HasPriorities: false } outline)
                found._live[id] = outline.Live;
            else if (defaultPriority is not null && state.Queue is { Priorities: { } progress, Outline: { } ranked })
                (found._priorities[id], found._live[id]) = (progress, SpansBetween(ranked.Dying));
            else
                found.IsExact &= start == end || state.Queue?.Open >= end - start;
        }

        return found;
    }

    /// <summary>
    /// Throws <see cref="AdminException"/> unless the acknowledged messages are known. Call it before an operation that must not repeat
    /// them.
    /// </summary>
    /// <param name="work">The name of the operation, capitalized for the error message.</param>
    internal OpenMessages RequireExact(string queue, string work)
    {
        // A peek omits expired messages, which the work would discard without their dead letters.
        _fetcher.MayPeek = false;
        return IsExact
            ? this
            : throw new AdminException(
                $"The queue {queue} has messages that were acknowledged out of order, and cannot list them: Apache Kafka "
                    + $"stores its state, or you lack permission to see its arguments. {work} would repeat them."
            );
    }

    /// <summary>
    /// Returns whether a record may still be in the queue; false if the queue is known to have acknowledged or discarded it.
    /// </summary>
    internal bool Includes(ConsumedRecord record) =>
        NextLiveOffset(record) == record.Offset
        && _priorities
            .GetValueOrDefault(record.Partition)
            ?.IsDone(record.Offset, MessageHead.PropertiesOf(record.Headers).Priority ?? _defaultPriority) != true;

    /// <summary>Reads the messages, in offset order within each partition.</summary>
    public async IAsyncEnumerable<ConsumedRecord> ReadAsync([EnumeratorCancellation] CancellationToken cancellation)
    {
        await foreach (var record in _fetcher.ReadAsync(cancellation))
        {
            if (NextLiveOffset(record) is { } next && next > record.Offset)
                _fetcher.Positions[record.Partition] = Math.Max(
                    _fetcher.Positions[record.Partition],
                    Math.Min(next, Ends[record.Partition])
                );
            else if (Includes(record) && _selector?.Matches(new JmsFields(MessageHead.PropertiesOf(record.Headers))) != false)
                yield return record;
        }
    }

    private static async Task<byte?> FindDefaultPriorityAsync(ManagementClient amqp, string group) =>
        (await amqp.StorageAsync()).Find(queue => queue.Group == group) is { } stored
            ? (await amqp.FindQueueAsync(stored.Vhost, stored.Name))?.DefaultPriority
            : null;

    private static List<QueueOutline.OffsetSpan> SpansBetween(List<QueueOutline.DyingSpan> dying) =>
        [
            .. dying
                .Select(span => span.End)
                .Prepend(0)
                .Zip(dying.Select(span => span.First).Append(long.MaxValue))
                .Select(gap => new QueueOutline.OffsetSpan { First = gap.First, End = gap.Second }),
        ];

    /// <summary>Returns the first live offset from this record on; null if there is none. Selectors can leave very many spans.</summary>
    private long? NextLiveOffset(ConsumedRecord record)
    {
        if (!_live.TryGetValue(record.Partition, out var spans))
            return record.Offset;
        var index = spans.BinarySearch(new() { End = record.Offset + 1 }, ByEnd);
        return spans.ElementAtOrDefault(index < 0 ? ~index : index) is { } span ? Math.Max(span.First, record.Offset) : null;
    }
}
