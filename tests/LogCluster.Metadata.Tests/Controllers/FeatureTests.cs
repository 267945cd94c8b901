using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Metadata.Partitions;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Rules;

namespace LogCluster.Metadata.Tests.Controllers;

/// <summary>
/// Feature levels (KIP-584), bootstrap records, and the rules of eligible leader replicas for min.insync.replicas (KIP-966).
/// </summary>
public sealed class FeatureTests
{
    private const string MinInSyncReplicas = "min.insync.replicas";

    private static ControllerDefaults Defaults(params (string Key, string Value)[] config) =>
        new(NodeConfig.Of([("node.id", "1"), .. config]), ControllerFixture.ClusterId);

    private static FeatureLevelRecord Level(string name, short level) => new() { Name = name, FeatureLevel = level };

    private static UpdateFeaturesResponse Update(
        ControllerFixture fixture,
        string feature,
        short level,
        sbyte type = 1,
        QuorumLevel quorum = default
    ) =>
        fixture.Run(
            fixture.Controller.UpdateFeatures(
                new UpdateFeaturesRequest
                {
                    FeatureUpdates =
                    [
                        new()
                        {
                            Feature = feature,
                            MaxVersionLevel = level,
                            UpgradeType = type,
                        },
                    ],
                },
                quorum
            )
        );

    private static IncrementalAlterConfigsResponse.AlterConfigsResourceResponse Alter(
        ControllerFixture fixture,
        sbyte type,
        string name,
        string? value
    ) =>
        fixture
            .Run(
                fixture.Controller.AlterConfigs(
                    new IncrementalAlterConfigsRequest
                    {
                        Resources =
                        [
                            new()
                            {
                                ResourceType = type,
                                ResourceName = name,
                                Configs =
                                [
                                    new()
                                    {
                                        Name = MinInSyncReplicas,
                                        Value = value,
                                        ConfigOperation = (sbyte)(value is null ? ConfigOperation.Delete : ConfigOperation.Set),
                                    },
                                ],
                            },
                        ],
                    }
                )
            )
            .Responses[0];

    [Fact]
    public void A_new_cluster_tracks_eligible_leaders_and_stores_min_insync_replicas()
    {
        var fixture = new ControllerFixture(Defaults((MinInSyncReplicas, "2")));
        fixture.Run(fixture.Controller.Bootstrap());
        Assert.Equal(
            [
                "eligible.leader.replicas.version",
                "group.version",
                "metadata.version",
                "share.version",
                "streams.version",
                "transaction.version",
            ],
            fixture.Image.Features.Keys
        );
        Assert.Equal("2", fixture.Image.ConfigsOf(ConfigResource.AllBrokers)[MinInSyncReplicas]);
    }

    [Fact]
    public void Our_own_level_waits_for_every_broker_and_is_no_feature_to_Kafka()
    {
        const sbyte SafeDowngrade = 2;
        var (fixture, own) = (new ControllerFixture(Defaults()), SupportedFeatures.Own);
        fixture.Run(fixture.Controller.Bootstrap());
        Assert.Equal(own.Max, fixture.Image.OwnLevel);
        Assert.Contains("cannot be lowered", Update(fixture, own.Name, 0, SafeDowngrade).ErrorMessage, StringComparison.Ordinal);
        fixture.Apply(FeatureLevels.RecordOfOwn(0, MetadataVersions.Newest));
        Assert.Contains("lowest supported level", Update(fixture, own.Name, 1).ErrorMessage, StringComparison.Ordinal);
        Assert.Equal(0, fixture.Image.OwnLevel);

        var registration = ControllerFixture.Registration(1);
        fixture.Register(registration);
        Assert.Contains("Broker 1 does not support this feature", Update(fixture, own.Name, 2).ErrorMessage, StringComparison.Ordinal);
        registration.Features.Add(new FeatureRange(own.Min, own.Max).ToWire(own.Name));
        fixture.Register(registration);
        Assert.Equal(ErrorCode.None, Update(fixture, own.Name, 2).ErrorCode);

        Assert.Equal((2, MetadataVersions.Newest), (fixture.Image.OwnLevel, fixture.Image.MetadataVersion));
        Assert.DoesNotContain(fixture.Log.OfType<FeatureLevelRecord>(), record => record.Name == own.Name);
        Assert.Single(MetadataImageRecords.Of(fixture.Image).OfType<FeatureLevelRecord>(), record => record.OwnLevel == 2);
        Assert.Equal(ErrorCode.None, fixture.Register(ControllerFixture.Registration(2)).ErrorCode);
    }

