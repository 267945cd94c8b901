using LogCluster.Admin.Connections;
using LogCluster.Admin.Operations;
using LogCluster.Admin.Topics;
using LogCluster.Broker.Tests.SettingEffects;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Replication.InSync;
using LogCluster.Storage;

namespace LogCluster.Broker.Tests.Replication;

/// <summary>Trims of a partition that has records above a stalled high watermark. Node 2 is its leader, and node 3 its follower.</summary>
public sealed class StalledTrimTests : IDisposable
{
    private const int Leader = 2;
    private const int Follower = 3;
    private const sbyte TopicResource = 2;
    private static readonly TopicPartition Id = new(Trial.Topic, 0);

    private readonly Trial _trial = new([Leader, Follower], [], ("min.insync.replicas", "2"));

    private TestCluster Cluster => _trial.Cluster;

    public void Dispose() => _trial.Dispose();

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void The_trim_frees_a_full_follower_and_then_deletes_the_uncommitted_records(bool isLeaderNew)
    {
        var disk = Cluster.Machine(Follower).Disk;
        disk.Faults.FreesDeletedFiles = true;
        Produce(Leader, count: 20, acks: -1, valueBytes: 100_000);
        disk.Faults.CapacityBytes -= disk.GetFreeBytes("/") - 50_000;
        Produce(Leader, count: 5, acks: 1, valueBytes: 100_000);
        Cluster.Run(() => _trial.WaitAsync(5));
        if (isLeaderNew)
            RestartLeader();

        var plan = Plan(new OffsetPosition.Latest());
        Assert.Equal([new(Id, 0, 25)], plan.Moves);
        Assert.Contains(plan.Warnings, warning => warning is PlanWarning.UncommittedRecordsDeleted);
        Use(trim => trim.ApplyAsync(plan)).RequireComplete();

        Cluster.Run(() => _trial.WaitAsync(5));
        Assert.All([Leader, Follower], node => Assert.Equal((25, 0), (LogOf(node).LogStartOffset, LogOf(node).SizeBytes)));
    }

    [Fact]
    public void Without_a_follower_the_trim_deletes_the_committed_records_and_fails()
    {
        Stall();
        RestartLeader();

        var result = Trim(new OffsetPosition.Latest());

        var error = Assert.Throws<AdminException>(result.RequireComplete);
        Assert.Contains("uncommitted records remain", error.Message, StringComparison.Ordinal);
        Assert.Contains("min.insync.replicas", error.Message, StringComparison.Ordinal);
        Assert.Equal((3, 3), (result.Starts[Id], LogOf(Leader).LogStartOffset));

        _trial.Change(TopicResource, Trial.Topic, "min.insync.replicas", "1");
        Trim(new OffsetPosition.Latest()).RequireComplete();
        Assert.Equal(6, LogOf(Leader).LogStartOffset);
    }

    /// <summary>The console plans again when the user confirms the preview, which may be much later.</summary>
    [Theory]
    [InlineData(1)]
    [InlineData(5)]
    public void The_trim_keeps_the_records_that_a_new_leader_stored_at_the_previewed_offsets(int newCount)
    {
        Stall();
        var preview = Plan(new OffsetPosition.Latest());
        SwitchLeader(Leader, Follower);
        Cluster.Start(Leader);
        Cluster.Run(() => _trial.WaitAsync(15));
        Produce(Follower, newCount, acks: -1);

        var plan = Use(trim => trim.PlanAsync(new() { [Id] = preview.Moves[0].To!.Value }, preview.Uncommitted));
        var result = Use(trim => trim.ApplyAsync(plan));

        result.RequireComplete();
        Assert.Equal((3, 3, 3 + newCount), (result.Starts[Id], LogOf(Follower).LogStartOffset, LogOf(Follower).LogEndOffset));
    }

    [Fact]
    public void The_trim_keeps_the_records_of_an_earlier_leader_that_returns()
    {
        Stall();
        SwitchLeader(Leader, Follower);
        Produce(Follower, count: 2, acks: 1);
        var plan = Plan(new OffsetPosition.Latest());
        SwitchLeader(Follower, Leader);
        Cluster.Start(Follower);

        var result = Use(trim => trim.ApplyAsync(plan));

        Assert.Contains("other records", result.Failed[Id], StringComparison.Ordinal);
        Assert.Equal((0, 6), (LogOf(Leader).LogStartOffset, LogOf(Leader).LogEndOffset));
    }

    [Fact]
    public void Confirming_a_preview_never_adds_uncommitted_records()
    {
        Stall();

        var error = Assert.Throws<AdminException>(() => Use(trim => trim.PlanAsync(new() { [Id] = 6 })));

        Assert.Contains("not previewed", error.Message, StringComparison.Ordinal);
    }

    /// <summary>The delays cover the interval at which the leader checks whether it can withdraw.</summary>
    [Theory]
    [InlineData(0)]
    [InlineData(250)]
    [InlineData(500)]
    [InlineData(750)]
    public void A_full_leader_withdraws_only_after_its_successor_knows_the_high_watermark(int delayMs)
    {
        Stall();
        Cluster.Machine(Leader).Disk.Faults.IsFull = path => !path.Contains("__cluster_metadata", StringComparison.Ordinal);
        Cluster.Run(Leader, leader => leader.ProduceAsync(Trial.Topic, Batches.Of("rejected"), acks: 1));
        Cluster.Run(() => Cluster.Delay(TimeSpan.FromMilliseconds(2_000 + delayMs)));

        Cluster.Start(Follower);
        Cluster.Run(() => _trial.WaitAsync(10));

        var successor = PartitionOf(Follower);
        Assert.Equal((new NodeId(Follower), 6), (successor.Leadership.Leader, successor.HighWatermark.Current));
    }

