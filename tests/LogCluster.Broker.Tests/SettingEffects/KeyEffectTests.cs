using LogCluster.Broker.Tests.Support;
using LogCluster.Golden;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;

namespace LogCluster.Broker.Tests.SettingEffects;

/// <summary>Each served key has its effect after a first start, after a restart and, if it is dynamic, after a change.</summary>
[Trait("Category", "Slow")]
public sealed class KeyEffectTests
{
    private static readonly KeyEffect[] Effects =
    [
        .. LogEffects.All,
        .. BrokerEffects.All,
        .. CoordinatorEffects.All,
        .. ModernGroupEffects.All,
    ];

    /// <summary>
    /// Keys that decide whether a node starts at all, or that need a real process or real sockets, and the tests that have them.
    /// </summary>
    private static readonly (string Test, string[] Keys)[] TestedElsewhere =
    [
        ("LogCluster.Broker.Tests/Lifecycle/LoneClockTests.cs", ["logcluster.clock.trusted"]),
        ("LogCluster.Broker.Tests/Producing/BackfillTests.cs", ["logcluster.retention.by.append.time"]),
        ("LogCluster.Broker.Tests/Replication/ReplicaGrowthTests.cs", ["logcluster.replication.growth.bytes.per.second"]),
        (
            "LogCluster.Server.Tests/Validation/GeneratedFiles.cs",
            [
                "process.roles",
                "node.id",
                "listeners",
                "listener.security.protocol.map",
                "inter.broker.listener.name",
                "security.inter.broker.protocol",
                "controller.listener.names",
                "controller.quorum.voters",
            ]
        ),
        ("LogCluster.Broker.Tests/Backups/BackedUpCluster.cs", ["logcluster.backup.url"]),
        (
            "LogCluster.Broker.Tests/Backups/BackupIntegrityTests.cs",
            [
                "logcluster.backup.topics.include",
                "logcluster.backup.topics.exclude",
                "logcluster.backup.writers",
                "logcluster.backup.fingerprint",
            ]
        ),
        (
            "LogCluster.Broker.Tests/Standbys/StandbyAccessTests.cs",
            ["logcluster.standby.state", "logcluster.standby.source.credentials", "standby.copy", "standby.deferred"]
        ),
        ("LogCluster.Broker.Tests/Backups/RestoreComparisonTests.cs", ["restore.origin"]),
        ("LogCluster.Broker.Tests/Producing/PartitionerTests.cs", ["key.partitioner", "key.partitioner.detected"]),
        ("LogCluster.Broker.Tests/Backups/BackupAccessTests.cs", ["logcluster.backup.key"]),
        ("LogCluster.Broker.Tests/Backups/BackupScrubbingTests.cs", ["logcluster.backup.scrub.interval.ms"]),
        (
            "LogCluster.Broker.Tests/Backups/BackupRoundTests.cs",
            ["logcluster.backup.id", "logcluster.backup.initialized", "logcluster.backup.lag.ms", "logcluster.backup.retention.ms"]
        ),
        (
            "LogCluster.Broker.Tests/Backups/TopicRestoreTests.cs",
            ["logcluster.backup.max.bytes.per.second", "restore.incomplete", "restore.source"]
        ),
        (
            "LogCluster.Broker.Tests/Tiering/TieringSettingsTests.cs",
            [
                "follower.fetch.last.tiered.offset.enable",
                "log.local.retention.bytes",
                "log.local.retention.ms",
                "log.remote.copy.lag.bytes",
                "log.remote.copy.lag.ms",
                "remote.fetch.max.wait.ms",
                "remote.list.offsets.request.timeout.ms",
                "remote.log.manager.copier.thread.pool.size",
                "remote.log.manager.copy.max.bytes.per.second",
                "remote.log.manager.fetch.max.bytes.per.second",
                "remote.log.manager.task.interval.ms",
                "remote.log.reader.threads",
                "remote.log.storage.manager.class.name",
                "remote.log.storage.system.enable",
                "local.retention.bytes",
                "local.retention.ms",
                "remote.copy.lag.bytes",
                "remote.copy.lag.ms",
                "remote.log.copy.disable",
                "remote.log.delete.on.disable",
                "remote.storage.enable",
                "logcluster.remote.log.storage.url",
                "logcluster.remote.log.storage.copy.id",
            ]
        ),
        ("LogCluster.Broker.Tests/Tiering/StoreIdentityTests.cs", ["logcluster.remote.log.storage.id"]),
        ("LogCluster.Broker.Tests/Tiering/RemoteDeletionTests.cs", ["remote.log.manager.expiration.thread.pool.size"]),
        (
            "LogCluster.Broker.Tests/Authorization/AuthorizerTests.cs",
            ["authorizer.class.name", "super.users", "allow.everyone.if.no.acl.found"]
        ),
        (
            "LogCluster.Server.Tests/Authentication/TlsTests.cs",
            [
                "sasl.enabled.mechanisms",
                "ssl.cipher.suites",
                "ssl.client.auth",
                "ssl.enabled.protocols",
                "ssl.endpoint.identification.algorithm",
                "ssl.key.password",
                "ssl.keystore.certificate.chain",
                "ssl.keystore.key",
                "ssl.keystore.location",
                "ssl.keystore.password",
                "ssl.keystore.type",
                "ssl.principal.mapping.rules",
                "ssl.truststore.certificates",
                "ssl.truststore.location",
                "ssl.truststore.password",
                "ssl.truststore.type",
            ]
        ),
        ("LogCluster.Broker.Tests/SchemaRegistry/RegistryCalls.cs", ["schema.registry.listener"]),
        ("LogCluster.Broker.Tests/SchemaRegistry/TakeOverTests.cs", ["schema.registry.group.id"]),
        (
            "LogCluster.Broker.Tests/SchemaRegistry/SchemaDemandTests.cs",
            ["schema.validation.key", "schema.validation.value", "schema.validation.subjects"]
        ),
        ("LogCluster.Harness/Nodes/AmqpNodes.cs", ["amqp.listeners", "amqp.management.listener"]),
        ("LogCluster.Broker.Tests/RocketMq/RocketMqRequests.cs", ["rocketmq.listeners"]),
        ("LogCluster.Broker.Tests/RocketMq/DelayLevelTests.cs", ["rocketmq.delay.levels"]),
        ("LogCluster.Broker.Tests/RocketMq/DeliveryTests.cs", ["rocketmq.broadcast.enable", "rocketmq.managed"]),
        ("LogCluster.Broker.Tests/RocketMq/FailedMessageAccessTests.cs", ["rocketmq.source.topics"]),
        (
            "LogCluster.Broker.Tests/RocketMq/RouteTests.cs",
            ["rocketmq.advertised.address", "rocketmq.broker.listeners", "rocketmq.cluster.name"]
        ),
        (
            "LogCluster.Interop.Tests/RocketMq/RocketMqGrpcTests.cs",
            ["rocketmq.grpc.group", "rocketmq.grpc.listeners", "rocketmq.grpc.retries.max", "rocketmq.message.type"]
        ),
        ("LogCluster.Broker.Tests/Amqp/AmqpQueueTests.cs", ["amqp.keep.ms"]),
        ("LogCluster.Broker.Tests/Amqp10/TransactionTests.cs", ["amqp.transaction.bytes.max"]),
        ("LogCluster.Broker.Tests/Amqp/RabbitAdministrationTests.cs", ["amqp.administrator.manages.cluster", "amqp.consumer.timeout.ms"]),
        ("LogCluster.Interop.Tests/Nodes/JournalTests.cs", ["logcluster.journal.direct.io.enable"]),
        ("LogCluster.Server.Tests/RabbitImageTests.cs", ["logcluster.ssl.key.location"]),
        ("LogCluster.Broker.Tests/Amqp/AmqpRoutingTests.cs", ["amqp.virtual.hosts"]),
        ("LogCluster.Broker.Tests/Amqp/PermissionTests.cs", ["amqp.virtual.host.notes"]),
        ("LogCluster.Broker.Tests/Amqp/QuorumQueueTests.cs", ["amqp.quorum.queue.behavior", "amqp.quorum.virtual.hosts"]),
        ("LogCluster.Broker.Tests/Amqp/DefaultQueueTypeTests.cs", ["amqp.default.queue.type", "amqp.classic.virtual.hosts"]),
        ("LogCluster.Interop.Tests/Monitoring/AlertTests.cs", ["amqp.prometheus.listener", "amqp.prometheus.per.object"]),
        ("LogCluster.Broker.Tests/Amqp10/AddressTests.cs", ["amqp.auto.create.queues.enable"]),
        ("LogCluster.Broker.Tests/Amqp/AmqpKeyTests.cs", ["amqp.server.product", "amqp.server.version"]),
        ("LogCluster.Broker.Tests/Amqp/AmqpAdministrationTests.cs", ["amqp.queue.id"]),
        ("LogCluster.Broker.Tests/Amqp10/FlowControlTests.cs", ["amqp.idle.timeout.ms"]),
        ("LogCluster.Server.Tests/Authentication/SaslTests.cs", ["connections.max.reauth.ms"]),
        ("LogCluster.Server.Tests/Authentication/JaasFileTests.cs", ["logcluster.sasl.jaas.file"]),
        ("LogCluster.Server.Tests/Authentication/NeighbourTests.cs", ["logcluster.ssl.nodes.share.key"]),
        (
            "LogCluster.Server.Tests/Authentication/OAuthTests.cs",
            [
                "sasl.oauthbearer.client.credentials.client.id",
                "sasl.oauthbearer.client.credentials.client.secret",
                "sasl.oauthbearer.clock.skew.seconds",
                "sasl.oauthbearer.expected.audience",
                "sasl.oauthbearer.expected.issuer",
                "sasl.oauthbearer.jwks.endpoint.refresh.ms",
                "sasl.oauthbearer.jwks.endpoint.url",
                "sasl.oauthbearer.scope",
                "sasl.oauthbearer.sub.claim.name",
                "sasl.oauthbearer.token.endpoint.url",
            ]
        ),
        (
            "LogCluster.Server.Tests/Authentication/SecuredClusterTests.cs",
            ["sasl.mechanism.controller.protocol", "sasl.mechanism.inter.broker.protocol", "logcluster.initial.scram.users"]
        ),
        (
            "LogCluster.Server.Tests/Authentication/SecuredNode.cs",
            ["connection.failed.authentication.delay.ms", "sasl.jaas.config", "sasl.server.max.receive.size", "logcluster.login.timeout.ms"]
        ),
        ("LogCluster.Broker.Tests/Support/BlankNodes.cs", ["controller.quorum.bootstrap.servers", "controller.quorum.auto.join.enable"]),
        ("LogCluster.Broker.Tests/Lifecycle/StockConfigurationTests.cs", ["broker.id", "log.dir"]),
        ("LogCluster.Broker.Tests/Lifecycle/RefusedStartTests.cs", ["logcluster.cluster.id", "initial.broker.registration.timeout.ms"]),
        ("LogCluster.Broker.Tests/Lifecycle/CompactionTests.cs", ["log.cleaner.dedupe.buffer.size"]),
        ("LogCluster.Broker.Tests/Failures/SeparateBudgetsTests.cs", ["queued.max.request.bytes", "logcluster.queued.max.response.bytes"]),
        ("LogCluster.Broker.Tests/Logging/BrokerLoggerTests.cs", ["logcluster.log.level", "logcluster.log.levels"]),
        ("LogCluster.Broker.Tests/Replication/FollowerFetchTests.cs", ["replica.selector.class"]),
        (
            "LogCluster.Interop.Tests/Replication/ReplicaPlacesTests.cs",
            ["leader.replication.throttled.replicas", "follower.replication.throttled.replicas"]
        ),
        (
            "LogCluster.Broker.Tests/Quotas/ClientQuotaTests.cs",
            [
                "quota.window.num",
                "quota.window.size.seconds",
                "controller.quota.window.num",
                "controller.quota.window.size.seconds",
                "max.connection.creation.rate",
            ]
        ),
        (
            "LogCluster.Broker.Tests/Credentials/CredentialTests.cs",
            [
                "delegation.token.secret.key",
                "delegation.token.expiry.time.ms",
                "delegation.token.max.lifetime.ms",
                "delegation.token.expiry.check.interval.ms",
            ]
        ),
        ("LogCluster.Broker.Tests/SettingEffects/TuningKeyTests.cs", ["group.consumer.regex.refresh.interval.ms"]),
        ("LogCluster.Interop.Tests/Monitoring/GroupIncidentTests.cs", ["logcluster.diagnosis.window.ms", "consumption.expected.delay.ms"]),
        (
            "LogCluster.Broker.Tests/Gateways/GatewayIdentityTests.cs",
            ["logcluster.gateway.listeners", "logcluster.proxy.protocol.listeners", "logcluster.proxy.protocol.sources"]
        ),
        ("LogCluster.Cli.Tests/Live/BacklogTests.cs", ["consumption.held"]),
        (
            "LogCluster.Broker.Tests/Exchanges/ExchangeTests.cs",
            [
                "exchange.alternate.topic",
                "exchange.bindings",
                "exchange.check.attempts",
                "exchange.check.interval.ms",
                "exchange.check.topic",
                "exchange.deadletter.topic",
                "exchange.deduplication.window.ms",
                "exchange.delay.ms",
                "exchange.id.header",
                "exchange.source",
                "exchange.type",
            ]
        ),
        (
            "LogCluster.Broker.Tests/Queues/QueueTests.cs",
            [
                "errors.deadletterqueue.auto.create.topics.enable",
                "errors.deadletterqueue.copy.record.enable",
                "errors.deadletterqueue.group.enable",
                "errors.deadletterqueue.topic.name",
                "errors.deadletterqueue.topic.name.prefix",
                "group.share.delivery.count.limit",
                "group.share.max.share.sessions",
                "group.share.partition.max.record.locks",
                "group.share.record.lock.duration.ms",
                "share.auto.offset.reset",
                "share.coordinator.snapshot.update.records.per.snapshot",
                "share.coordinator.state.topic.prune.interval.ms",
                "share.delivery.count.limit",
                "share.isolation.level",
                "share.max.records.per.second",
                "share.ordering",
                "share.coordinator.write.timeout.ms",
                "share.partition.max.record.locks",
                "share.record.lock.duration.ms",
                "share.record.ttl.header.enable",
                "share.record.ttl.ms",
                "share.renew.acknowledge.enable",
                "share.retry.backoff.max.ms",
                "share.retry.backoff.ms",
            ]
        ),
        ("LogCluster.Storage.Tests/Disk/DiskJobsTests.cs", ["num.recovery.threads.per.data.dir"]),
        ("LogCluster.Broker.Tests/Controllers/RestoredBackupTests.cs", ["logcluster.restore.from.controller"]),
        ("LogCluster.Broker.Tests/Failures/StalledDiskTests.cs", ["log.dir.failure.timeout.ms"]),
        ("LogCluster.Broker.Tests/Metrics/ClusterMetricsTests.cs", ["logcluster.metrics.groups.max"]),
        ("LogCluster.Interop.Tests/Nodes/ConfigurationTests.cs", ["logcluster.log.format"]),
        ("console/open.spec.ts", ["logcluster.console.name", "logcluster.console.read.only"]),
        (
            "LogCluster.Server.Tests/Authentication/OpenIdTests.cs",
            [
                "logcluster.console.oidc.issuer",
                "logcluster.console.oidc.client.id",
                "logcluster.console.oidc.client.secret",
                "logcluster.console.oidc.scopes",
            ]
        ),
        ("console/cluster.ts", ["logcluster.console.listener", "logcluster.console.hosts"]),
        ("LogCluster.Interop.Tests/Nodes/HttpTests.cs", ["logcluster.http.listener", "logcluster.metrics.topics.max"]),
        ("LogCluster.Server.Tests/Metrics/OtlpTests.cs", ["logcluster.otlp.endpoint", "logcluster.otlp.interval.ms"]),
        (
            "LogCluster.Server.Tests/ConfigSourcesTests.cs",
            [
                "config.providers",
                "socket.listen.backlog.size",
                "socket.receive.buffer.bytes",
                "socket.request.max.bytes",
                "socket.send.buffer.bytes",
            ]
        ),
    ];

