using System.Runtime.InteropServices;
using LogCluster.Broker.Coordination;
using LogCluster.Broker.Partitions;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Replication.InSync;

namespace LogCluster.Broker.Groups;

/// <summary>
/// The log start offsets and high watermarks of any partitions: from this node where it leads, otherwise from their leaders, with two
/// requests to each. Thread-safe.
/// </summary>
internal sealed class EndOffsets(PartitionTable partitions, LeaderRouter router)
{
    private const short ListOffsetsVersion = 9;

    /// <summary>A report is read by a dashboard, which does not wait long.</summary>
    public static readonly TimeSpan Timeout = TimeSpan.FromSeconds(1);

    /// <summary>Partitions without a leader that responds are missing from the result.</summary>
    public async Task<IReadOnlyDictionary<TopicPartition, ReadableOffsets>> FindAsync(IEnumerable<TopicPartition> asked)
    {
        var found = await router.CallAsync(asked.Distinct(), led => Task.FromResult(FindHere(led)), AskAsync);
        return found.DistinctBy(one => one.Id).ToDictionary();
    }

    private List<(TopicPartition Id, ReadableOffsets Offsets)> FindHere(List<TopicPartition> asked) =>
        [
            .. asked
                .Select(id => partitions.Find(id.Topic, id.Partition))
                .OfType<Partition>()
                .Where(partition => partition.IsLeader)
                .Select(led => (led.TopicPartition, new ReadableOffsets(led.Log.LogStartOffset, led.HighWatermark.Current))),
        ];

    private async Task<List<(TopicPartition Id, ReadableOffsets Offsets)>> AskAsync(NodeId leader, List<TopicPartition> asked)
    {
        var both = await Task.WhenAll(AskAsync(leader, asked, OffsetQuery.Earliest), AskAsync(leader, asked, OffsetQuery.Latest));
        return both[0]
            .Join(both[1], start => start.Id, end => end.Id, (start, end) => (start.Id, new ReadableOffsets(start.Offset, end.Offset)))
            .ToList();
    }

    private async Task<IEnumerable<(TopicPartition Id, long Offset)>> AskAsync(NodeId leader, List<TopicPartition> asked, long query)
    {
        var request = new ListOffsetsRequest
        {
            ReplicaId = NodeId.None.Value,
            Topics =
            [
                .. asked
                    .GroupBy(id => id.Topic, StringComparer.Ordinal)
                    .Select(topic => new ListOffsetsRequest.ListOffsetsTopic
                    {
                        Name = topic.Key,
                        Partitions =
                        [
                            .. topic.Select(id => new ListOffsetsRequest.ListOffsetsPartition
                            {
                                PartitionIndex = id.Partition,
                                CurrentLeaderEpoch = LeaderEpoch.None.Value,
                                Timestamp = query,
                            }),
                        ],
                    }),
            ],
        };
        using var response = await router.SendAsync(leader, request, ListOffsetsVersion);
        return
        [
            .. response.Body.Topics.SelectMany(topic =>
                topic
                    .Partitions.Where(partition => partition.ErrorCode == ErrorCode.None)
                    .Select(partition => (new TopicPartition(topic.Name, partition.PartitionIndex), partition.Offset))
            ),
        ];
    }
}

/// <summary>What consumers can read of a partition: from its log start offset to below its high watermark.</summary>
[StructLayout(LayoutKind.Auto)]
internal readonly record struct ReadableOffsets(long Start, long End);
