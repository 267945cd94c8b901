using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Node.Settings;
using LogCluster.Protocol;
using LogCluster.Simulation.Buckets;
using LogCluster.Storage.Objects;
using static LogCluster.Broker.Tests.Support.Requests;
using static LogCluster.Broker.Tests.Tiering.TieredCluster;

namespace LogCluster.Broker.Tests.Tiering;

public sealed class TieringSettingsTests
{
    private static readonly ConfigResource Topic = ConfigResource.Topic(Name);

    [Theory]
    [InlineData("s3://old/a/b/?endpoint=http://minio:9000&region=eu", "s3://old/a/b http://minio:9000/ eu")]
    [InlineData("s3://old", "s3://old  ")]
    [InlineData("file:///mnt/old", "/mnt/old  ")]
    [InlineData("old", "/base/old  ")]
    public void One_address_names_the_bucket(string url, string expected)
    {
        var bucket = BucketSettings.From(NodeConfig.Of(("logcluster.remote.log.storage.url", url)), "/base")!;
        Assert.Equal(expected, $"{bucket} {(bucket.Cloud as S3Address)?.Endpoint} {(bucket.Cloud as S3Address)?.Region}");
    }

    [Theory]
    [InlineData("gs://old")]
    [InlineData("s3://id:secret@old")]
    [InlineData("s3://id:/secret@old")]
    [InlineData("s3://id:1?secret@old")]
    [InlineData("s3://old?password=secret")]
    [InlineData("s3://old?secret")]
    [InlineData("s3://old?endpoint=https://id:secret@store")]
    public void A_wrong_address_is_refused_without_its_secret(string url)
    {
        var config = NodeConfig.Of(("logcluster.remote.log.storage.url", url));
        Assert.DoesNotContain(
            "secret",
            Assert.Throws<BrokerConfigurationException>(() => BucketSettings.From(config, "/")).Message,
            StringComparison.Ordinal
        );
    }

    [Fact]
    public void The_credentials_file_of_the_plugin_is_rejected()
    {
        var config = NodeConfig.Of((BucketSettings.UrlKey, "s3://old"), ("rsm.config.storage.aws.credentials.file", "/keys"));
        Assert.Throws<BrokerConfigurationException>(() => BucketSettings.From(config, "/"));
    }

    [Theory]
    [InlineData("rsm.config.key.prefix", "kafka/", "s3://old/kafka")]
    [InlineData("rsm.config.encryption.enabled", "true", null)]
    [InlineData("remote.log.storage.manager.class.name", "com.example.Other", null)]
    [InlineData("remote.log.storage.system.enable", "false", null)]
    public void The_keys_of_the_plug_in_name_the_bucket_if_we_can_read_it(string key, string value, string? expected)
    {
        var config = NodeConfig.Of(
            ("remote.log.storage.system.enable", "true"),
            ("remote.log.storage.manager.class.name", "io.aiven.kafka.tieredstorage.RemoteStorageManager"),
            ("rsm.config.storage.backend.class", "io.aiven.kafka.tieredstorage.storage.s3.S3Storage"),
            ("rsm.config.storage.s3.bucket.name", "old"),
            (key, value)
        );
        Assert.Equal(expected, BucketSettings.From(config, "/")?.ToString());
    }

    [Theory]
    [InlineData("cleanup.policy", "compact")]
    [InlineData("local.retention.ms", "-1")]
    [InlineData("remote.copy.lag.bytes", "2")]
    [InlineData("remote.log.copy.disable", "true")]
    [InlineData("remote.storage.enable", "false")]
    public void A_setting_that_contradicts_tiering_is_refused(string key, string value)
    {
        using var cluster = Create(1);
        cluster.Run(async () =>
        {
            await cluster.CreateTieredAsync();
            Assert.Equal(ErrorCode.InvalidConfig, await cluster.AlterAsync(Topic, (key, value)));
        });
    }