    [Fact]
    public void Our_own_level_is_repeated_for_a_node_that_may_have_lost_it_in_a_Kafka_snapshot()
    {
        var (fixture, own) = (new ControllerFixture(Defaults()), SupportedFeatures.Own);
        var feature = new FeatureRange(own.Min, own.Max).ToWire(own.Name);
        fixture.Run(fixture.Controller.Bootstrap());
        var broker = ControllerFixture.Registration(1);
        fixture.Register(broker);
        fixture.Run(fixture.Controller.RegisterController(new() { ControllerId = 7 }));
        Assert.Equal(1, CountRecords());

        broker.Features.Add(feature);
        foreach (var incarnation in new Uuid[] { new(1_002), new(1_003) })
        {
            broker.IncarnationId = incarnation;
            fixture.Register(broker);
            fixture.Run(
                fixture.Controller.RegisterController(
                    new()
                    {
                        ControllerId = 7,
                        IncarnationId = incarnation,
                        Features = [feature],
                    }
                )
            );
            Assert.Equal(3, CountRecords());
        }

        Update(fixture, own.Name, own.Max);
        Assert.Equal(4, CountRecords());

        int CountRecords() => fixture.Log.OfType<FeatureLevelRecord>().Count(record => record.OwnLevel == own.Max);
    }

    [Fact]
    public void A_new_cluster_starts_with_the_records_of_its_formatted_directory()
    {
        var scram = new UserScramCredentialRecord { Name = "u" };
        var fixture = new ControllerFixture(Defaults() with { BootstrapRecords = [Level("metadata.version", 30), scram] });
        fixture.Run(fixture.FirstDecision);
        Assert.Equal(["FeatureLevelRecord", "UserScramCredentialRecord"], fixture.Log.Select(record => record.GetType().Name));
        fixture.Lead();
        Assert.Empty(fixture.FirstDecision.Records);
    }

    [Theory]
    [InlineData("metadata.version", 6)]
    [InlineData("group.version", 2)]
    public void A_new_cluster_rejects_unsupported_feature_levels(string feature, short level)
    {
        var defaults = Defaults() with { BootstrapRecords = [Level("metadata.version", 30), Level(feature, level)] };
        Assert.Contains(
            $"{feature} {level}",
            Assert.Throws<FeatureLevelException>(() => new ControllerFixture(defaults)).Message,
            StringComparison.Ordinal
        );
        defaults = Defaults() with { BootstrapRecords = [] };
        Assert.Contains(
            "metadata.version",
            Assert.Throws<FeatureLevelException>(() => new ControllerFixture(defaults)).Message,
            StringComparison.Ordinal
        );
    }

    [Theory]
    [InlineData("metadata.version", 6, "metadata.version 6 (this node: 33)", "upgrade --release-version 3.3")]
    [InlineData("share.version", 3, "share.version 3 (this node: 2)", "downgrade --feature share.version=2")]
    [InlineData("transaction.version", 3, "transaction.version 3 (this node: 2)", "downgrade --feature transaction.version=2")]
    [InlineData("later.version", 1, "later.version 1 (this node: 0)", "downgrade --feature later.version=0")]
    public void A_controller_does_not_lead_at_a_level_that_it_does_not_know(string feature, short level, string named, string wayOut)
    {
        var fixture = new ControllerFixture();
        fixture.Apply(Level("metadata.version", 30));
        fixture.Apply(Level("group.version", 1));
        fixture.Lead();
        fixture.Apply(Level(feature, level));
        var message = Assert.Throws<FeatureLevelException>(fixture.Lead).Message;
        Assert.All([named, wayOut], part => Assert.Contains(part, message, StringComparison.Ordinal));
    }

    [Fact]
    public void A_controller_reads_no_record_after_a_newer_metadata_version() =>
        Assert.Throws<FeatureLevelException>(() => new ControllerFixture().Apply(Level("metadata.version", 34)));

    [Fact]
    public void Enabling_eligible_leaders_replaces_broker_values_with_a_cluster_value()
    {
        var fixture = new ControllerFixture(Defaults() with { BootstrapRecords = [Level("metadata.version", 30)] });
        fixture.Run(fixture.Controller.Bootstrap());
        fixture.Start(1);
        Assert.Equal(ErrorCode.None, Alter(fixture, ConfigResource.BrokerType, "1", "1").ErrorCode);
        Assert.Equal(ErrorCode.None, Update(fixture, ClusterView.EligibleLeaderReplicas, 1).ErrorCode);
        Assert.Equal("1", fixture.Image.ConfigsOf(ConfigResource.AllBrokers)[MinInSyncReplicas]);
        Assert.Empty(fixture.Image.ConfigsOf(ConfigResource.Broker("1")));
    }