    public static TheoryData<string, string> BrokerKeys => Rows(effect => ConfigTable.Find(ConfigScope.Broker, effect.Key) is not null);

    public static TheoryData<string, string> DynamicKeys =>
        Rows(effect => ConfigTable.Find(ConfigScope.Broker, effect.Key) is { } key && !DynamicBrokerConfigs.IsReadOnly(key));

    /// <summary>The keys of timeouts and background jobs.</summary>
    public static TheoryData<string, string> TimedKeys =>
        Rows(effect =>
            ConfigTable.Find(ConfigScope.Broker, effect.Key) is not null
            && effect.Key.Split('.') is [.., "ms"] or [_, "retention" or "cleaner", ..]
        );

    public static TheoryData<string, string> GroupKeys => Rows(effect => GroupKeyOf(effect) is not null);

    public static TheoryData<string, string> TopicKeys => Rows(effect => TopicKeyOf(effect) is not null);

    [Theory]
    [MemberData(nameof(BrokerKeys))]
    public void A_value_of_the_start_has_its_effect_also_after_a_restart(string key, string value)
    {
        var effect = Find(key, value);
        using var without = new Trial(effect.Replicas, effect.Others);
        using var trial = new Trial(effect.Replicas, [.. effect.Others, (key, value)]);
        AssertEffect(effect, without.Observe(effect.Probe), trial);
    }