    /// <summary>The topics' keys are local.retention.ms, local.retention.bytes, remote.copy.lag.ms and remote.copy.lag.bytes.</summary>
    [Theory]
    [InlineData("log.local.retention.ms", "-2", 9, 0)]
    [InlineData("log.local.retention.ms", "5000", 10, 40)]
    [InlineData("log.local.retention.bytes", "5000", 9, 28)]
    [InlineData("log.remote.copy.lag.ms", "60000", 0, 0)]
    [InlineData("log.remote.copy.lag.bytes", "5000", 7, 0)]
    [InlineData("remote.log.manager.copy.max.bytes.per.second", "50", 0, 0)]
    public void The_settings_say_what_is_copied_and_what_stays_on_disk(string key, string value, int segmentCount, long localStart)
    {
        using var cluster = Create(1, ("log.remote.copy.lag.ms", key == "log.remote.copy.lag.bytes" ? "-1" : "0"), (key, value));
        cluster.Run(async () =>
        {
            await cluster.CreateTieredAsync(("local.retention.bytes", null));
            await cluster.FillAsync(0, 40);
            await cluster.Delay(TimeSpan.FromSeconds(15));
            Assert.Equal((segmentCount, localStart), (cluster.SegmentCount(), cluster.LogOf(1).LocalStartOffset));
            Assert.Equal(ValuesOf(0, 40), await cluster.ReadAsync());
        });
    }

    [Fact]
    public void Copying_can_stop_and_tiering_can_end()
    {
        using var cluster = Create(1);
        cluster.Run(async () =>
        {
            await cluster.CreateTieredAsync();
            await cluster.FillAsync(0, 20);
            await cluster.UntilAsync(() => cluster.LogOf(1).LocalStartOffset == 16);
            Assert.Equal(
                ErrorCode.None,
                await cluster.AlterAsync(Topic, ("remote.log.copy.disable", "true"), ("local.retention.bytes", "-2"))
            );
            await cluster.FillAsync(20, 40);
            await cluster.Delay(TimeSpan.FromSeconds(5));
            Assert.Equal(4, cluster.SegmentCount());
            Assert.Equal(ValuesOf(0, 40), await cluster.ReadAsync());
            Assert.Equal(
                ErrorCode.None,
                await cluster.AlterAsync(Topic, ("remote.storage.enable", "false"), ("remote.log.delete.on.disable", "true"))
            );
            await cluster.UntilAsync(() => cluster.SegmentCount() == 0);
            Assert.Equal(16, cluster.LogOf(1).LogStartOffset);
        });
    }

    [Fact]
    public void A_rolling_restart_moves_a_cluster_to_a_copy_of_its_store()
    {
        using var cluster = Create(3);
        cluster.FillAndOffload(1, 2, 3);
        cluster.Run(() => cluster.AlterAsync(Topic, ("remote.log.copy.disable", "true"), ("local.retention.bytes", "-2")));
        var old = cluster.Bucket.Objects.ToList();
        old.ForEach(entry => cluster.Bucket.Objects.Add($"new/{entry.Key}", entry.Value));
        cluster.Overrides = _ => [("logcluster.remote.log.storage.url", "s3://bucket/new/prefix")];
        foreach (var node in Enumerable.Range(1, 3))
        {
            cluster.Stop(node);
            cluster.Start(node);
            cluster.Run(() => cluster.UntilInSyncAsync(node, Name, 3));
            cluster.Run(() => cluster.FillAsync(32 + (8 * node), 40 + (8 * node)));
        }

        old.ForEach(entry => cluster.Bucket.Objects.Remove(entry.Key));
        cluster.Run(async () =>
        {
            await cluster.AlterAsync(Topic, ("remote.log.copy.disable", "false"), ("local.retention.bytes", "1"));
            await cluster.UntilAsync(() => cluster.LogOf(cluster.Leader()).SegmentCount == 1);
            Assert.Equal(ValuesOf(0, 64), await cluster.ReadAsync());
        });
    }

    [Fact]
    public void A_new_default_of_compaction_spares_a_tiered_topic()
    {
        using var cluster = Create(1);
        cluster.Run(async () =>
        {
            await cluster.CreateTieredAsync();
            await cluster.FillAsync(0, 20);
            await cluster.UntilAsync(() => cluster.LogOf(1).LocalStartOffset == 16);
            Assert.Equal(ErrorCode.None, await cluster.AlterAsync(ConfigResource.AllBrokers, ("log.cleanup.policy", "compact")));
            await cluster.Delay(TimeSpan.FromSeconds(5));
            Assert.Equal(ValuesOf(0, 20), await cluster.ReadAsync());
        });
    }