    [Fact]
    public void The_trim_keeps_the_records_that_arrive_after_the_plan()
    {
        Stall();
        var plan = Plan(new OffsetPosition.Latest());
        Produce(Leader, count: 2, acks: 1);
        Cluster.Start(Follower);

        Use(trim => trim.ApplyAsync(plan)).RequireComplete();

        Assert.Equal((6, 8), (LogOf(Leader).LogStartOffset, LogOf(Leader).LogEndOffset));
    }

    /// <summary>A leader change between two requests has this effect, because a new leader's high watermark may lag.</summary>
    [Fact]
    public void The_trim_retries_when_the_high_watermark_is_lower_than_it_has_just_read()
    {
        var rules = new ObservedRules();
        Cluster.Replication = context => context with { Rules = rules };
        Stall();
        RestartLeader();
        var plan = Plan(new OffsetPosition.Latest());

        var result = Use(async trim =>
        {
            rules.Read = new();
            var trimming = trim.ApplyAsync(plan);
            await rules.Read.Task;
            PartitionOf(Leader).HighWatermark.Reset(1);
            return await trimming;
        });

        Assert.Equal((3, "uncommitted records remain"), (result.Starts.GetValueOrDefault(Id), result.Failed[Id]));
    }

    [Fact]
    public void Each_kind_of_position_selects_its_records()
    {
        var lastMs = Stall();

        Assert.Equal((5, true), TargetOf(new OffsetPosition.Since(lastMs)));
        Assert.Equal((6, true), TargetOf(new OffsetPosition.Since(lastMs + 1)));
        Assert.Equal((3, false), TargetOf(new OffsetPosition.At(3)));
        Assert.Equal((6, true), TargetOf(new OffsetPosition.At(6)));
        Assert.Equal((1, false), TargetOf(new OffsetPosition.FromEnd(2)));
        Assert.Throws<AdminException>(() => Plan(new OffsetPosition.At(7)));

        (long?, bool) TargetOf(OffsetPosition position)
        {
            var plan = Plan(position);
            return (plan.Moves[0].To, plan.Uncommitted.ContainsKey(Id));
        }
    }

    [Fact]
    public void A_compacted_topic_fails_without_a_wait()
    {
        Stall();
        _trial.Change(TopicResource, Trial.Topic, "cleanup.policy", "compact");
        var startedMs = _trial.NowMs;

        Assert.Contains("compacted", Trim(new OffsetPosition.Latest()).Failed[Id], StringComparison.Ordinal);
        Assert.InRange(_trial.NowMs - startedMs, 0, 2_000);
    }

    /// <summary>Commits three records, stops the follower, and appends three more. Returns the timestamp of the last record.</summary>
    private long Stall()
    {
        Produce(Leader, count: 3, acks: -1);
        Cluster.Stop(Follower);
        return Produce(Leader, count: 3, acks: 1);
    }

    private long Produce(int node, int count, short acks, int valueBytes = 1)
    {
        var lastMs = 0L;
        Cluster.Run(node, async leader =>
        {
            for (var i = 0; i < count; i++)
            {
                await _trial.WaitAsync(1);
                lastMs = _trial.NowMs;
                var response = await leader.ProduceAsync(Trial.Topic, Batches.Keyed(lastMs, "k", new('x', valueBytes)), acks: acks);
                Assert.Equal(ErrorCode.None, response.ErrorCode);
            }
        });
        return lastMs;
    }

    private void SwitchLeader(int from, int to)
    {
        Cluster.Stop(from);
        Cluster.Start(to);
        Cluster.Run(() => _trial.WaitAsync(15));
    }

    private void RestartLeader()
    {
        Cluster.Stop(Leader);
        Cluster.Start(Leader);
    }

    private Partition PartitionOf(int node) => Cluster.Node(node).Replicas!.Partitions.Find(Trial.Topic, 0)!;

    private PartitionLog LogOf(int node) => PartitionOf(node).Log;

    private TrimPlan Plan(OffsetPosition to) => Use(trim => trim.PlanAsync([Id], to));

    private TrimResult Trim(OffsetPosition to) => Use(async trim => await trim.ApplyAsync(await trim.PlanAsync([Id], to)));

    private TResult Use<TResult>(Func<TopicTrim, Task<TResult>> use)
    {
        TResult result = default!;
        Cluster.Run(async () =>
        {
            using var admin = Cluster.OpenAdmin(1);
            result = await use(new(admin));
        });
        return result;
    }

    private sealed class ObservedRules : InSyncRules
    {
        /// <summary>Completes when the leader reports its high watermark to a trim.</summary>
        public TaskCompletionSource? Read { get; set; }

        public override bool IsStalled(bool hasEnoughInSync)
        {
            Read?.TrySetResult();
            return base.IsStalled(hasEnoughInSync);
        }
    }
}
