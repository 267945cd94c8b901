using LogCluster.Broker.Tests.SettingEffects;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Networking;
using LogCluster.Node.Replication;
using LogCluster.Node.Runtime;
using LogCluster.Replication.InSync;
using LogCluster.Simulation;
using LogCluster.Simulation.Disk;
using LogCluster.Storage;
using Microsoft.Extensions.Logging.Abstractions;

namespace LogCluster.Broker.Tests.Replication;

/// <summary>Defects that a cluster on simulated machines cannot show, because their clocks stand still while code runs.</summary>
public sealed class ReplicaFetcherTests
{
    private const string Directory = "/t-0";
    private static readonly (NodeId Self, NodeId Leader) Nodes = (new NodeId(1), new NodeId(2));
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(25);

    /// <summary>More than half of the pause, so that the pause ends between two looks at the clock.</summary>
    private static readonly TimeSpan Step = TimeSpan.FromMilliseconds(20);

    /// <summary>The first pauses may end at other moments.</summary>
    private const int Attempts = 10;

    [Fact]
    public async Task A_pause_that_ends_while_the_fetcher_looks_at_the_clock_does_not_stop_it()
    {
        var time = new PassingTime();
        var settings = new FetcherSettings("PLAINTEXT", 1, 1, 1_000, 1_000, Pause, BackoffMax: Pause, Timeout: Pause);
        // The leader has no address yet, so every fetch fails.
        var brokers = new ImageBrokers(Nodes.Self);
        var network = new SimulatedWorld(1).AddNode("follower").Network;
        using var client = new PeerClient(network, "fetcher", time);
        using var fetcher = new ReplicaFetcher(
            new ReplicaSource(Nodes.Self, Nodes.Leader, brokers, settings, client),
            settings,
            new ReplicationQuota(time, 1, Pause),
            network,
            (_, _) => { },
            time,
            NullLogger.Instance
        );
        using var loops = new BackgroundLoops(new NodeFailures(time, NullLogger.Instance), time);
        using var log = PartitionLog.Open(NewDisk(), Directory, new TopicPartition("t", 0), LogConfig.Default, new LogOpenOptions());
        var leadership = new PartitionLeadership(Nodes.Leader, new LeaderEpoch(0), 0, [Nodes.Self, Nodes.Leader], [Nodes.Leader]);
        fetcher.Follow(
            new Partition(new Uuid(1), log, PartitionSettings.Default, leadership, new ReplicationContext(Nodes.Self, time, brokers)),
            leadership.Epoch
        );

        fetcher.Start(loops, network);

        await time.Waited.Task.WaitAsync(TimeSpan.FromSeconds(30));
        await fetcher.StopAsync();
    }

    [Fact]
    public void A_response_that_arrives_while_the_fetcher_handles_another_wakeup_is_not_lost()
    {
        Action? preempt = null;
        using var probe = new ProbeOverride(usual => usual with { Node = new() { InterleaveFetcher = () => preempt?.Invoke() } });
        using var trial = new Trial([1, 2], [("min.insync.replicas", "2")]);
        var cluster = trial.Cluster;
        cluster.Run(() => trial.PutAsync());

        // A new partition causes two overlapping fetches, so the first response wakes the fetcher while it awaits the second. After some
        // wakeups, its thread stands still until the long poll has ended.
        void Preempt()
        {
            if (cluster.World.Random.Next(2) == 0)
                cluster.World.RunFor(TimeSpan.FromSeconds(1));
        }

        cluster.Run(1, async connection =>
        {
            for (var i = 0; i < 20; i++)
            {
                preempt = Preempt;
                var request = Requests.CreateTopic($"other{i}", partitions: -1);
                (request.Topics[0].ReplicationFactor, request.Topics[0].Assignments) = (-1, [new() { BrokerIds = [1, 2] }]);
                await connection.CallAsync(request, Requests.CreateTopicsVersion);
                await trial.WaitAsync(3);
                preempt = null;
                await trial.WaitAsync(2);
                Assert.Equal(ErrorCode.None, (await connection.ProduceAsync(Trial.Topic, Batches.Of("a"))).ErrorCode);
            }
        });
    }

    private static SimulatedDisk NewDisk()
    {
        var disk = new SimulatedDisk(1);
        disk.CreateDirectory(Directory);
        return disk;
    }

    /// <summary>Each look at this clock takes time, and a wait takes none.</summary>
    private sealed class PassingTime : TimeProvider
    {
        private long _now;
        private int _waits;

        public TaskCompletionSource Waited { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public override long TimestampFrequency => TimeSpan.TicksPerSecond;

        public override long GetTimestamp() => Interlocked.Add(ref _now, Step.Ticks);

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
        {
            if (dueTime == Timeout.InfiniteTimeSpan)
                return base.CreateTimer(callback, state, dueTime, period);
            Interlocked.Add(ref _now, dueTime.Ticks);
            if (Interlocked.Increment(ref _waits) == Attempts)
                Waited.SetResult();
            return base.CreateTimer(callback, state, TimeSpan.FromMilliseconds(1), Timeout.InfiniteTimeSpan);
        }
    }
}
