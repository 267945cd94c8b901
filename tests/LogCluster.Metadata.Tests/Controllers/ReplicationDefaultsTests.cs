using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Rules;

namespace LogCluster.Metadata.Tests.Controllers;

/// <summary>The default replication factor, its growth, and the default and the stored value of min.insync.replicas.</summary>
public sealed class ReplicationDefaultsTests
{
    private const string Offsets = "__consumer_offsets";

    private ControllerFixture _cluster = null!;
    private NodeConfig _file = null!;

    private MetadataImage Image => _cluster.Image;

    private string Stored => Image.ConfigsOf(ConfigResource.AllBrokers)[MinInSync.Key];

    [Theory]
    [InlineData(1, 1, 1)]
    [InlineData(2, 2, 1)]
    [InlineData(3, 3, 2)]
    [InlineData(5, 3, 2)]
    public void The_defaults_follow_the_broker_count(int brokers, int replicas, int minimum)
    {
        Create(brokers);
        var created = CreateTopic("t");
        CreateTopic(Offsets);
        Assert.Equal((replicas, replicas, minimum), (ReplicasOf("t"), ReplicasOf(Offsets), MinimumOf("t")));
        Assert.Equal($"{minimum}", created.Configs!.Single(config => config.Name == MinInSync.Key).Value);
    }

    [Fact]
    public void Fenced_and_stopping_brokers_count_for_the_default()
    {
        Create(3);
        _cluster.CreateAssigned("led", [3, 1]);
        _cluster.Fence(2);
        _cluster.Heartbeat(3, request => request.WantShutDown = true);
        CreateTopic("t");
        Assert.Equal(3, ReplicasOf("t"));
    }

    [Fact]
    public void A_configured_replication_factor_applies_literally()
    {
        Create(2, ("default.replication.factor", "3"), ("offsets.topic.replication.factor", "1"));
        Assert.Equal(ErrorCode.InvalidReplicationFactor, CreateTopic("t").ErrorCode);
        CreateTopic(Offsets);
        Join(3);
        Assert.Equal(1, ReplicasOf(Offsets));
    }

    [Fact]
    public void Default_topics_grow_with_each_broker_and_spread_their_leaders()
    {
        Create(1);
        CreateTopic("t", partitions: 12);
        CreateTopic("chosen", factor: 1);
        CreateTopic(Offsets);
        for (var id = 2; id <= 4; id++)
        {
            Join(id);
            CatchUp();
            Assert.Equal((Math.Min(id, 3), Math.Min(id, 3), 1), (ReplicasOf("t"), ReplicasOf(Offsets), ReplicasOf("chosen")));
        }

        Assert.Equal([4, 4, 4], Image.Topics["t"].Partitions.Values.CountBy(one => one.PreferredLeader).Select(count => count.Value));
        Assert.Equal((2, "2"), (MinimumOf("t"), Stored));
    }

    [Theory]
    [InlineData(null)]
    [InlineData("2")]
    public void Replicas_that_catch_up_do_not_raise_the_minimum(string? configured)
    {
        Create(1, configured is null ? [] : [(MinInSync.Key, configured)]);
        CreateTopic("t");
        Join(2, 3);
        Assert.Equal((true, 1), (_cluster.Partition("t").IsGrowing, MinimumOf("t")));
        CatchUp();
        Assert.Equal((false, 2), (_cluster.Partition("t").IsGrowing, MinimumOf("t")));
    }

