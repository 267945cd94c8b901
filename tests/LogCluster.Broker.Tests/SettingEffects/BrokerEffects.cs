using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.SettingEffects;

/// <summary>The effects of the keys for topics, connections, directories and replicas.</summary>
internal static class BrokerEffects
{
    public static IEnumerable<KeyEffect> All =>
        [
            new("broker.rack", "east", async trial => (await SelfAsync(trial)).Rack ?? "", "east"),
            new("advertised.listeners", "PLAINTEXT://outside:1", async trial => (await SelfAsync(trial)).Host, "outside"),
            new(
                "auto.create.topics.enable",
                "false",
                async trial => (await AskForNewAsync(trial)).ErrorCode,
                ErrorCode.UnknownTopicOrPartition
            ),
            new("num.partitions", "3", async trial => (await CreateWithDefaultsAsync(trial)).NumPartitions, 3),
            new("default.replication.factor", "1", async trial => (await CreateWithDefaultsAsync(trial)).ReplicationFactor, (short)1)
            {
                Replicas = [1, 2],
            },
            new("delete.topic.enable", "false", DeleteAsync, ErrorCode.TopicDeletionDisabled),
            new("max.request.partition.size.limit", "1", DescribedPartitionsAsync, 1),
            new("fetch.max.bytes", "1024", FetchedOfTwoAsync, 1),
            new("max.incremental.fetch.session.cache.slots", "0", GetsSessionAsync, false),
            new("connections.max.idle.ms", "5000", trial => IsServedAsync(trial, idleSeconds: 30), false),
            new("connections.max.idle.ms", "-1", trial => IsServedAsync(trial, idleSeconds: 30), true, "connections.max.idle.ms=5000"),
            new("max.connections", "3", IsFourthServedAsync, false),
            new("max.connections.per.ip", "3", IsFourthServedAsync, false),
            new("max.connections.per.ip.overrides", "client:3", IsFourthServedAsync, false),
            new("cordoned.log.dirs", "/b", IsAnyCordonedAsync, true, "log.dirs=/data,/b"),
            new("metadata.log.dir", "/b", HasDirectory("/b/__cluster_metadata-0"), true),
            new("log.dirs", "/b", HasDirectory("/b/t-0"), true),
            new("logcluster.disk.reserved.bytes", "1000000000", ProduceOnSmallDiskAsync, ErrorCode.KafkaStorageError),
            new("metadata.log.segment.bytes", "8388608", RollsMetadataAsync, true),
            new("min.insync.replicas", "2", ProduceWithoutFollowerAsync, ErrorCode.NotEnoughReplicas) { Replicas = [1, 2] },
            new("unclean.leader.election.enable", "true", LeaderAfterLossAsync, 3) { Replicas = [2, 3] },
            new("auto.leader.rebalance.enable", "false", LeaderAfterReturnAsync, 3, "leader.imbalance.check.interval.seconds=5")
            {
                Replicas = [2, 3],
            },
            new("leader.imbalance.check.interval.seconds", "5", LeaderAfterReturnAsync, 2) { Replicas = [2, 3] },
        ];

    private static async Task<MetadataResponse.MetadataResponseBroker> SelfAsync(Trial trial) =>
        (await trial.CallAsync(new MetadataRequest { Topics = [] }, version: 12)).Brokers[0];

    private static async Task<MetadataResponse.MetadataResponseTopic> AskForNewAsync(Trial trial)
    {
        var request = new MetadataRequest { Topics = [new() { Name = trial.NewName() }], AllowAutoTopicCreation = true };
        await trial.CallAsync(request, version: 12);
        await trial.WaitAsync(1);
        return (await trial.CallAsync(request, version: 12)).Topics[0];
    }

    private static async Task<CreateTopicsResponse.CreatableTopicResult> CreateWithDefaultsAsync(Trial trial)
    {
        var request = CreateTopic(trial.NewName(), partitions: -1);
        request.Topics[0].ReplicationFactor = -1;
        return (await trial.CallAsync(request, CreateTopicsVersion)).Topics[0];
    }

    private static async Task<object> DeleteAsync(Trial trial) =>
        (await trial.CallAsync(new DeleteTopicsRequest { TopicNames = [(await CreateWithDefaultsAsync(trial)).Name] }, 5))
            .Responses[0]
            .ErrorCode;

