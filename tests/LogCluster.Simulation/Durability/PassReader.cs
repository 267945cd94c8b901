using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Simulation.Checks;
using LogCluster.Simulation.Clusters;

namespace LogCluster.Simulation.Durability;

/// <summary>
/// Reads one replica after the other from its start while the work continues. After the work, every replica must have everything that was
/// acknowledged.
/// </summary>
internal sealed class PassReader(ClusterWorkload workload, KeyLedger ledger, DurabilityPlan plan, string name)
    : ClusterClient(workload, name)
{
    private const short FetchVersion = 17;
    private const int PauseMsMax = 3_000;
    private const int FetchBytesMax = 20_000;
    private const int AttemptsMax = 60;
    private const int RetryMs = 500;
    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(6);

    protected override async Task RunAsync()
    {
        var partitions = History.Topics.SelectMany(topic => topic.Partitions).ToList();
        if (Workload.IsEnding)
        {
            foreach (var partition in partitions)
                await AuditAsync(partition);
        }

        while (!Workload.IsEnding)
        {
            await Delay(Random.Next(PauseMsMax));
            await ReadAsync(partitions[Random.Next(partitions.Count)], AnyNode());
        }
    }

    private async Task AuditAsync(PartitionHistory partition)
    {
        foreach (var node in Cluster.Ids)
        {
            for (
                var attempt = 1;
                await ReadAsync(partition, node) is var (end, error) && end != ledger.EndOf(partition) && !ledger.ExcusesLoss;
                attempt++
            )
            {
                if (attempt == AttemptsMax)
                    throw History.Fail(
                        $"{partition}: reading node {node} ends at {end} with {error}, "
                            + $"but records up to {ledger.EndOf(partition)} were acknowledged"
                    );
                await Delay(RetryMs);
            }
        }
    }

    /// <summary>Reads up to the high watermark, or to the first error.</summary>
    private async Task<(long End, ErrorCode Error)> ReadAsync(PartitionHistory partition, int node)
    {
        var pass = new LogPass(History, ledger, plan, partition, NowMs);
        while (true)
        {
            var data = await FetchAsync(partition, node, pass.NextOffset);
            History.Trace($"{Name}: {data.Bytes.Length} bytes from {pass.NextOffset} of {partition} on node {node}: {data.ErrorCode}");
            pass.OnFetched(data.Bytes, NowMs);
            if (data.Bytes.Length == 0 || pass.NextOffset >= data.HighWatermark)
                return (pass.NextOffset, data.ErrorCode);
        }
    }

    private async Task<FetchedData> FetchAsync(PartitionHistory partition, int node, long offset)
    {
        var wanted = new FetchRequest.FetchPartition
        {
            Partition = partition.Index,
            CurrentLeaderEpoch = -1,
            FetchOffset = offset,
            PartitionMaxBytes = Random.Next(1, FetchBytesMax),
        };
        var request = new FetchRequest
        {
            MaxBytes = FetchBytesMax,
            SessionEpoch = -1,
            Topics = [new() { TopicId = partition.Topic.Id, Partitions = [wanted] }],
        };
        try
        {
            using var response = await CallAsync(node, request, FetchVersion, RequestTimeout);
            return FetchedData.Of(response.Body);
        }
        catch (IOException)
        {
            return new FetchedData(ErrorCode.NetworkException, -1, []);
        }
    }
}
