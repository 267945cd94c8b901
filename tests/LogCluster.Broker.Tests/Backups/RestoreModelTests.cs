using LogCluster.Backup.Runtime;
using LogCluster.Broker.Tests.Lifecycle;
using LogCluster.Broker.Tests.SchemaRegistry;
using LogCluster.Broker.Tests.Standbys;
using LogCluster.Broker.Tests.Support;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Simulation.Amqp;
using LogCluster.Simulation.RocketMq;
using static LogCluster.Broker.Tests.Backups.BackedUpCluster;

namespace LogCluster.Broker.Tests.Backups;

/// <summary>
/// Builds a random cluster, backs it up, deletes a random part, and restores it or promotes a standby. Clients must then observe the
/// same as in a twin cluster that has lost nothing. To add a kind of resource, add a row to <see cref="ModelKinds.All"/>.
/// </summary>
[Trait("Category", "Slow")]
public sealed class RestoreModelTests
{
    private static readonly (string, string)[] Settings =
    [
        AclRequests.Closed,
        RegistryCalls.On,
        RocketMqClient.Listener,
        ("super.users", "User:ANONYMOUS"),
        ("log.retention.check.interval.ms", "30000"),
        ("log.cleaner.backoff.ms", "30000"),
        ("logcluster.remote.log.storage.url", "s3://bucket/tiered"),
        ("rlmm.config.remote.log.metadata.topic.num.partitions", "1"),
        ("share.coordinator.state.topic.num.partitions", "1"),
    ];

    private static readonly (string, string) OtherStore = ("logcluster.remote.log.storage.url", "s3://bucket/other");

    private enum Recovery
    {
        None,
        OneByOne,
        AllAtOnce,
        NewCluster,
        Failover,

        /// <summary>The cluster loses its resources during a drill, and gets them back from the promoted standby.</summary>
        Failback,
    }

    [Fact]
    public void Every_kind_of_resource_is_in_the_model_or_excluded_from_backups() =>
        Assert.Equal(
            ResourceLeakTests.AllKinds.Order(StringComparer.Ordinal),
            ModelKinds.All.Keys.Concat(ModelKinds.NotBackedUp).Order(StringComparer.Ordinal),
            StringComparer.Ordinal
        );

    [Theory]
    [InlineData(1)]
    public void Clients_observe_the_same_after_a_restore(int seed)
    {
        var random = new Random(seed);
        // Each kind suffers each of its deletions, beside random survivors.
        Instance[] instances =
        [
            .. from kind in ModelKinds.All
            from deletion in Enumerable.Range(0, Math.Max(1, kind.Value.Deletions.Length + random.Next(2)))
            select new Instance(kind.Key, random.Next(2, 9), deletion),
        ];
        random.Shuffle(instances);
        var expected = Run(instances, Recovery.None).Observed;
        foreach (var recovery in Enum.GetValues<Recovery>().Skip(1))
        {
            var (observed, differences, repeated) = Run(instances, recovery);
            List<string> faults =
            [
                .. differences.Union(repeated, StringComparer.Ordinal),
                .. observed.Where(one => one.Value != expected[one.Key]).Select(one => $"{expected[one.Key]}\n  became {one.Value}"),
            ];
            Assert.True(faults.Count == 0, $"{recovery}:\n{string.Join('\n', faults)}");
        }
    }

    [Theory]
    [InlineData(RestorePart.TopicSettings, "topic")]
    [InlineData(RestorePart.GroupSettings, "consumer group")]
    [InlineData(RestorePart.CommittedOffsets, "classic group")]
    [InlineData(RestorePart.DeliveryStates, "share group")]
    [InlineData(RestorePart.DeliveryStates, "durable queue")]
    [InlineData(RestorePart.DelayedMessages, "delayed exchange", 1)]
    [InlineData(RestorePart.DelayedMessages, "expiring queue with a delayed message", 1)]
    [InlineData(RestorePart.Exchanges, "exchange")]
    [InlineData(RestorePart.Bindings, "durable queue")]
    [InlineData(RestorePart.Policies, "policy")]
    [InlineData(RestorePart.BrokerSettings, "virtual host")]
    [InlineData(RestorePart.Access, "quota")]
    public void The_model_and_every_run_of_the_restore_detect_an_omission(RestorePart omitted, string kind, int deletion = 0)
    {
        Instance[] instances = [new(kind, Size: 3, deletion)];
        var (observed, differences, repeated) = Run(
            instances,
            instances[0].HasOwnRestore ? Recovery.OneByOne : Recovery.AllAtOnce,
            omitted
        );
        Assert.NotEqual(Run(instances, Recovery.None).Observed["r0"], observed["r0"], StringComparer.Ordinal);
        Assert.NotEmpty(differences);
        Assert.NotEmpty(repeated);
    }

