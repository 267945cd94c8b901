using System.Collections.Concurrent;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.SettingEffects;

/// <summary>
/// Timeouts and sizes inside a cluster have no effect that one request could show. But the simulated world is deterministic: the same
/// eventful day takes the same course, unless a key has an effect. That does not show that the effect is the right one.
/// </summary>
public sealed class TuningKeyTests
{
    private const string Snapshots = "metadata.log.max.record.bytes.between.snapshots=1000";

    /// <summary>KEY=VALUE, and then other settings that the key needs.</summary>
    private static readonly string[] Rows =
    [
        "broker.heartbeat.interval.ms=500",
        "broker.session.timeout.ms=5000",
        "logcluster.broker.disconnect.grace.ms=3000",
        "controller.quorum.election.timeout.ms=300",
        "controller.quorum.election.backoff.max.ms=50",
        "controller.quorum.fetch.max.bytes=1",
        "controller.quorum.fetch.timeout.ms=1000",
        "controller.quorum.request.timeout.ms=900",
        "controller.quorum.retry.backoff.ms=200",
        "controller.socket.timeout.ms=1000",
        "unclean.leader.election.interval.ms=700",
        Snapshots,
        "metadata.log.max.snapshot.interval.ms=1000",
        "metadata.log.segment.ms=1000",
        $"metadata.max.retention.bytes=1 {Snapshots}",
        $"metadata.max.retention.ms=1 {Snapshots}",
        "num.replica.fetchers=3",
        "replica.fetch.backoff.ms=50",
        "replica.fetch.max.bytes=1",
        "replica.fetch.min.bytes=1000000",
        "replica.fetch.response.max.bytes=1",
        "replica.fetch.wait.max.ms=100",
        "replica.lag.time.max.ms=2000",
        "replica.socket.timeout.ms=1000",
        "replication.quota.window.num=1",
        "replication.quota.window.size.seconds=5",
        "alter.log.dirs.replication.quota.window.num=1",
        "alter.log.dirs.replication.quota.window.size.seconds=5 alter.log.dirs.replication.quota.window.num=2",
        "log.flush.offset.checkpoint.interval.ms=1000",
        "log.flush.start.offset.checkpoint.interval.ms=1000",
        "replica.high.watermark.checkpoint.interval.ms=1000",
        "logcluster.journal.bytes.max=65536 log.flush.policy=group",
        "offsets.commit.timeout.ms=100",
        "logcluster.connection.in.flight.requests.max=1",
    ];

    private static readonly ConcurrentDictionary<string, Course> Baselines = new(StringComparer.Ordinal);

    public static IEnumerable<string> Keys => Rows.Select(row => row.Split('=')[0]);

    public static TheoryData<string> Settings => [.. Rows];

    [Fact]
    public void A_key_without_effect_changes_nothing() => Assert.Equal(Baseline([]), Run(["num.io.threads=1"]));

    [Theory]
    [Trait("Category", "Long")]
    [MemberData(nameof(Settings))]
    public void A_value_changes_the_course_of_a_cluster(string row)
    {
        var settings = row.Split(' ');
        Assert.NotEqual(Baseline(settings[1..]), Run(settings));
    }

    [Fact]
    public void A_change_of_the_number_of_fetchers_changes_the_course_of_a_cluster() =>
        Assert.NotEqual(Run([], ("num.replica.fetchers", "1")), Run([], ("num.replica.fetchers", "3")));

    [Fact]
    public void The_interval_for_regular_expressions_changes_the_course_of_a_group()
    {
        Assert.Equal(Events("600000"), Events("500000"));
        Assert.NotEqual(Events("600000"), Events("10000"));

        static long Events(string intervalMs)
        {
            using var broker = new TestBroker(("group.consumer.regex.refresh.interval.ms", intervalMs));
            broker.Run(async connection =>
            {
                await connection.FindCoordinatorAsync("g");
                var join = new ConsumerGroupHeartbeatRequest
                {
                    GroupId = "g",
                    MemberId = "m",
                    RebalanceTimeoutMs = 1,
                    SubscribedTopicRegex = "t",
                    TopicPartitions = [],
                };
                for (var i = 0; i < 3; i++)
                {
                    await connection.CallAsync(join, version: 1);
                    await broker.Delay(TimeSpan.FromSeconds(11));
                }
            });
            return broker.World.EventCount;
        }
    }

