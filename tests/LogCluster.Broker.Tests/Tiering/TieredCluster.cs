using System.Text;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Simulation.Buckets;
using LogCluster.Simulation.Clusters;
using LogCluster.Storage;
using LogCluster.Tiering;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.Tiering;

/// <summary>What tests do with the tiered topic <see cref="Name"/>. It has one partition, and four of its records fill a segment.</summary>
internal static class TieredCluster
{
    public const string Name = "t";

    public static readonly (string Key, string Value)[] Settings =
    [
        ("logcluster.remote.log.storage.url", "s3://bucket/prefix"),
        ("remote.log.manager.task.interval.ms", "1000"),
        ("rlmm.config.remote.log.metadata.topic.num.partitions", "2"),
        ("transaction.state.log.num.partitions", "1"),
        ("log.initial.task.delay.ms", "0"),
    ];

    public static TestCluster Create(int count, params (string Key, string Value)[] config) =>
        TestCluster.Combined(count, [.. Settings, .. ReplicasFor(count), .. config]);

    public static (string Key, string Value)[] ReplicasFor(int count) =>
        [
            ("offsets.topic.replication.factor", $"{count}"),
            ("transaction.state.log.replication.factor", $"{count}"),
            ("transaction.state.log.min.isr", "1"),
            ("default.replication.factor", $"{count}"),
        ];

    public static async Task CreateTieredAsync(this TestCluster cluster, params (string Key, string? Value)[] configs)
    {
        (string Key, string? Value)[] usual =
        [
            ("remote.storage.enable", "true"),
            ("internal.segment.bytes", "2000"),
            ("local.retention.bytes", "1"),
        ];
        var request = CreateTopic(
            Name,
            1,
            [.. configs.UnionBy(usual, config => config.Key, StringComparer.Ordinal).Where(config => config.Value is not null)]
        );
        request.Topics[0].ReplicationFactor = -1;
        using var connection = await cluster.ConnectAsync(1);
        Assert.Equal(ErrorCode.None, (await connection.CallAsync(request, CreateTopicsVersion)).Topics[0].ErrorCode);
        await cluster.Delay(TimeSpan.FromSeconds(1));
    }

    public static async Task<ErrorCode> AlterAsync(
        this TestCluster cluster,
        ConfigResource resource,
        params (string Key, string Value)[] configs
    )
    {
        var changed = new IncrementalAlterConfigsRequest.AlterConfigsResource
        {
            ResourceType = resource.Type,
            ResourceName = resource.Name,
        };
        foreach (var (key, value) in configs)
            changed.Configs.Add(new() { Name = key, Value = value });
        using var connection = await cluster.ConnectAsync(cluster.Leader());
        return (await connection.CallAsync(new IncrementalAlterConfigsRequest { Resources = [changed] }, version: 1))
            .Responses[0]
            .ErrorCode;
    }

    public static int Leader(this TestCluster cluster) => cluster.Image.FindTopic(Name)!.Partitions[0].Leader.Value;

    public static PartitionLog LogOf(this TestCluster cluster, int node) => cluster.Node(node).Replicas!.Partitions.Find(Name, 0)!.Log;

    public static int SegmentCount(this TestCluster cluster) =>
        cluster.Bucket.Objects.Keys.Count(key => key.EndsWith(".log", StringComparison.Ordinal));

    /// <summary>The value of the record with this number. Its timestamp is as many milliseconds after the start of the world.</summary>
    public static string ValueOf(long number) => $"{number}".PadRight(400, '.');

    public static string[] ValuesOf(int from, int end) => [.. Enumerable.Range(from, end - from).Select(number => ValueOf(number))];

    public static async Task FillAsync(this TestCluster cluster, int from, int end)
    {
        using var connection = await cluster.ConnectAsync(cluster.Leader());
        for (var number = from; number < end; number++)
            Assert.Equal(
                ErrorCode.None,
                (await connection.ProduceAsync(Name, Batches.At(Batches.FirstTimestampMs + number, ValueOf(number)))).ErrorCode
            );
    }