    [Theory]
    [MemberData(nameof(DynamicKeys))]
    public void A_change_has_its_effect_also_after_a_restart(string key, string value)
    {
        var effect = Find(key, value);
        using var trial = new Trial(effect.Replicas, effect.Others);
        var before = trial.Observe(effect.Probe);
        trial.Change(ConfigResource.BrokerType, ConfigTable.Find(ConfigScope.Broker, key)!.Dynamic == "per-broker" ? "1" : "", key, value);
        AssertEffect(effect, before, trial);
    }

    [Theory]
    [MemberData(nameof(TopicKeys))]
    public void A_value_of_a_topic_has_its_effect_from_the_creation_or_a_change_and_after_a_restart(string key, string value)
    {
        var effect = Find(key, value);
        using var changed = new Trial(effect.Replicas, effect.Others);
        var before = changed.Observe(effect.Probe);
        changed.Change(ConfigResource.TopicType, Trial.Topic, TopicKeyOf(effect)!, value);
        AssertEffect(effect, before, changed);
        using var created = new Trial(effect.Replicas, effect.Others, (TopicKeyOf(effect)!, value));
        AssertEffect(effect, before, created);
    }

    [Theory]
    [MemberData(nameof(GroupKeys))]
    public void A_value_of_a_group_has_its_effect(string key, string value)
    {
        var effect = Find(key, value);
        using var trial = new Trial(effect.Replicas, effect.Others);
        var before = trial.Observe(effect.Probe);
        trial.OfNewGroups = (GroupKeyOf(effect)!, value);
        AssertEffect(effect, before, trial);
    }

