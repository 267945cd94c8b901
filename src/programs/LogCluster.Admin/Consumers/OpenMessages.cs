using System.Runtime.CompilerServices;
using LogCluster.Admin.Amqp;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Logs;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.Rules.Selectors;

namespace LogCluster.Admin.Consumers;

/// <summary>
/// The messages of a queue that are ready or unacknowledged at one moment. It reads them from the log, so it takes none away and marks none
/// as redelivered. Read them once.
/// </summary>
public sealed class OpenMessages
{
    private readonly RecordFetcher _fetcher;

    /// <summary>Lacks the partitions whose coordinator does not say which records are acknowledged.</summary>
    private readonly Dictionary<TopicPartition, List<QueueOutline.OffsetSpan>> _live = [];

    private readonly Dictionary<TopicPartition, PriorityProgress> _priorities = [];
    private byte _defaultPriority;
    private MessageSelector? _selector;

    private OpenMessages(RecordFetcher fetcher) => _fetcher = fetcher;

    /// <summary>False if acknowledged messages may be among them: with unknown priorities, on Apache Kafka, or on an older node.</summary>
    public bool IsExact { get; private set; } = true;

    /// <summary>The offset after the last message, for each partition that has any.</summary>
    internal Dictionary<TopicPartition, long> Ends { get; } = [];

    /// <param name="defaultPriority">The priority of messages without one; null if that is unknown.</param>
    /// <param name="selector">Null for all messages.</param>
    public static async Task<OpenMessages> FindAsync(
        AdminClient admin,
        string group,
        byte? defaultPriority = null,
        MessageSelector? selector = null
    )
    {
        var states = await admin.Commits.OutlineAsync(group);
        var found = new OpenMessages(await admin.Records.OpenAsync(states.Keys))
        {
            _defaultPriority = defaultPriority ?? 0,
            _selector = selector,
        };
        foreach (var (id, state) in states)
        {
            var end = found._fetcher.Ends[id];
            var start = found._fetcher.Positions[id] = Math.Clamp(state.Offset, Math.Min(found._fetcher.Positions[id], end), end);
            if (start < end)
                found.Ends[id] = end;
            if (state.Queue?.Outline is { HasPriorities: false } outline)
                found._live[id] = outline.Live;
            else if (defaultPriority is not null && state.Queue?.Priorities is { } progress)
                found._priorities[id] = progress;
            else
                found.IsExact &= start == end || state.Queue?.Open >= end - start;
        }

        return found;
    }

    /// <summary>For work that would repeat acknowledged messages. Throws <see cref="AdminException"/> unless they are known.</summary>
    /// <param name="work">Begins a sentence.</param>
    internal OpenMessages RequireExact(string queue, string work) =>
        IsExact
            ? this
            : throw new AdminException(
                $"The queue {queue} has messages that were acknowledged out of order, and cannot list them: it has priorities, or "
                    + $"Apache Kafka or an older node stores its state. {work} would repeat them."
            );

    /// <summary>False for a record that the queue is known to have finished.</summary>
    internal bool Includes(ConsumedRecord record) =>
        _live.GetValueOrDefault(record.Partition)?.Exists(span => span.First <= record.Offset && record.Offset < span.End) != false;

    /// <summary>In the order of each partition.</summary>
    public async IAsyncEnumerable<ConsumedRecord> ReadAsync([EnumeratorCancellation] CancellationToken cancellation)
    {
        await foreach (var record in _fetcher.ReadAsync(cancellation))
        {
            if ((_selector is not null || _priorities.Count > 0) && !IsWanted(record))
                continue;
            var spans = _live.GetValueOrDefault(record.Partition);
            var next = spans?.Find(span => record.Offset < span.End);
            if (spans is null || next?.First <= record.Offset)
                yield return record;
            else if (next is not null)
                _fetcher.Positions[record.Partition] = Math.Max(
                    _fetcher.Positions[record.Partition],
                    Math.Min(next.First, Ends[record.Partition])
                );
        }
    }

    private bool IsWanted(ConsumedRecord record)
    {
        var properties = MessageHead.PropertiesOf(record.Headers);
        return _priorities.GetValueOrDefault(record.Partition)?.IsDone(record.Offset, properties.Priority ?? _defaultPriority) != true
            && _selector?.Matches(new JmsFields(properties)) != false;
    }
}