    [Fact]
    public void With_eligible_leaders_only_the_cluster_value_changes_and_clears_them()
    {
        var fixture = new ControllerFixture(Defaults());
        fixture.Run(fixture.Controller.Bootstrap());
        fixture.Start(1);
        fixture.CreateAssigned("t", [1]);
        Assert.Equal(ErrorCode.InvalidConfig, Alter(fixture, ConfigResource.BrokerType, "1", "2").ErrorCode);
        Assert.Equal(ErrorCode.InvalidConfig, Alter(fixture, ConfigResource.BrokerType, "", null).ErrorCode);
        Assert.Equal(ErrorCode.None, Alter(fixture, ConfigResource.BrokerType, "", "2").ErrorCode);
        Assert.Equal("", Assert.IsType<ClearElrRecord>(fixture.Log[^1]).TopicName);
        Assert.Equal(ErrorCode.None, Alter(fixture, ConfigResource.TopicType, "t", "3").ErrorCode);
        Assert.Equal("t", Assert.IsType<ClearElrRecord>(fixture.Log[^1]).TopicName);
        Assert.Equal(ErrorCode.None, Update(fixture, ClusterView.EligibleLeaderReplicas, 0, type: 2).ErrorCode);
        Assert.Equal(ErrorCode.None, Alter(fixture, ConfigResource.BrokerType, "1", "2").ErrorCode);
        Assert.IsType<ConfigRecord>(fixture.Log[^1]);
    }

    [Theory]
    [InlineData(1, 1, 1, null)]
    [InlineData(1, 0, 1, "without setting the upgrade type")]
    [InlineData(1, 0, 2, "Can't downgrade the version of this feature.")]
    [InlineData(1, 2, 1, "only supports versions 0-1")]
    [InlineData(0, 0, 1, null)]
    [InlineData(0, 1, 1, "not all of the voters")]
    public void The_voters_define_the_level_of_kraft_version(short voters, short level, sbyte type, string? fault)
    {
        var fixture = new ControllerFixture(Defaults());
        fixture.Run(fixture.Controller.Bootstrap());
        var before = fixture.Offset;
        var response = Update(
            fixture,
            FeatureLevels.KRaftVersionName,
            level,
            type,
            quorum: new(voters, "not all of the voters support it")
        );
        Assert.Equal((fault is null ? ErrorCode.None : ErrorCode.InvalidUpdateVersion, before), (response.ErrorCode, fixture.Offset));
        Assert.Contains(fault ?? "", response.ErrorMessage ?? "", StringComparison.Ordinal);
    }

    [Fact]
    public void Raising_kraft_version_writes_no_metadata_record()
    {
        var fixture = new ControllerFixture(Defaults());
        fixture.Run(fixture.Controller.Bootstrap());
        var before = fixture.Offset;
        Assert.Equal((ErrorCode.None, before), (Update(fixture, FeatureLevels.KRaftVersionName, 1, 1).ErrorCode, fixture.Offset));
    }

    [Fact]
    public void A_controller_that_is_gone_holds_back_levels_until_it_is_unregistered()
    {
        var fixture = new ControllerFixture(Defaults() with { BootstrapRecords = [Level("metadata.version", 32)] });
        fixture.Run(fixture.Controller.Bootstrap());
        Assert.Equal(ErrorCode.UnsupportedVersion, Unregister(2));
        Assert.Equal(ErrorCode.None, Update(fixture, "metadata.version", 33).ErrorCode);
        fixture.Apply(new RegisterControllerRecord { ControllerId = 2 });
        Assert.Equal(ErrorCode.InvalidUpdateVersion, Update(fixture, "group.version", 1).ErrorCode);
        Assert.Equal(
            (ErrorCode.InvalidRequest, ErrorCode.None, ErrorCode.ControllerIdNotRegistered),
            (Unregister(1), Unregister(2), Unregister(2))
        );
        Assert.Equal(ErrorCode.None, Update(fixture, "group.version", 1).ErrorCode);

        ErrorCode Unregister(int id) => fixture.Run(fixture.Controller.UnregisterController(new() { ControllerId = id })).ErrorCode;
    }
}
