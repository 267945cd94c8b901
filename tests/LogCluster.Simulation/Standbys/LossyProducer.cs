using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Queues;

namespace LogCluster.Simulation.Standbys;

/// <summary>
/// Writes to a topic that is not flushed and allows unclean elections. It completes once the topic exists, and keeps writing.
/// </summary>
internal sealed class LossyProducer(ClusterWorkload workload) : RetryingClient(workload, "lossy-producer")
{
    public const string Topic = "lossy";

    protected override async Task RunAsync()
    {
        await CreateTopicAsync(
            Topic,
            partitionCount: 1,
            Math.Min(2, Cluster.Ids.Count),
            ("flush.messages", $"{long.MaxValue}"),
            ("min.insync.replicas", "1"),
            ("unclean.leader.election.enable", "true")
        );
        _ = ProduceAsync(PartitionsOf(Topic)[0]);
    }

    /// <summary>The producer is not idempotent, so it does not notice a loss.</summary>
    private async Task ProduceAsync(TopicIdPartition id)
    {
        for (; ; await Delay(Random.Next(400)))
        {
            using var batch = new RecordBatchBuilder();
            var records = TextRecord.Write(batch, NowMs, [new("", $"{NowMs}")]);
            var request = new ProduceRequest
            {
                Acks = 1,
                TopicData = [new() { TopicId = id.TopicId, PartitionData = [new() { Records = records }] }],
            };
            await RepeatAsync(() => LeaderOf(id), request, version: 13, _ => ErrorCode.None);
        }
    }
}