    private static Course Baseline(string[] settings) => Baselines.GetOrAdd(string.Join(' ', settings), _ => Run(settings));

    private static Course Run(string[] settings, params (string Key, string Value)[] changes)
    {
        using var cluster = TestCluster.Combined(
            3,
            [
                ("log.dirs", "/data,/b"),
                ("log.initial.task.delay.ms", "1000"),
                ("offsets.topic.num.partitions", "1"),
                .. settings.Select(setting => (setting.Split('=')[0], setting.Split('=')[1])),
            ]
        );
        cluster.Run(() => new EventfulDay(cluster).RunAsync(changes));
        return new Course(
            cluster.World.EventCount,
            cluster.World.Now,
            Enumerable.Range(1, 3).Sum(id => cluster.Machine(id).Disk.ChangeCount)
        );
    }

    private readonly record struct Course(long Events, TimeSpan Duration, int DiskChanges);

    /// <summary>
    /// Records, a throttled replica, a move between directories, a node that hangs, and a lost majority. Any request may fail.
    /// </summary>
    private sealed class EventfulDay(TestCluster cluster)
    {
        private const string Topic = "t";
        private const int Partitions = 6;

        private static readonly string[] Rates =
        [
            "leader.replication.throttled.rate",
            "follower.replication.throttled.rate",
            "replica.alter.log.dirs.io.max.bytes.per.second",
        ];

        public async Task RunAsync((string Key, string Value)[] changes)
        {
            await cluster.CreateReplicatedAsync(
                Topic,
                Partitions,
                ("leader.replication.throttled.replicas", "*"),
                ("follower.replication.throttled.replicas", "*")
            );
            using var connection = await cluster.ConnectAsync(1);
            var values = Rates
                .Select(key => (Key: key, Value: "100000"))
                .Concat(changes)
                .Select(change => new IncrementalAlterConfigsRequest.AlterableConfig { Name = change.Key, Value = change.Value });
            var request = new IncrementalAlterConfigsRequest
            {
                Resources =
                [
                    new()
                    {
                        ResourceType = ConfigResource.BrokerType,
                        ResourceName = "",
                        Configs = [.. values],
                    },
                ],
            };
            await connection.CallAsync(request, version: 1);
            await connection.CallAsync(new FindCoordinatorRequest { CoordinatorKeys = ["g"] }, version: 6);
            await WriteAsync(1, acks: -1);

            cluster.Kill(3);
            await WaitAsync(4);
            await WriteAsync(1, acks: 1);
            await cluster.Begin(3);
            await connection.CallAsync(Move("/b"), version: 2);
            await WaitAsync(15);

            foreach (var hanging in (int[])[2, 3])
            {
                cluster.Machine(hanging).Pause(TimeSpan.FromSeconds(12));
                await Task.WhenAll(CommitAsync(1), CommitAsync(5 - hanging), WriteAsync(1, acks: 1));
                await WaitAsync(15);
            }

            cluster.Kill(2);
            cluster.Kill(3);
            await connection.SendAsync(CreateTopic("u"), CreateTopicsVersion);
            await WaitAsync(5);
            await Task.WhenAll(cluster.Begin(2), cluster.Begin(3));
            await WaitAsync(5);
        }

        private Task WaitAsync(int seconds) => cluster.Delay(TimeSpan.FromSeconds(seconds));

        private static AlterReplicaLogDirsRequest Move(string directory) =>
            new()
            {
                Dirs = [new() { Path = directory, Topics = [new() { Name = Topic, Partitions = [.. Enumerable.Range(0, Partitions)] }] }],
            };

        private async Task WriteAsync(int node, short acks)
        {
            const int Count = 20 * Partitions;
            using var connection = await cluster.ConnectAsync(node);
            for (var i = 0; i < Count; i++)
                await connection.SendAsync(Produce(12, Topic, Uuid.Zero, Batches.OfSize(15_000), acks, i % Partitions), version: 12);
            for (var i = 0; i < Count; i++)
                await connection.ReceiveRawAsync();
        }

        private async Task CommitAsync(int node)
        {
            using var connection = await cluster.ConnectAsync(node);
            await connection.SendAsync(GroupRequests.Commit("g", 9, Topic, Uuid.Zero, (0, 1)), version: 9);
            await connection.ReceiveRawAsync();
        }
    }
}
