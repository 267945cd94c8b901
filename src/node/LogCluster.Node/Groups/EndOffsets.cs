using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Node.Controllers;
using LogCluster.Node.Coordination;
using LogCluster.Node.Partitions;
using LogCluster.Protocol;
using LogCluster.Replication.InSync;

namespace LogCluster.Node.Groups;

/// <summary>
/// Looks up partition offsets: locally if this node is the leader, otherwise with ListOffsets. The results omit partitions whose leader
/// does not respond. Thread-safe.
/// </summary>
/// <param name="metadata">With it, the leaders of tiered topics are also asked for <see cref="ReadableOffsets.UnreadableEnd"/>.</param>
public sealed class EndOffsets(PartitionTable partitions, LeaderRouter router, MetadataCache? metadata = null)
{
    private const short ListOffsetsVersion = 9;

    /// <summary>The lookup timeout. It is short because a dashboard is waiting for the report.</summary>
    public static readonly TimeSpan Timeout = TimeSpan.FromSeconds(1);

    /// <param name="resets">If given, the results include <see cref="ReadableOffsets.Resets"/>.</param>
    public async Task<IReadOnlyDictionary<TopicPartition, ReadableOffsets>> FindAsync(
        IEnumerable<TopicPartition> asked,
        ResetQuery? resets = null
    )
    {
        var found = await router.CallAsync(
            asked.Distinct(),
            led => Task.FromResult(LedHere(led).Select(one => (one.TopicPartition, EndsOf(one, resets))).ToList()),
            (leader, led) => AskForEndsAsync(leader, led, resets)
        );
        return found.ToDictionary();
    }

    /// <summary>
    /// Counts the records from each position to an end offset, including deleted records; see <see cref="RecordCounter"/>. Older leaders
    /// return no result.
    /// </summary>
    public async Task<Dictionary<LogPosition, long>> CountAsync(
        IEnumerable<LogPosition> asked,
        Func<LogPosition, long> endOf,
        TimeProvider time
    )
    {
        var byPartition = asked.Distinct().OrderByDescending(position => position.Offset).ToLookup(position => position.Partition);
        var found = await router.CallAsync(
            byPartition.Select(same => same.Key),
            led => Task.FromResult(CountHere(led)),
            (leader, led) =>
                AskAsync(
                    leader,
                    led.SelectMany(id => byPartition[id]),
                    OffsetQuery.Earliest,
                    answer => answer.RecordCount,
                    extend: (_, id, one) => one.UpToOffset = endOf(new(id, one.FromOffset))
                )
        );
        return found.Where(one => one.Item2 >= 0).ToDictionary();

        List<(LogPosition, long)> CountHere(List<TopicPartition> led)
        {
            var counter = new RecordCounter(time);
            return
            [
                .. from partition in LedHere(led)
                from position in byPartition[partition.TopicPartition]
                select (position, counter.CountWithDeleted(partition, position.Offset, endOf(position))),
            ];
        }
    }

    /// <summary>Finds the log start offsets of partitions that other brokers lead.</summary>
    public async Task<Dictionary<TopicPartition, long>> FindStartsAsync(IEnumerable<TopicPartition> asked)
    {
        var found = await router.CallAsync<(LogPosition Asked, long Offset)>(
            asked.Distinct(),
            _ => Task.FromResult<List<(LogPosition, long)>>([]),
            (leader, led) => AskAsync(leader, led.Select(id => new LogPosition(id, -1)), OffsetQuery.Earliest, answer => answer.Offset)
        );
        return found.ToDictionary(one => one.Asked.Partition, one => one.Offset);
    }

    /// <summary>
    /// Finds the first committed record at or after each position. Partitions led by an Apache Kafka broker return no result.
    /// </summary>
    public async Task<Dictionary<LogPosition, FirstRecord>> FindFirstAsync(IEnumerable<LogPosition> asked)
    {
        var byPartition = asked.Distinct().OrderBy(position => position.Offset).ToLookup(position => position.Partition);
        var search = new FirstRecordSearch();
        var found = await router.CallAsync(
            byPartition.Select(same => same.Key),
            led =>
                Task.FromResult(
                    LedHere(led)
                        .SelectMany(
                            one => byPartition[one.TopicPartition],
                            (one, position) => (position, search.Find(one, position.Offset))
                        )
                        .ToList()
                ),
            (leader, led) =>
                AskAsync(leader, led.SelectMany(id => byPartition[id]), OffsetQuery.Earliest, answer => new FirstRecord(
                    answer.Offset,
                    answer.Timestamp
                ))
        );
        return found.Where(one => one.Item2.Offset >= one.Item1.Offset).ToDictionary();
    }