    [Theory]
    [MemberData(nameof(TimedKeys))]
    public void A_job_or_a_timeout_goes_on_after_the_wall_clock_has_stepped_either_way(string key, string value)
    {
        var effect = Find(key, value);
        using var steady = new Trial(effect.Replicas, [.. effect.Others, (key, value)]);
        using var stepping = new Trial(effect.Replicas, [.. effect.Others, (key, value)]);
        // The machine boots with its clock ahead, so that the records of the probes never come from the future.
        stepping.Skip(hours: 30);
        foreach (var hours in (int[])[-30, 60])
        {
            var seen = stepping.Observe(trial =>
            {
                trial.Skip(hours);
                return effect.Probe(trial);
            });
            Assert.Equal((hours, steady.Observe(effect.Probe)), (hours, seen));
        }
    }

    /// <summary>The rows write again after the restart. Here the state must outlive the start.</summary>
    [Fact]
    public void A_restart_keeps_a_producer_that_only_the_default_would_expire()
    {
        using var trial = new Trial([1], []);
        trial.Change(ConfigResource.BrokerType, "", "producer.id.expiration.ms", "604800000");
        trial.Observe(async _ => await trial.ProduceAsync(Batches.Idempotent(producerId: 7, 0, 0, "a")));
        trial.Restart();
        trial.Skip(hours: 48);
        trial.Restart();
        var request = new DescribeProducersRequest { Topics = [new() { Name = Trial.Topic, PartitionIndexes = [0] }] };
        var response = (DescribeProducersResponse)trial.Observe(async _ => await trial.CallAsync(request, version: 0));
        Assert.Single(response.Topics[0].Partitions[0].ActiveProducers);
    }