    [Fact]
    public void A_restored_copy_writes_under_its_own_prefix_and_deletes_nothing_that_it_inherited()
    {
        using var cluster = Create(1);
        cluster.Run(1, async connection =>
        {
            await cluster.CreateTieredAsync();
            await cluster.FillAsync(0, 20);
            await cluster.UntilAsync(() => cluster.LogOf(1).LocalStartOffset == 16);
            var inherited = cluster.Bucket.Objects.Keys.ToList();
            Assert.Equal(
                ErrorCode.None,
                await cluster.AlterAsync(ConfigResource.AllBrokers, ("logcluster.remote.log.storage.copy.id", "x"))
            );
            await cluster.FillAsync(20, 40);
            await cluster.UntilAsync(() => cluster.LogOf(1).LocalStartOffset == 36);
            Assert.All(cluster.Bucket.Objects.Keys.Except(inherited, StringComparer.Ordinal), key =>
                Assert.StartsWith("prefix/copy-x/t-", key, StringComparison.Ordinal)
            );
            Assert.Equal(ValuesOf(0, 40), await cluster.ReadAsync());
            await connection.DeleteTopicAsync(Name);
            await cluster.Delay(TimeSpan.FromSeconds(10));
            Assert.Equal(inherited, cluster.Bucket.Objects.Keys);
        });
    }

    [Theory]
    [InlineData("true", 36)]
    [InlineData("false", 0)]
    public void An_empty_replica_skips_what_the_bucket_has_unless_it_is_told_not_to(string skips, long localStart)
    {
        using var cluster = Create(3, ("follower.fetch.last.tiered.offset.enable", skips));
        cluster.Run(() => cluster.CreateTieredAsync(("local.retention.bytes", null)));
        var (leader, away) = (cluster.Leader(), (cluster.Leader() % 3) + 1);
        cluster.Stop(away);
        cluster.Run(async () =>
        {
            await cluster.FillAsync(0, 40);
            await cluster.UntilAsync(() => cluster.LogOf(leader).Tier.CopiedEndOffset == 36);
        });
        cluster.Start(away);
        cluster.Run(() => cluster.UntilInSyncAsync(leader, Name, 3));
        Assert.Equal((0, localStart), (cluster.LogOf(away).LogStartOffset, cluster.LogOf(away).LocalStartOffset));
    }

    /// <summary>
    /// The rows of the default show the difference. remote.log.manager.task.interval.ms is what makes all these tests quick.
    /// </summary>
    [Theory]
    [InlineData("remote.fetch.max.wait.ms", "500", true)]
    [InlineData("remote.fetch.max.wait.ms", "1", false)]
    [InlineData("remote.log.manager.fetch.max.bytes.per.second", "100", false)]
    public void A_fetch_waits_for_its_download(string key, string value, bool hasRecords)
    {
        using var cluster = Create(1, (key, value));
        cluster.Run(1, async connection =>
        {
            await cluster.CreateTieredAsync();
            await cluster.FillAsync(0, 20);
            await cluster.UntilAsync(() => cluster.LogOf(1).LocalStartOffset == 16);
            Assert.Equal(hasRecords, (await connection.FetchAsync(0)).Records.Length > 0);
            Assert.Equal(ValuesOf(0, 20), await cluster.ReadAsync());
        });
    }

    [Fact]
    public void The_calls_of_the_bucket_are_limited_in_number_and_in_time()
    {
        using var cluster = Create(
            1,
            ("remote.log.manager.copier.thread.pool.size", "2"),
            ("remote.log.reader.threads", "3"),
            ("remote.list.offsets.request.timeout.ms", "2000")
        );
        cluster.Run(1, async connection =>
        {
            await cluster.CreateTieredAsync();
            var partitions = Enumerable.Range(0, 8).ToList();
            await connection.CallAsync(
                new CreatePartitionsRequest
                {
                    Topics =
                    [
                        new()
                        {
                            Name = Name,
                            Count = 8,
                            Assignments = null,
                        },
                    ],
                },
                version: 3
            );
            await cluster.Delay(TimeSpan.FromSeconds(1));
            foreach (var index in Enumerable.Repeat(partitions, 5).SelectMany(all => all))
                await connection.ProduceAsync(Name, Batches.Of(ValueOf(0)), partition: index);
            await cluster.Delay(TimeSpan.FromSeconds(5));
            Assert.Equal((8, 2), (cluster.SegmentCount(), cluster.Bucket.RunningCountMax));

            cluster.Bucket.Faults = (_, _) => BucketFault.IsSlow;
            var fetch = new FetchRequest
            {
                MinBytes = 1,
                Topics = [Requests.Topic(12, Name, Uuid.Zero, [.. partitions.Select(index => (index, 0L))])],
            };
            await connection.CallAsync(fetch, version: 12);
            Assert.Equal(ErrorCode.RequestTimedOut, (await cluster.ListAsync(Batches.FirstTimestampMs)).Error);
            Assert.Equal(3, cluster.Bucket.RunningCountMax);
        });
    }
}
