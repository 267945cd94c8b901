using LogCluster.Interop.Drivers;
using LogCluster.Interop.Matrix;

namespace LogCluster.Interop.Tiering;

/// <summary>A node with a bucket of S3, under stock clients. Its segments are larger than one part of an upload.</summary>
public sealed class BucketTests
{
    private const string Topic = "old";

    /// <summary>The records, the indexes and the manifest.</summary>
    private const int ObjectsOfSegment = 3;

    private static readonly string[] Quick =
    [
        "remote.log.manager.task.interval.ms=200",
        "rlmm.config.remote.log.metadata.topic.num.partitions=1",
    ];

    private static readonly InteropClient Writer = InteropClient.All["confluent"];

    [MinioFact]
    public async Task Each_client_reads_what_is_only_in_the_bucket_until_the_topic_is_deleted()
    {
        await using var minio = await MinioProcess.StartAsync();
        await using var node = await StartAsync(MinioProcess.WithCredentials, minio.Setting);
        await AssertColdReadsAsync(node);

        using var admin = StockClient.Admin(node.Bootstrap);
        await admin.DeleteTopicsAsync([Topic]);
        await Wait.ForAsync(minio.ListAsync, keys => keys is [var only] && IsMarker(only));
    }

    [AzuriteFact]
    public async Task Each_client_reads_what_is_only_in_Azure()
    {
        using var azurite = await AzuriteProcess.StartAsync();
        await using var node = await StartAsync(azurite.WithCredentials, $"logcluster.remote.log.storage.url={AzuriteProcess.Address}");
        await AssertColdReadsAsync(node);
    }

    [MinioFact]
    public async Task An_upload_that_a_kill_interrupts_is_aborted_and_repeated()
    {
        await using var minio = await MinioProcess.StartAsync();
        await using var slow = await StartAsync(
            MinioProcess.WithCredentials,
            minio.Setting,
            "remote.log.manager.copy.max.bytes.per.second=1000"
        );
        var written = await WriteAsync(slow, RealText.OfThisMachine);
        await Wait.ForAsync(minio.ListUnfinishedAsync, keys => keys is [_]);
        await slow.KillAsync();

        var node = slow.With([minio.Setting, .. Quick]);
        await node.StartAgainAsync();
        try
        {
            await UntilOffTheDiskAsync(node);
            await Wait.ForAsync(minio.ListUnfinishedAsync, keys => keys is []);
            Assert.Equal(0, (await minio.ListAsync()).Count(key => !IsMarker(key)) % ObjectsOfSegment);
            await Writer.ReadAsync(node.Bootstrap, Topic, written.Check());
        }
        finally
        {
            await node.KillAsync();
        }
    }

    [MinioFact]
    public async Task A_bucket_that_forbids_the_copy_costs_no_record_and_shows_no_secret()
    {
        const string Wrong = "not-the-secret";
        await using var minio = await MinioProcess.StartAsync();
        await using var node = await StartAsync([.. MinioProcess.WithCredentials, $"AWS_SECRET_ACCESS_KEY={Wrong}"], minio.Setting);
        var written = await WriteAsync(node, RealText.Short);

        await Wait.UntilAsync(() =>
            node.Lines.Any(line => line.Contains("responded with SignatureDoesNotMatch (403)", StringComparison.Ordinal))
        );
        await Writer.ReadAsync(node.Bootstrap, Topic, written.Check());
        Assert.DoesNotContain(node.Lines, line =>
            line.Contains(Wrong, StringComparison.Ordinal) || line.Contains(MinioProcess.KeyId, StringComparison.Ordinal)
        );
    }

    [KafkaToolsFact]
    public async Task Kafka_reads_our_list_of_segments()
    {
        const string Formatter =
            "org.apache.kafka.server.log.remote.metadata.storage.serialization.RemoteLogMetadataSerde$RemoteLogMetadataFormatter";
        var bucket = Directory.CreateTempSubdirectory("logcluster-bucket-");
        await using var node = await StartAsync([], $"logcluster.remote.log.storage.url={bucket.FullName}");
        var written = await WriteAsync(node, RealText.Short);
        await UntilOffTheDiskAsync(node);
        using var admin = StockClient.Admin(node.Bootstrap);
        await admin.DeleteTopicsAsync([Topic]);
        var count = 0L;
        await Wait.UntilAsync(() =>
        {
            // Four records for each segment, and one for the deletion of the topic.
            count = StockClient.EndOffset(node.Bootstrap, "__remote_log_metadata");
            return count % 4 == 1 && bucket.GetFiles("*", SearchOption.AllDirectories) is [var only] && IsMarker(only.Name);
        });
        bucket.Delete(recursive: true);

        string[] options = ["--topic", "__remote_log_metadata", "--partition", "0", "--offset", "0", "--max-messages", $"{count}"];
        var printed = await KafkaTools
            .Run("console-consumer", ["--bootstrap-server", node.Bootstrap, "--formatter", Formatter, .. options])
            .OutputAsync();
        string[] expected =
        [
            $":{Topic}-0",
            "startOffset=0,",
            $"endOffset={written.Text.Lines - 1},",
            "segmentLeaderEpochs={0=0}",
            "COPY_SEGMENT_STARTED",
            "COPY_SEGMENT_FINISHED",
            "DELETE_PARTITION_MARKED",
            "DELETE_SEGMENT_STARTED",
            "DELETE_SEGMENT_FINISHED",
        ];
        Assert.All(expected, part => Assert.Contains(part, printed, StringComparison.Ordinal));
    }

    private static async Task AssertColdReadsAsync(BrokerProcess node)
    {
        var written = await WriteAsync(node, RealText.OfThisMachine);
        await UntilOffTheDiskAsync(node);
        await node.RestartAsync(killed: true);

        foreach (var client in InteropClient.All.Values.Where(client => client.Name != ClientMatrix.Java || KafkaTools.Missing is null))
            await client.ReadAsync(node.Bootstrap, Topic, written.Check());
        var found = await new Tool("kcat", "-b", node.Bootstrap, "-Q", "-t", $"{Topic}:0:{WrittenTopic.TimestampMs(5_000)}").OutputAsync();
        Assert.EndsWith("offset 5000", found.Trim(), StringComparison.Ordinal);
    }

    private static bool IsMarker(string key) => key.Contains("logcluster-store-", StringComparison.Ordinal);

    private static async Task<BrokerProcess> StartAsync(string[] through, params string[] settings)
    {
        var node = BrokerProcess.CreateThrough(through, [.. settings, .. Quick]);
        await node.StartAgainAsync();
        return node;
    }

    /// <summary>The topic is tiered when it has all records, so they are in one segment.</summary>
    private static async Task<WrittenTopic> WriteAsync(BrokerProcess node, RealText text)
    {
        await StockClient.CreateAsync(node.Bootstrap, Topic);
        await Writer.WriteAsync(node.Bootstrap, Topic, "none", text);
        string[] settings = ["--set", "remote.storage.enable=true", "--set", "local.retention.ms=1000"];
        await new Tool(Executables.Logctl, ["-b", node.Bootstrap, "config", "alter", $"topic/{Topic}", .. settings]).RunAsync();
        return new WrittenTopic(Topic, text, Writer);
    }

    private static Task UntilOffTheDiskAsync(BrokerProcess node) =>
        Wait.UntilAsync(
            () => new DirectoryInfo($"{node.DataDirectory}/{Topic}-0").GetFiles("*.log") is [{ Length: 0 }],
            () => string.Join('\n', node.Lines)
        );
}