    [Fact]
    public void A_start_asks_the_disk_for_the_configured_recovery_threads()
    {
        using var trial = new Trial([1], [("num.recovery.threads.per.data.dir", "7")]);
        trial.Restart();
        Assert.Equal(7, trial.Machine.Disk.LastThreadsMax);
    }

    [Fact]
    public void Every_key_that_claims_an_effect_has_a_test()
    {
        foreach (var (test, keys) in TestedElsewhere)
        {
            var text = File.ReadAllText(Path.Combine(GoldenFiles.RepositoryRoot(), "tests", test));
            Assert.All(keys, key => Assert.Contains(key, text, StringComparison.Ordinal));
        }

        var tested = Effects
            .SelectMany(effect => new[] { effect.Key, TopicKeyOf(effect), GroupKeyOf(effect) })
            .Concat(TuningKeyTests.Keys)
            .Concat(TestedElsewhere.SelectMany(entry => entry.Keys));
        var missing = ConfigTable.All.Where(key => key.HasEffect).Select(key => key.Name).Except(tested, StringComparer.Ordinal).ToList();
        Assert.True(missing.Count == 0, $"Add a row for {string.Join(", ", missing)}.");
    }

    private static void AssertEffect(KeyEffect effect, object without, Trial trial)
    {
        var seen = trial.Observe(effect.Probe);
        Assert.Equal(effect.Seen ?? seen, seen);
        Assert.NotEqual(without, seen);
        trial.Restart();
        Assert.Equal(("after a restart", seen), ("after a restart", trial.Observe(effect.Probe)));
    }

    private static KeyEffect Find(string key, string value) => Effects.Single(effect => effect.Key == key && effect.Value == value);

    private static string? GroupKeyOf(KeyEffect effect) =>
        ConfigTable.Of(ConfigScope.Group).FirstOrDefault(key => GroupConfigs.SynonymOf(key.Name) == effect.Key)?.Name;

    private static string? TopicKeyOf(KeyEffect effect) =>
        ConfigTable.Of(ConfigScope.Topic).FirstOrDefault(key => (key.Synonyms is [var first, ..] ? first : key.Name) == effect.Key)?.Name;

    private static TheoryData<string, string> Rows(Func<KeyEffect, bool> isWanted)
    {
        var rows = new TheoryData<string, string>();
        foreach (var effect in Effects.Where(isWanted))
            rows.Add(effect.Key, effect.Value);
        return rows;
    }
}
