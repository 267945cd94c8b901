using LogCluster.Core.Security;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Rules;

namespace LogCluster.Metadata.Tests.Controllers;

/// <summary>The conversion of the ACLs that release 0.10.0 generated. <c>StoredDataTests</c> opens real files.</summary>
public sealed class MetadataMigrationTests
{
    private static readonly Acl Opening = Allow("shop", AclOperation.Describe, "amqp:/:");

    [Theory]
    [InlineData(@"^(a\.|b$)", @"^(a\.|b$)")]
    [InlineData(@"^a\.", @"^a\..*|^b$")]
    [InlineData("[unsupported", @"^a\..*|^b$")]
    public void A_pattern_retains_its_spelling_unless_its_ACLs_were_edited(string spelling, string expected)
    {
        var fixture = AtLevel(
            1,
            NodeConfig.Defaults,
            Opening,
            Allow("shop", AclOperation.Read, "amqp:/:a.") with
            {
                Pattern = PatternType.Prefixed,
            },
            Allow("shop", AclOperation.Read, "amqp:/:b"),
            Allow("shop", AclOperation.Describe, $"amqp-pattern:/:read:{spelling}")
        );

        Migrate(fixture);

        Assert.Equal([expected, "^$", "^$"], fixture.Image.Acls.Catalog.Find(new(CatalogKind.Permission, "shop", "/"))!.Values);
        Assert.Empty(fixture.Image.Acls.ById);
    }

    [Fact]
    public void The_ACLs_of_an_operator_remain()
    {
        Acl[] own =
        [
            Allow("shop", AclOperation.Read, "amqp:/:secret") with
            {
                Permission = PermissionType.Deny,
            },
            Allow("shop", AclOperation.Read, "amqp:other:jobs"),
            Allow("shop", AclOperation.Read, "orders"),
        ];
        var fixture = AtLevel(1, NodeConfig.Defaults, [Opening, .. own]);

        Migrate(fixture);

        Assert.Equal(own, fixture.Image.Acls.ById.Values);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void The_Kafka_ACLs_of_a_default_user_are_removed_only_if_RabbitMQ_settings_created_them(bool isOfRabbitSettings)
    {
        var origin = isOfRabbitSettings ? NodeConfig.RabbitSecurityOrigin : "server.properties";
        ConfigValue[] values =
        [
            new("authorizer.class.name", AccessPolicy.ClassName, ConfigSource.StaticBroker, origin),
            new("amqp.administrator.manages.cluster", "true", ConfigSource.StaticBroker, origin),
        ];
        var config = NodeConfig.TryCreate(values, out _)!;
        var topics = Allow("boss", AclOperation.All, Acl.Wildcard);
        Acl[] kafka =
        [
            topics,
            topics with
            {
                Type = ResourceType.Group,
            },
            topics with
            {
                Type = ResourceType.TransactionalId,
            },
            topics with
            {
                Type = ResourceType.Cluster,
                Name = Resource.Cluster.Name,
            },
        ];
        var fixture = AtLevel(1, config, [.. kafka, Allow("boss", AclOperation.Describe, "amqp-tag:administrator")]);

        Migrate(fixture);

        Assert.Equal(isOfRabbitSettings ? [] : kafka, fixture.Image.Acls.ById.Values);
        Assert.Equal(isOfRabbitSettings, fixture.Image.Acls.Catalog.Find(new(CatalogKind.DefaultUser, Name: "boss")) is not null);
        Assert.Equal(["administrator"], fixture.Image.Acls.Catalog.TagsOf("boss"));
    }

    [Fact]
    public void Level_0_is_converted_when_an_operator_raises_it_and_never_again()
    {
        var fixture = AtLevel(0, NodeConfig.Defaults, Opening);
        fixture.Lead();
        Assert.Empty(fixture.FirstDecision.Records);

        Raise(ReleaseLevel.V011);
        Assert.NotNull(fixture.Image.Acls.Catalog.Find(new(CatalogKind.Permission, "shop", "/")));
        Assert.Empty(fixture.Image.Acls.ById);

        fixture.Apply(AclImage.RecordOf(new(7), Opening));
        Raise(ReleaseLevel.V012);
        Assert.Equal([Opening], fixture.Image.Acls.ById.Values);

        void Raise(ReleaseLevel level)
        {
            var request = new UpdateFeaturesRequest
            {
                FeatureUpdates = [new() { Feature = SupportedFeatures.Own.Name, MaxVersionLevel = (short)level }],
            };
            fixture.Run(fixture.Controller.UpdateFeatures(request));
            Assert.Equal((short)level, fixture.Image.OwnLevel);
        }
    }

    private static ControllerFixture AtLevel(short level, NodeConfig config, params Acl[] acls)
    {
        var fixture = new ControllerFixture(new ControllerDefaults(config, ControllerFixture.ClusterId));
        fixture.Run(fixture.FirstDecision);
        fixture.Apply(FeatureLevels.RecordOfOwn(level, MetadataVersions.Newest));
        foreach (var (index, acl) in acls.Index())
            fixture.Apply(AclImage.RecordOf(new(1_000 + (ulong)index), acl));
        return fixture;
    }

    private static void Migrate(ControllerFixture fixture)
    {
        fixture.Lead();
        fixture.Run(fixture.FirstDecision);
        Assert.Equal((short)ReleaseLevel.V011, fixture.Image.OwnLevel);
        fixture.Lead();
        Assert.Empty(fixture.FirstDecision.Records);
    }

    private static Acl Allow(string user, AclOperation operation, string name) =>
        new(ResourceType.Topic, name, PatternType.Literal, $"User:{user}", Acl.Wildcard, operation, PermissionType.Allow);
}