    [Fact]
    public void Growth_is_bounded_and_continues_after_a_snapshot()
    {
        Create(1);
        CreateTopic("t", partitions: 250);
        Join(2, 3);
        Assert.Equal(100, Image.Topics["t"].Partitions.Values.Count(partition => partition.IsMoving));
        Restart();
        for (var round = 0; round < 3; round++)
            CatchUp();
        Assert.Equal(3, ReplicasOf("t"));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Growth_continues_on_other_brokers_if_a_new_broker_never_returns(bool isUnregistered)
    {
        Create(1);
        CreateTopic("t", partitions: 2);
        Join(2);
        _cluster.Fence(2);
        if (isUnregistered)
            _cluster.Run(_cluster.Controller.UnregisterBroker(new() { BrokerId = 2 }));
        Pass();
        Join(3, 4);
        CatchUp();
        CatchUp();
        Assert.All(Image.Topics["t"].Partitions.Values, partition =>
            Assert.Equal([1, 3, 4], partition.InSyncReplicas.Select(replica => replica.Value).Order())
        );
        Assert.Equal(3, ReplicasOf("t"));
    }

    [Fact]
    public void A_cancelled_growth_does_not_start_again()
    {
        Create(1);
        CreateTopic("t");
        Join(2, 3);
        _cluster.Run(
            _cluster.Controller.AlterPartitionReassignments(
                new() { Topics = [new() { Name = "t", Partitions = [new() { Replicas = null }] }] }
            )
        );
        Pass();
        Assert.Equal([new NodeId(1)], _cluster.Partition("t").Replicas.ToArray());
    }

    [Fact]
    public void An_upgrade_stores_nothing_new_until_finalized_and_then_grows_only_system_topics()
    {
        CreateOld(brokers: 1, stored: "1");
        CreateTopic("t");
        CreateTopic("__transaction_state");
        _cluster.Apply(ConfigResource.Topic("__transaction_state").ToRecord(MinInSync.Key, "2"));
        Join(2);
        Assert.Equal(1, ReplicasOf("__transaction_state"));
        Assert.All(_cluster.Log.OfType<PartitionRecord>(), record => Assert.Equal(0, record.TargetReplicationFactor));
        Assert.All(_cluster.Log.OfType<ConfigRecord>(), record => Assert.Equal(0, record.MinInSyncOrigin));

        FinalizeUpgrade();
        CatchUp();
        Assert.Equal((1, 2, 1), (ReplicasOf("t"), ReplicasOf("__transaction_state"), MinimumOf("__transaction_state")));
    }

    [Theory]
    [InlineData("1", null, 2)]
    [InlineData("1", "1", 1)]
    [InlineData("1", "3", 3)]
    [InlineData("3", null, 3)]
    [InlineData("3", "2", 3)]
    public void At_finalization_a_stored_1_counts_as_automatic(string stored, string? file, int expected)
    {
        CreateOld(brokers: 3, stored, file is null ? [] : [(MinInSync.Key, file)]);
        CreateTopic("t");
        Pass();
        Assert.Equal(stored, $"{MinimumOf("t")}");
        FinalizeUpgrade();
        Assert.Equal(expected, MinimumOf("t"));
    }

    [Fact]
    public void The_stored_minimum_follows_the_file_until_an_operator_sets_it()
    {
        Create(3, (MinInSync.Key, "1"));
        CreateTopic("t");
        Restart((MinInSync.Key, "3"));
        Assert.Equal(3, MinimumOf("t"));
        Restart();
        Assert.Equal(2, MinimumOf("t"));

        var same = new IncrementalAlterConfigsRequest.AlterableConfig { Name = MinInSync.Key, Value = "2" };
        _cluster.Run(
            _cluster.Controller.AlterConfigs(
                new IncrementalAlterConfigsRequest { Resources = [new() { ResourceType = ConfigResource.BrokerType, Configs = [same] }] }
            )
        );
        Restart((MinInSync.Key, "3"));
        Assert.Equal(2, MinimumOf("t"));
    }

    [Fact]
    public void The_stored_minimum_waits_while_a_partition_has_no_leader()
    {
        Create(3);
        _cluster.CreateAssigned("t", [3]);
        _cluster.Fence(3);
        Restart((MinInSync.Key, "3"));
        Assert.Equal("2", Stored);
        Assert.False(_cluster.Heartbeat(3).IsFenced);
        Pass();
        Assert.Equal(("3", 3), (Stored, _cluster.Partition("t").Leader.Value));
    }

    [Fact]
    public void Beside_Kafka_all_topics_use_the_stored_minimum_and_nothing_grows()
    {
        Create(1);
        CreateTopic("small");
        _cluster.Start(4);
        Join(2, 3);
        Assert.Equal((1, "1"), (ReplicasOf("small"), Stored));
        _cluster.Fence(4);
        _cluster.Run(_cluster.Controller.UnregisterBroker(new() { BrokerId = 4 }));
        Pass();
        CatchUp();
        CreateTopic("pair", factor: 2);
        Assert.Equal((3, 2, 1), (ReplicasOf("small"), MinimumOf("small"), MinimumOf("pair")));

        _cluster.Start(5);
        Assert.Equal(("2", 2, 2), (Stored, MinimumOf("small"), MinimumOf("pair")));
    }

    private void Lead((string, string)[] file)
    {
        _file = NodeConfig.Of(file);
        _cluster = new ControllerFixture(new ControllerDefaults(_file, ControllerFixture.ClusterId));
    }

    private void Create(int brokers, params (string, string)[] file)
    {
        Lead(file);
        _cluster.Run(_cluster.FirstDecision);
        Join([.. Enumerable.Range(1, brokers)]);
    }

    /// <summary>Creates a cluster with the metadata of release 0.12.</summary>
    private void CreateOld(int brokers, string stored, params (string, string)[] file)
    {
        Lead(file);
        foreach (var (name, level) in FeatureLevels.Finalized)
            _cluster.Apply(
                new FeatureLevelRecord
                {
                    Name = name,
                    FeatureLevel = level,
                    OwnLevel = (short)ReleaseLevel.V012,
                }
            );
        _cluster.Apply(ConfigResource.AllBrokers.ToRecord(MinInSync.Key, stored));
        Join([.. Enumerable.Range(1, brokers)]);
    }

    private void FinalizeUpgrade()
    {
        var request = new UpdateFeaturesRequest
        {
            FeatureUpdates = [new() { Feature = SupportedFeatures.Own.Name, MaxVersionLevel = (short)ReleaseLevel.V013 }],
        };
        Assert.Equal(ErrorCode.None, _cluster.Run(_cluster.Controller.UpdateFeatures(request)).ErrorCode);
        Pass();
    }

    /// <summary>Replaces the controller with one that has another configuration file, and loads a snapshot.</summary>
    private void Restart(params (string, string)[] file)
    {
        var snapshot = MetadataImageRecords.Of(Image).ToList();
        Lead(file);
        snapshot.ForEach(_cluster.Apply);
        _cluster.Lead();
        Pass();
    }

    private void Join(params int[] brokers)
    {
        foreach (var id in brokers)
        {
            var (request, own) = (ControllerFixture.Registration(id), SupportedFeatures.Own);
            request.Features.Add(new() { Name = own.Name, MaxSupportedVersion = own.Max });
            _cluster.Register(request);
            _cluster.Heartbeat(id);
        }

        Pass();
    }

    private void Pass()
    {
        for (var second = 0; second < 3; second++)
        {
            foreach (var broker in Image.Brokers.Values.Where(broker => !broker.IsFenced))
                _cluster.Heartbeat(broker.Id.Value, request => request.CurrentMetadataOffset = int.MaxValue);
            _cluster.Pass(1_000);
        }
    }

    private void CatchUp()
    {
        foreach (var topic in Image.Topics.Values)
        {
            foreach (var (index, partition) in topic.Partitions.Where(one => one.Value.IsMoving))
                Assert.Equal(ErrorCode.None, _cluster.Alter(topic.Name, index, [.. partition.Replicas.Select(id => id.Value)]).ErrorCode);
        }

        Pass();
    }

    private CreateTopicsResponse.CreatableTopicResult CreateTopic(string name, int partitions = -1, short factor = -1)
    {
        var topic = new CreateTopicsRequest.CreatableTopic
        {
            Name = name,
            NumPartitions = partitions,
            ReplicationFactor = factor,
        };
        return _cluster.Run(_cluster.Controller.CreateTopics(new() { Topics = [topic] })).Topics[0];
    }

    private int ReplicasOf(string topic) => Image.Topics[topic].Partitions.Values.Min(partition => partition.Replicas.Length);

    private int MinimumOf(string topic)
    {
        var config = _file.WithDynamic(TopicConfigs.NoOverrides, Image.ConfigsOf(ConfigResource.AllBrokers));
        return new MinInSync(Image, config, topic).RequiredOf(_cluster.Partition(topic));
    }
}
