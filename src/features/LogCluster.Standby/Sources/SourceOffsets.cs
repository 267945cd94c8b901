using LogCluster.Networking;
using LogCluster.Replication.InSync;

namespace LogCluster.Standby.Sources;

/// <summary>Looks up offsets at the partition leaders of the source. Results are in the order of the queries.</summary>
internal static class SourceOffsets
{
    private const string Permission = "DESCRIBE on the topic";

    /// <summary>Returns the partitions in a Metadata response that have a leader.</summary>
    public static Dictionary<TopicIdPartition, SourcePartition> PartitionsIn(this SourceClient source, MetadataResponse metadata) =>
        (
            from topic in metadata.Topics
            where topic.ErrorCode == ErrorCode.None
            from partition in topic.Partitions
            let leader = source.AddressOf(partition.LeaderId)
            where leader is not null && partition.LeaderEpoch >= 0
            select new SourcePartition(topic.Name!, new(topic.TopicId, partition.PartitionIndex), leader.Value, partition.LeaderEpoch)
        ).ToDictionary(partition => partition.Id);

    /// <summary>Sends ListOffsets. Each query has a timestamp, or one of the special values.</summary>
    public static Task<List<SourceOffset>> FindOffsetsAsync(
        this SourceClient source,
        List<(SourcePartition Partition, long Value)> queries
    ) => ListOffsetsAsync(source, queries, (_, timestamp) => new() { Timestamp = timestamp }, one => one.Offset);

    /// <summary>
    /// Counts the records from each query's offset up to an end offset, without offset gaps. The result's offset is an upper bound of the
    /// count, or -1 from Apache Kafka and older releases.
    /// </summary>
    public static Task<List<SourceOffset>> CountRecordsAsync(
        this SourceClient source,
        List<(SourcePartition Partition, long Value)> queries,
        Func<SourcePartition, long> endOf
    ) =>
        ListOffsetsAsync(
            source,
            queries,
            (partition, offset) =>
                new()
                {
                    Timestamp = OffsetQuery.Earliest,
                    FromOffset = offset,
                    UpToOffset = endOf(partition),
                },
            one => one.RecordCount
        );

    private static Task<List<SourceOffset>> ListOffsetsAsync(
        SourceClient source,
        List<(SourcePartition Partition, long Value)> queries,
        Func<SourcePartition, long, ListOffsetsRequest.ListOffsetsPartition> create,
        Func<ListOffsetsResponse.ListOffsetsPartitionResponse, long> read
    ) => AskLeadersAsync(queries, async (leader, topics) =>
        {
            var request = new ListOffsetsRequest { ReplicaId = NodeId.None.Value };
            foreach (var topic in topics)
            {
                var partitions = topic.Select(one =>
                {
                    var query = create(one.Partition, one.Value);
                    (query.PartitionIndex, query.CurrentLeaderEpoch) = (one.Partition.Id.Partition, one.Partition.Epoch);
                    return query;
                });
                request.Topics.Add(new() { Name = topic.Key, Partitions = [.. partitions] });
            }

            return from topic in (await source.CallAsync(leader, request, version: 7)).Topics
                from one in topic.Partitions
                select (new TopicPartition(topic.Name, one.PartitionIndex), ResultOf(one.ErrorCode, read(one), one.LeaderEpoch));
        });

    /// <summary>Sends OffsetForLeaderEpoch (KIP-320). Each query has a leader epoch.</summary>
    public static Task<List<SourceOffset>> FindEpochEndsAsync(
        this SourceClient source,
        List<(SourcePartition Partition, long Value)> queries
    ) => AskLeadersAsync(queries, async (leader, topics) =>
        {
            var request = new OffsetForLeaderEpochRequest { ReplicaId = NodeId.None.Value };
            foreach (var topic in topics)
            {
                var partitions = topic.Select(one => new OffsetForLeaderEpochRequest.OffsetForLeaderPartition
                {
                    Partition = one.Partition.Id.Partition,
                    CurrentLeaderEpoch = one.Partition.Epoch,
                    LeaderEpoch = (int)one.Value,
                });
                request.Topics.Add(new() { Topic = topic.Key, Partitions = [.. partitions] });
            }

            return from topic in (await source.CallAsync(leader, request, version: 4)).Topics
                from one in topic.Partitions
                select (new TopicPartition(topic.Topic, one.Partition), ResultOf(one.ErrorCode, one.EndOffset, one.LeaderEpoch));
        });

    private static SourceOffset ResultOf(ErrorCode error, long offset, int epoch) =>
        new(error == ErrorCode.None ? null : SourceClient.Explain(error, Permission), offset, epoch);

    private static async Task<List<SourceOffset>> AskLeadersAsync(
        List<(SourcePartition Partition, long Value)> queries,
        Func<PeerAddress, ILookup<string, (SourcePartition Partition, long Value)>, Task<IEnumerable<(TopicPartition, SourceOffset)>>> ask
    )
    {
        var answers = await queries.GroupBy(query => query.Partition.Leader).Select(TryAskAsync).InOrderAsync();
        var results = answers.SelectMany(answer => answer).ToLookup(one => one.Name, one => one.Result);
        return queries.ConvertAll(query => results[query.Partition.Name].FirstOrDefault() ?? new("the source omitted a partition"));

        async Task<IEnumerable<(TopicPartition Name, SourceOffset Result)>> TryAskAsync(
            IGrouping<PeerAddress, (SourcePartition Partition, long Value)> led
        )
        {
            try
            {
                return await ask(led.Key, led.ToLookup(query => query.Partition.Topic, StringComparer.Ordinal));
            }
            catch (Exception e) when (e.IsTransient())
            {
                return led.Select(query => (query.Partition.Name, new SourceOffset(e.Message.TrimEnd('.'))));
            }
        }
    }
}

/// <summary>A partition of the source, with its current leader and leader epoch.</summary>
internal sealed record SourcePartition(string Topic, TopicIdPartition Id, PeerAddress Leader, int Epoch)
{
    public TopicPartition Name => new(Topic, Id.Partition);
}

/// <summary>An offset with its leader epoch, or the clause that says why the lookup failed.</summary>
internal sealed record SourceOffset(string? Problem, long Offset = -1, int Epoch = -1);
