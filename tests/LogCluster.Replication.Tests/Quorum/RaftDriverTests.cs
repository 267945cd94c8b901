using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Replication.Quorum;
using LogCluster.Simulation;
using LogCluster.Storage;

namespace LogCluster.Replication.Tests.Quorum;

/// <summary>Tests the real driver with real logs, which the simulator of the quorum does not have.</summary>
public sealed class RaftDriverTests
{
    private const int Seeds = 60;
    private const int Acts = 60;

    private static Memory<byte> Batch(RaftDriver raft, long value)
    {
        using var batch = new RecordBatchBuilder { BaseOffset = raft.LogEndOffset };
        batch.Append(1_000, default, BitConverter.GetBytes(value));
        return batch.Build().ToArray();
    }

    private static List<long> Values(PartitionLog log)
    {
        var values = new List<long>();
        using var cursor = new LogCursor(log, 0);
        while (cursor.MoveNext())
        {
            if (cursor.Header.IsControl)
                continue;
            using var records = new RecordReader(cursor.View);
            while (records.MoveNext())
                values.Add(BitConverter.ToInt64(records.Current.Value.Span));
        }

        Assert.Equal(ErrorCode.None, cursor.Error);
        return values;
    }

    [Fact]
    public void Three_replicas_elect_a_leader_and_replicate_its_records()
    {
        var cluster = new DriverCluster(new SimulatedWorld(1), 3);
        cluster.Until(() => cluster.Leader is not null, "an election");
        cluster.Leader!.Do(raft => Assert.Equal(3, raft.TryAppend(Batch(raft, 42))));
        cluster.Until(() => cluster.Replicas.All(replica => replica.Raft!.HighWatermark.Current == 4), "replication");
        Assert.All(cluster.Replicas, replica => Assert.Equal([42], Values(replica.Log!)));
    }

    /// <summary>The leader holds the followers' fetches, but a new record must release them at once.</summary>
    [Fact]
    public void Waiting_fetches_commit_a_record()
    {
        var world = new SimulatedWorld(3);
        var cluster = new DriverCluster(world, 3);
        cluster.Until(() => cluster.Leader is not null, "an election");
        for (var value = 0; value < 10; value++)
        {
            world.RunFor(TimeSpan.FromMilliseconds(world.Random.Next(900, 1_500)));
            var end = cluster.Leader!.Raft!.LogEndOffset;
            var since = world.Now;
            cluster.Leader.Do(raft => raft.TryAppend(Batch(raft, value)));
            cluster.Until(() => cluster.Leader!.Raft!.HighWatermark.Current > end, "the commit");
            Assert.InRange((world.Now - since).TotalMilliseconds, 0, 20);
        }
    }

    [Fact]
    public void A_killed_leader_is_replaced_long_before_the_fetch_timeout()
    {
        var world = new SimulatedWorld(2);
        var cluster = new DriverCluster(world, 3);
        cluster.Until(() => cluster.Leader is not null, "an election");
        cluster.Leader!.Do(raft => raft.TryAppend(Batch(raft, 1)));
        cluster.Until(() => cluster.Replicas.All(replica => replica.Raft!.HighWatermark.Current == 4), "replication");
        var killed = cluster.Leader;
        killed.Crash(powerLoss: false);
        var since = world.Now;
        cluster.Until(() => cluster.Leader is { } leader && leader != killed && leader.Raft!.HighWatermark.Current > 4, "a failover");
        Assert.InRange((world.Now - since).TotalSeconds, 0, 4);
    }

    /// <summary>After kills, power losses and appends, all logs must have all committed records in the same order.</summary>
    [Fact]
    public void Committed_records_survive_kills_and_power_losses()
    {
        for (var seed = 1; seed <= Seeds; seed++)
            Survive(seed);
    }

    private static void Survive(int seed)
    {
        var world = new SimulatedWorld(seed);
        var cluster = new DriverCluster(world, world.Random.Next(2) == 0 ? 3 : 5);
        var committed = new List<(long Offset, long Value)>();
        var next = 0L;
        for (var act = 0; act < Acts; act++)
        {
            switch (world.Random.Next(6))
            {
                case 0:
                    var victim = cluster.Replicas[world.Random.Next(cluster.Replicas.Count)];
                    victim.Crash(powerLoss: world.Random.Next(2) == 0);
                    victim.Start();
                    break;
                case 1:
                    cluster.Leader?.Do(raft => raft.Resign());
                    break;
                default:
                    var value = next++;
                    cluster.Leader?.Do(raft =>
                    {
                        if (raft.TryAppend(Batch(raft, value)) is { } offset)
                            _ = NoteAsync(raft, offset, value, committed);
                    });
                    break;
            }

            world.RunFor(TimeSpan.FromMilliseconds(world.Random.Next(1_000)));
        }

        cluster.Until(() => cluster.Leader is not null, "an election");
        cluster.Leader!.Do(raft => raft.TryAppend(Batch(raft, next)));
        cluster.Until(
            () =>
                cluster.Replicas.All(replica =>
                    replica.Raft is { } raft && raft.HighWatermark.Current == cluster.Leader?.Raft!.LogEndOffset
                ),
            "catching up"
        );
        var values = Values(cluster.Replicas[0].Log!);
        Assert.All(cluster.Replicas, replica => Assert.Equal(values, Values(replica.Log!)));
        Assert.Equal(
            committed.OrderBy(record => record.Offset).Select(record => record.Value),
            values.Where(value => committed.Exists(record => record.Value == value))
        );
    }

    private static async Task NoteAsync(RaftDriver raft, long offset, long value, List<(long Offset, long Value)> committed)
    {
        var epoch = raft.LeaderEpoch;
        if (
            await raft.HighWatermark.WaitForAsync(offset + 1, TimeSpan.FromSeconds(10)) == LogCluster.Core.Waiting.WaitOutcome.Reached
            && raft.LeaderEpoch == epoch
        )
            committed.Add((offset, value));
    }

    [Fact]
    public void A_decision_for_another_log_end_offset_is_not_appended()
    {
        var cluster = new DriverCluster(new SimulatedWorld(3), 1);
        cluster.Until(() => cluster.Leader is not null, "an election");
        cluster.Leader!.Do(raft =>
        {
            var late = Batch(raft, 1);
            Assert.NotNull(raft.TryAppend(Batch(raft, 2)));
            Assert.Null(raft.TryAppend(late));
        });
    }
}
