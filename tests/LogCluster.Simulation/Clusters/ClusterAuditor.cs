using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Simulation.Checks;

namespace LogCluster.Simulation.Clusters;

/// <summary>
/// Reads all partitions after the repair: from each leader, to check the records against everything that clients know, and from each other
/// replica, which must have the same bytes.
/// </summary>
internal sealed class ClusterAuditor(ClusterWorkload workload, string name) : ClusterClient(workload, name)
{
    private const short FetchVersion = 17;
    private const int AttemptsMax = 300;
    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(6);

    protected override async Task RunAsync()
    {
        foreach (var partition in History.Topics.Where(topic => topic.IsLive).SelectMany(topic => topic.Partitions))
        {
            var placement = Cluster.Truth.Find(partition.Topic.Id, partition.Index)
                ?? throw History.Fail($"{partition} is not in the metadata");
            var order = new ProducerOrder(History, partition);
            var read = await ReadAllAsync(partition, placement.Leader.Value, long.MaxValue, order);
            if (read.End < partition.CertainEnd)
                throw History.Fail($"{partition}: reading ended at {read.End}, but the log must reach {partition.CertainEnd}");
            foreach (var replica in placement.Replicas.Where(replica => replica != placement.Leader))
            {
                var other = await ReadAllAsync(partition, replica.Value, read.End, null);
                if (other.Hash != read.Hash)
                    throw History.Fail(
                        $"{partition}: replicas {placement.Leader} and {replica} differ below the high watermark {read.End}"
                    );
            }
        }

        Shared.SingleCopies.Check();
    }

    /// <summary>Reads up to the high watermark, or to a given end, which the replica must commit in time.</summary>
    private async Task<(long End, ulong Hash)> ReadAllAsync(PartitionHistory partition, int node, long until, ProducerOrder? order)
    {
        var (offset, hash, attempts) = (0L, 14695981039346656037UL, 0);
        while (offset < until)
        {
            var sent = partition.CurrentState();
            var data = await FetchAsync(partition, node, offset);
            if (data.ErrorCode == ErrorCode.None)
            {
                var next = FetchedRecords.Check(History, partition, data.Bytes, offset, data.HighWatermark, sent, order);
                foreach (var b in data.Bytes.AsSpan(0, WholeBytes(data.Bytes, until)))
                    hash = unchecked((hash ^ b) * 1099511628211);
                if (next == offset && until == long.MaxValue && data.HighWatermark == offset)
                    return (offset, hash);
                attempts = next > offset ? 0 : attempts;
                offset = next;
            }

            if (++attempts > AttemptsMax)
                throw History.Fail(
                    $"{partition}: node {node} has no records at {offset} of {until}: {data.ErrorCode}, high watermark {data.HighWatermark}"
                );
            if (attempts > 1)
                await Delay(100);
        }

        return (offset, hash);
    }

    /// <summary>The producers have stopped, so replicas have the same batch boundaries as the leader.</summary>
    private static int WholeBytes(ReadOnlySpan<byte> bytes, long until)
    {
        var batches = new RecordBatchEnumerator(bytes);
        var whole = 0;
        while (batches.MoveNext() && batches.Current.Header.NextOffset <= until)
            whole += batches.Current.SizeBytes;
        return whole;
    }

    private async Task<FetchedData> FetchAsync(PartitionHistory partition, int node, long offset)
    {
        var request = new FetchRequest
        {
            // Records in the bucket come only to a fetch that waits for their download.
            MaxWaitMs = partition.Topic.Plan.IsTiered ? 200 : 0,
            MinBytes = partition.Topic.Plan.IsTiered ? 1 : 0,
            MaxBytes = 1 << 20,
            SessionEpoch = -1,
            Topics =
            [
                new()
                {
                    TopicId = partition.Topic.Id,
                    Partitions =
                    [
                        new()
                        {
                            Partition = partition.Index,
                            CurrentLeaderEpoch = -1,
                            FetchOffset = offset,
                            PartitionMaxBytes = 100_000,
                        },
                    ],
                },
            ],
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