    private static Outcome Run(Instance[] instances, Recovery recovery, RestorePart? omitted = null)
    {
        var (outcome, pointMs) = (new Outcome([], [], []), 0L);
        // Only credentials require a key, whose derivation slows down every restore.
        var key =
            recovery is Recovery.AllAtOnce or Recovery.NewCluster && instances.Any(one => one.KindName == "user")
                ? "a-key-of-enough-characters"
                : "";
        using var source = WithBackup(1, [.. Settings, ("logcluster.backup.key", key)]);
        if (omitted is not null)
            source.RestartWith(new() { Omitted = omitted });
        ForEach(source, (instance, client) => instance.Kind.Create(client));
        source.World.RunFor(TimeSpan.FromSeconds(3));
        source.Run(async () => pointMs = await source.BackUpAsync());
        using var standby = recovery is Recovery.Failover or Recovery.Failback
            ? source.Peer(1, OtherStore, ("logcluster.backup.url", ""))
            : null;
        standby?.Run(() => PromoteAsync(standby, source, StandbyCommand.Failover));
        if (recovery is Recovery.OneByOne or Recovery.AllAtOnce or Recovery.Failback)
            ForEach(source, (instance, client) => instance.Delete?.Invoke(client) ?? Task.CompletedTask);
        source.World.RunFor(TimeSpan.FromSeconds(ModelKinds.ShortDelaySeconds));

        using var successor = recovery == Recovery.NewCluster ? source.Successor(1, [.. Settings, OtherStore]) : null;
        var cluster = recovery == Recovery.Failover ? standby! : successor ?? source;
        if (recovery == Recovery.OneByOne)
            ForEach(cluster, RestoreByNameAsync);
        else if (recovery == Recovery.Failback)
            source.Run(() => PromoteAsync(source, standby!, StandbyCommand.Switchover));
        else if (recovery is Recovery.AllAtOnce or Recovery.NewCluster)
            cluster.Run(RestoreAllAsync);
        cluster.World.RunFor(TimeSpan.FromSeconds(ModelKinds.LongDelaySeconds - ModelKinds.ShortDelaySeconds));

        ForEach(cluster, ObserveAsync);
        return outcome;

        void ForEach(TestCluster target, Func<Instance, ModelClient, Task> action) => target.Run(1, async connection =>
            {
                foreach (var (index, instance) in instances.Index().Where(one => recovery != Recovery.OneByOne || one.Item.HasOwnRestore))
                    await action(instance, new(target, connection, $"r{index}", instance.Size));
            });

        async Task RestoreByNameAsync(Instance instance, ModelClient client)
        {
            foreach (var request in instance.Kind.Restores(client.Name))
            {
                request.AtMs = pointMs;
                if (
                    !(await client.Kafka.TryAsync(RpcCalls.PreviewRestore, request)).ErrorMessage.Contains(
                        "never overwrites",
                        StringComparison.Ordinal
                    )
                )
                    await RestoreTwiceAsync(request);
            }
        }

        async Task PromoteAsync(TestCluster target, TestCluster primary, StandbyCommand command)
        {
            await target.FollowAsync(primary);
            outcome.Differences.AddRange((await target.TryPromoteAsync(command)).Problems);
        }

        Task RestoreAllAsync()
        {
            var request = Everything(key);
            (request.AtMs, request.WithUsers) = (pointMs, 1);
            request.BackupId = source.Image.ConfigsOf(ConfigResource.AllBrokers)[MetadataImageRecords.BackupIdKey];
            return RestoreTwiceAsync(request);
        }

        async Task RestoreTwiceAsync(RestoreRequest request)
        {
            var report = await cluster.RestoreAsync(request);
            outcome.Differences.AddRange(report.Differences);
            outcome.Repeated.AddRange((await cluster.RestoreAsync(request)).Differences);
        }

        async Task ObserveAsync(Instance instance, ModelClient client)
        {
            try
            {
                var seen = string.Join(", ", await instance.Kind.Observe(client));
                Assert.True(recovery != Recovery.None || seen.Length > 0, $"Clients observe nothing of the {instance.KindName}.");
                outcome.Observed.Add(client.Name, $"{instance.KindName} {instance.Deletion}: {seen}");
            }
            catch (AmqpClosedException e) when (recovery != Recovery.None)
            {
                outcome.Observed.Add(client.Name, e.Message);
            }
        }
    }

    /// <param name="Deletion">An index into the deletions of its kind. Beyond them, the resource survives.</param>
    private sealed record Instance(string KindName, int Size, int Deletion)
    {
        public ModelKind Kind => ModelKinds.All[KindName];

        public Func<ModelClient, Task>? Delete => Kind.Deletions.ElementAtOrDefault(Deletion);

        public bool HasOwnRestore => Kind.Restores("").Any();
    }

    /// <summary>What clients observe of each resource, and the differences that the restores and their reruns report.</summary>
    private sealed record Outcome(Dictionary<string, string> Observed, List<string> Differences, List<string> Repeated);
}