    private static async Task<object> DescribedPartitionsAsync(Trial trial)
    {
        var topic = trial.NewName();
        await trial.UseAsync(connection => connection.CreateTopicAsync(topic, 2));
        return (await trial.CallAsync(new DescribeTopicPartitionsRequest { Topics = [new() { Name = topic }] }, 0))
            .Topics[0]
            .Partitions
            .Count;
    }

    private static async Task<object> FetchedOfTwoAsync(Trial trial)
    {
        var first = await trial.PutAsync(2000);
        await trial.PutAsync(2000);
        return Batches.ValuesOf((await trial.FetchAsync(first)).Records).Length;
    }

    private static async Task<object> GetsSessionAsync(Trial trial)
    {
        var request = Fetch(LastFetchVersionByName, Trial.Topic, Uuid.Zero, 0);
        request.SessionEpoch = 0;
        return (await trial.CallAsync(request, LastFetchVersionByName)).SessionId != 0;
    }

    private static Task<object> IsServedAsync(Trial trial, int idleSeconds) =>
        trial.UseAsync<object>(async connection =>
        {
            await trial.WaitAsync(idleSeconds);
            try
            {
                await connection.CallAsync(new MetadataRequest { Topics = [] }, version: 12);
                return true;
            }
            catch (IOException)
            {
                return false;
            }
        });

    private static async Task<object> IsFourthServedAsync(Trial trial)
    {
        using var first = await trial.Cluster.ConnectAsync(1);
        using var second = await trial.Cluster.ConnectAsync(1);
        using var third = await trial.Cluster.ConnectAsync(1);
        foreach (var connection in (TestConnection[])[first, second, third])
            await connection.CallAsync(new MetadataRequest { Topics = [] }, version: 12);
        return await IsServedAsync(trial, idleSeconds: 0);
    }

    private static async Task<object> IsAnyCordonedAsync(Trial trial) =>
        (await trial.CallAsync(new DescribeLogDirsRequest { Topics = [] }, version: 5)).Results.Exists(directory => directory.IsCordoned);

    private static Probe HasDirectory(string path) => trial => Task.FromResult<object>(trial.Machine.Disk.DirectoryExists(path));

    private static async Task<object> ProduceOnSmallDiskAsync(Trial trial)
    {
        trial.Machine.Disk.Faults.CapacityBytes = 500_000_000;
        await trial.WaitAsync(5);
        return (await trial.ProduceAsync(Batches.Of("a"))).ErrorCode;
    }

    private static async Task<object> RollsMetadataAsync(Trial trial)
    {
        int Segments() =>
            trial.Machine.Disk.ListFiles("/data/__cluster_metadata-0").Count(name => name.EndsWith(".log", StringComparison.Ordinal));

        var before = Segments();
        for (var i = 0; i < 300; i++)
            await trial.ChangeAsync(ConfigResource.BrokerType, "", "of.a.plugin", trial.NewName().PadRight(30_000, 'x'));
        return Segments() > before;
    }

    private static async Task<object> ProduceWithoutFollowerAsync(Trial trial)
    {
        await trial.Cluster.UntilInSyncAsync(1, Trial.Topic, 2);
        await trial.Cluster.End(2);
        await trial.WaitAsync(1);
        var error = (await trial.ProduceAsync(Batches.Of("a"))).ErrorCode;
        await trial.Cluster.Begin(2);
        return error;
    }

    /// <summary>Node 2 was alone in the ISR when it stopped, and node 3 returns.</summary>
    private static async Task<object> LeaderAfterLossAsync(Trial trial)
    {
        await trial.Cluster.UntilInSyncAsync(1, Trial.Topic, 2);
        await trial.Cluster.End(3);
        await trial.Cluster.End(2);
        await trial.Cluster.Begin(3);
        await trial.WaitAsync(15);
        var leader = (await trial.Cluster.DescribeAsync(1, Trial.Topic)).LeaderId;
        await trial.Cluster.Begin(2);
        return leader;
    }

    /// <summary>Node 2, the preferred leader, was away for a moment.</summary>
    private static async Task<object> LeaderAfterReturnAsync(Trial trial)
    {
        await trial.Cluster.UntilInSyncAsync(1, Trial.Topic, 2);
        await trial.Cluster.End(2);
        await trial.Cluster.Begin(2);
        await trial.WaitAsync(15);
        return (await trial.Cluster.DescribeAsync(1, Trial.Topic)).LeaderId;
    }
}