    private static ReadableOffsets EndsOf(Partition led, ResetQuery? resets) =>
        new(led.Log.LogStartOffset, led.LastStableOffset, led.HighWatermark.Current, led.Log.UnreadableEndOffset)
        {
            Resets = resets is null ? null : ResetLookups.Of(led, resets.WantsAll.Contains(led.TopicPartition), resets.MonotonicMs),
        };

    private bool IsTiered(string topic) =>
        metadata is not null && TopicConfigs.IsTiered(metadata.Current.ConfigsOf(ConfigResource.Topic(topic)));

    private IEnumerable<Partition> LedHere(List<TopicPartition> asked) =>
        asked.Select(id => partitions.Find(id.Topic, id.Partition)).OfType<Partition>().Where(partition => partition.IsLeader);

    private async Task<List<(TopicPartition, ReadableOffsets)>> AskForEndsAsync(
        NodeId leader,
        List<TopicPartition> asked,
        ResetQuery? resets
    )
    {
        var whole = asked.ConvertAll(id => new LogPosition(id, -1));
        var all = await Task.WhenAll(
            AskAsync(
                leader,
                whole,
                OffsetQuery.Earliest,
                answer => answer,
                extend: (request, id, one) =>
                    (request.WantsResets, one.WantsLookups) = (resets is not null, resets?.WantsAll.Contains(id) == true)
            ),
            AskAsync(leader, whole, OffsetQuery.Latest, answer => answer, isolation: 1),
            AskAsync(leader, whole, OffsetQuery.Latest, answer => answer)
        );
        return
        [
            .. from start in all[0]
            join stable in all[1] on start.Asked equals stable.Asked
            join end in all[2] on start.Asked equals end.Asked
            select (
                start.Asked.Partition,
                new ReadableOffsets(start.Found.Offset, stable.Found.Offset, end.Found.Offset, start.Found.UnreadableEndOffset)
                {
                    Resets = start.Found.Resets,
                }
            ),
        ];
    }

    private async Task<List<(LogPosition Asked, T Found)>> AskAsync<T>(
        NodeId leader,
        IEnumerable<LogPosition> positions,
        long query,
        Func<ListOffsetsResponse.ListOffsetsPartitionResponse, T> read,
        sbyte isolation = 0,
        Action<ListOffsetsRequest, TopicPartition, ListOffsetsRequest.ListOffsetsPartition>? extend = null
    )
    {
        var asked = positions.ToList();
        var request = new ListOffsetsRequest { ReplicaId = NodeId.None.Value, IsolationLevel = isolation };
        request.WantsUnreadable = asked.Exists(position => IsTiered(position.Partition.Topic));
        foreach (var topic in asked.GroupBy(position => position.Partition.Topic, StringComparer.Ordinal))
        {
            request.Topics.Add(new() { Name = topic.Key });
            foreach (var (id, offset) in topic)
            {
                ListOffsetsRequest.ListOffsetsPartition one = new()
                {
                    PartitionIndex = id.Partition,
                    Timestamp = query,
                    FromOffset = offset,
                };
                extend?.Invoke(request, id, one);
                request.Topics[^1].Partitions.Add(one);
            }
        }

        using var response = await router.SendAsync(leader, request, ListOffsetsVersion);
        var answers = response
            .Body.Topics.SelectMany(
                topic => topic.Partitions,
                (topic, answer) => (Id: new TopicPartition(topic.Name, answer.PartitionIndex), answer)
            )
            .ToLookup(one => one.Id, one => one.answer);
        return
        [
            .. from same in asked.GroupBy(position => position.Partition)
            from pair in same.Zip(answers[same.Key])
            where pair.Second.ErrorCode == ErrorCode.None
            select (pair.First, read(pair.Second)),
        ];
    }
}

/// <summary>The log start offset, the last stable offset and the high watermark of a partition.</summary>
/// <param name="UnreadableEnd">Records below this offset are unreadable because the object store is failing; 0 if there are none.</param>
public sealed record ReadableOffsets(long Start, long StableEnd, long End, long UnreadableEnd)
{
    /// <summary>The leader's <see cref="ResetLookups"/>; null unless they were requested.</summary>
    public List<ListOffsetsResponse.ResetLookup>? Resets { get; init; }
}

/// <summary>Requests the <see cref="ResetLookups"/> of partitions.</summary>
/// <param name="WantsAll">The partitions for which the jumps do not suffice.</param>
/// <param name="MonotonicMs">The current time of this node.</param>
public sealed record ResetQuery(IReadOnlySet<TopicPartition> WantsAll, long MonotonicMs);

public sealed record LogPosition(TopicPartition Partition, long Offset);