    /// <summary>Creates the topic with 40 records, and waits until these nodes store only its last segment locally.</summary>
    public static void FillAndOffload(this TestCluster cluster, params int[] nodes) =>
        cluster.Run(async () =>
        {
            await cluster.CreateTieredAsync();
            await cluster.FillAsync(0, 40);
            await cluster.UntilAsync(() => nodes.All(node => cluster.LogOf(node).LocalStartOffset == 36));
        });

    public static string StoreProblemOf(this TestCluster cluster, int node) =>
        TieringModule.DescribeProblem(cluster.Node(node).Replicas!.Environment, cluster.Node(node).Replicas!.Parts) ?? "";

    /// <summary>Removes the objects of the oldest segments, as a lifecycle rule does.</summary>
    public static void Expire(this SimulatedBucket bucket, int segmentCount)
    {
        foreach (var key in bucket.Objects.Keys.Take(3 * segmentCount).ToList())
            bucket.Objects.Remove(key);
    }

    public static async Task UntilAsync(this TestCluster cluster, Func<bool> condition, int seconds = 20)
    {
        for (var waited = 0; !condition(); waited++)
        {
            Assert.True(
                waited < seconds * 10,
                string.Join('\n', cluster.Failures.Concat(cluster.Log.TakeLast(12).Select(line => $"{line}")))
            );
            await cluster.Delay(TimeSpan.FromMilliseconds(100));
        }
    }

    public static async Task<FetchResponse.PartitionData> FetchAsync(this TestConnection connection, long offset)
    {
        var request = Fetch(LastFetchVersionByName, Name, Uuid.Zero, offset);
        request.IsolationLevel = 1;
        return (await connection.CallAsync(request, LastFetchVersionByName)).Only();
    }

    /// <summary>The committed values from an offset to the end. It repeats a fetch after an error that a client would retry.</summary>
    public static async Task<string[]> ReadAsync(this TestCluster cluster, long offset = 0)
    {
        var values = new List<string>();
        using var connection = await cluster.ConnectAsync(cluster.Leader());
        for (var idleCount = 0; ; )
        {
            var fetched = await connection.FetchAsync(offset);
            Assert.True(
                fetched.ErrorCode is ErrorCode.None or ErrorCode.KafkaStorageError && idleCount < 300,
                $"{fetched.ErrorCode} at {offset}"
            );
            if (fetched.ErrorCode == ErrorCode.None && offset >= fetched.LastStableOffset)
                return [.. values];
            (offset, idleCount) = fetched.Records.Length == 0 ? (offset, idleCount + 1) : (AddCommitted(fetched, values), 0);
            await cluster.Delay(TimeSpan.FromMilliseconds(idleCount == 0 ? 0 : 100));
        }
    }

    private static long AddCommitted(FetchResponse.PartitionData fetched, List<string> values)
    {
        var (aborts, nextOffset) = (fetched.AbortedTransactions!.ToList(), 0L);
        foreach (var batch in new RecordBatchEnumerator(fetched.Records.Memory.Span))
        {
            var header = batch.Header;
            nextOffset = header.NextOffset;
            var abort = aborts.Find(one => one.ProducerId == header.ProducerId && one.FirstOffset <= header.LastOffset);
            if (header.IsControl && abort is not null)
                aborts.Remove(abort);
            using var records = new RecordReader(batch);
            while (!header.IsControl && abort is null && records.MoveNext())
                values.Add(Encoding.UTF8.GetString(records.Current.Value.Span));
        }

        return nextOffset;
    }

    public static async Task<(ErrorCode Error, long Offset)> ListAsync(this TestCluster cluster, long timestamp, int? gateway = null)
    {
        using var connection = await (
            gateway is { } id ? cluster.ConnectAsync(id, ClusterNodes.GatewayPort) : cluster.ConnectAsync(cluster.Leader())
        );
        var request = new ListOffsetsRequest
        {
            ReplicaId = -1,
            Topics = [new() { Name = Name, Partitions = [new() { Timestamp = timestamp }] }],
        };
        var found = (await connection.CallAsync(request, version: 11)).Topics[0].Partitions[0];
        return (found.ErrorCode, found.Offset);
    }
}
