using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.DeliveryEngine;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Simulation.Disk;
using LogCluster.Simulation.Queues;

namespace LogCluster.Broker.Tests.Exchanges;

/// <summary>An exchange costs memory, reads and disk in proportion to its work.</summary>
[Trait("Category", "Slow")]
public sealed class ExchangeCostTests : IDisposable
{
    private const int ReservedBytes = 4 << 20;

    private static readonly string Kilobyte = new('x', 1_000);

    private readonly MessageBroker _node = new(
        ("connections.max.idle.ms", "3600000"),
        ("log.initial.task.delay.ms", "0"),
        ("logcluster.disk.reserved.bytes", $"{ReservedBytes}")
    );

    public ExchangeCostTests() => _node.Create("t");

    private SimulatedDisk Disk => _node.Broker.Machine.Disk;

    private long UsedBytes => _node.Meters.Read("logcluster.budget.taken", "exchanges");

    private long LeasedBytes => _node.Broker.Node.Budgets!.Bodies.LeasedBytes;

    [Fact]
    public void Exchanges_with_scattered_delays_keep_their_budget_and_then_neither_tick_nor_read()
    {
        RestartWithBudget(1 << 20);
        Create("empty", "t");
        _node.Wait(60);
        var alone = _node.CostOfWaiting(100);
        var random = new Random(1);
        for (var index = 0; index < 10; index++)
        {
            Create($"x{index}", "t");
            _node.Produce($"x{index}", Many(300, _ => [("x-delay-ms", $"{random.Next(1_000_000, 1_100_000)}")]));
            _node.Wait(0.1);
            Assert.InRange(UsedBytes, 1, 1 << 20);
        }

        _node.Wait(70);
        Assert.InRange(UsedBytes, 1, 250_000);
        Assert.InRange(_node.CostOfWaiting(100).Events, 0, alone.Events + 50);
        Assert.Equal(0, _node.CostOfWaiting(600).Reads);
        _node.Wait(331);
        Assert.Equal(3_000, _node.OffsetOf("t", -1));
    }

    [Fact]
    public void Only_exchanges_with_large_messages_wait_for_each_other()
    {
        _node.Create("scans", ("max.message.bytes", "8000000"));
        Create("large", "scans", ("exchange.delay.ms", "5000"), ("max.message.bytes", "8000000"));
        Create("small", "t");
        using (TakeLargeTurn())
        {
            _node.Produce("large", [new TextRecord("k", new string('x', 7_000_000))]);
            _node.Wait(1);
            Assert.InRange(BytesOf("large"), 0, 8_000_000);
        }

        _node.Wait(1);
        Assert.InRange(BytesOf("large"), 14_000_000, long.MaxValue);
        using (TakeLargeTurn())
        {
            _node.Produce("small", Many(1, _ => []));
            _node.Wait(10);
            Assert.Equal((1, 0), (_node.OffsetOf("t", -1), _node.OffsetOf("scans", -1)));
        }

        _node.Wait(1);
        Assert.Equal(1, _node.OffsetOf("scans", -1));

        AsyncLock.Releaser TakeLargeTurn()
        {
            AsyncLock.Releaser turn = default;
            _node.Broker.Run(async () => turn = await _node.Broker.Node.Part<ExchangePart>().Services.LargeTurns.AcquireAsync());
            return turn;
        }
    }

    [Theory]
    [InlineData("t")]
    [InlineData("t,u")]
    public void Large_messages_are_leased_only_until_they_are_delivered(string targets)
    {
        _node.Create("u");
        Create("x", targets, ("exchange.delay.ms", "5000"));
        var values = Enumerable.Range(0, 20).Select(index => new string((char)('a' + index), 500_000)).ToList();
        values.ForEach(value => _node.Produce("x", [new TextRecord("k", value)]));
        _node.Wait(1);
        Assert.InRange(LeasedBytes, 500_000, 7 << 20);

        _node.Wait(10);
        Assert.Equal(0, LeasedBytes);
        Assert.All(targets.Split(','), target => Assert.Equal(values, _node.Read(target).Select(record => record.Value)));
    }

    [Theory]
    [InlineData("t", "60000")]
    [InlineData("stuck", "0")]
    public void A_deleted_exchange_releases_its_pending_messages_and_its_shipment(string target, string delayMs)
    {
        _node.Create("stuck");
        Disk.Faults.IsFull = path => path.StartsWith("/data/stuck-0/", StringComparison.Ordinal);
        Create("x", target, ("exchange.delay.ms", delayMs));
        for (var i = 0; i < 3; i++)
            _node.Produce("x", [new TextRecord("k", new string('x', 500_000))]);
        _node.Wait(1);
        Assert.InRange(LeasedBytes, 1_000_000, 2_000_000);

        _node.Call(new DeleteTopicsRequest { TopicNames = ["x"], TimeoutMs = 5_000 }, 5);
        _node.Wait(5);
        Assert.Equal(0, LeasedBytes);
        _node.Broker.Failures.RemoveAll(failure => failure.Contains("stuck-0", StringComparison.Ordinal));
    }

    [Fact]
    public void A_burst_leaves_in_small_steps()
    {
        Create("x", "t", ("exchange.delay.ms", "5000"));
        _node.Produce("x", Enumerable.Repeat(new TextRecord("k", "v"), 20_000));
        _node.Wait(6);
        Assert.Equal(20_000, _node.OffsetOf("t", -1));
        // The histogram has one measurement for each shipment.
        Assert.InRange(_node.Meters.Read("logcluster.exchange.lateness", "x"), 20, 200);
    }

    [Fact]
    public void Abandoned_messages_are_not_written_again_and_still_find_a_commit_or_a_dead_letter_topic()
    {
        _node.Create("checks");
        Create("x", "t", ("exchange.check.topic", "checks"), ("exchange.check.attempts", "1"), ("exchange.check.interval.ms", "1000"));
        _node.Produce("x", Many(200, index => [("x-message-id", $"{index}"), ("x-action", "prepare")]));
        _node.Wait(40);
        var before = BytesOf("x");
        _node.Restart();
        _node.Wait(100);
        Assert.Equal(before, BytesOf("x"));
        _node.Produce("x", new TextRecord("k", "", ("x-message-id", "7"), ("x-action", "commit")));
        _node.Create("dead");
        _node.Wait(30);
        _node.Configure(ConfigResource.TopicType, "x", ("exchange.deadletter.topic", "dead"));
        _node.Wait(1);
        Assert.Equal((1, 199), (_node.Read("t").Count, _node.Read("dead").Count));
    }

    [Fact]
    public void A_message_for_many_targets_is_stored_once_and_reaches_them_within_the_budget()
    {
        var targets = Enumerable.Range(0, 50).Select(index => $"t{index}").ToList();
        var value = new string('x', 100_000);
        Create("x", string.Join(',', targets));
        targets[10..].ForEach(target => _node.Create(target));
        RestartWithBudget(2 << 20);
        var peakBytes = 0L;
        Disk.Faults.Writing = _ => peakBytes = Math.Max(peakBytes, UsedBytes);
        _node.Produce("x", new TextRecord("k", value));
        _node.Wait(2);
        Disk.Faults.Writing = null;
        Assert.InRange(peakBytes, value.Length, 2 << 20);
        _node.Restart();
        targets[..10].ForEach(target => _node.Create(target));
        _node.Wait(30);
        Assert.All(targets, target => Assert.Equal(value, Assert.Single(_node.Read(target)).Value));
        Assert.InRange(BytesOf("x"), 0, 3 * value.Length);
    }

    [Fact]
    public void Large_messages_of_many_exchanges_wait_on_the_disk_and_leave_within_the_budget()
    {
        RestartWithBudget(2 << 20);
        for (var index = 0; index < 30; index++)
        {
            Create($"x{index}", "late");
            _node.Produce($"x{index}", new TextRecord("k", new string('x', 100_000)));
        }

        _node.Wait(70);
        Assert.Equal(0, _node.CostOfWaiting(10).Reads);
        Assert.DoesNotContain(CollectionCensus.Of(_node.Broker.Node).Keys, name =>
            name.StartsWith("OutgoingRecord.", StringComparison.Ordinal)
        );
        _node.Restart();
        var peakBytes = 0L;
        Disk.Faults.Writing = _ => peakBytes = Math.Max(peakBytes, UsedBytes);
        _node.Create("late");
        _node.Wait(5);
        Disk.Faults.Writing = null;
        Assert.Equal(30, _node.OffsetOf("late", -1));
        Assert.InRange(peakBytes, 1, 2 << 20);
    }

    [Fact]
    public void Targets_that_lack_replicas_leave_memory_for_a_healthy_one()
    {
        using var cluster = TestCluster.Combined(3);
        var stuck = Enumerable.Range(0, 20).Select(index => $"t{index}").ToList();
        cluster.Limits = new(MemoryBytes: 16 << 20, OpenFilesMax: int.MaxValue);
        cluster.Run(async () =>
        {
            foreach (var topic in stuck)
                await cluster.CreateReplicatedAsync(topic, 1, ("min.insync.replicas", "3"));
            await cluster.CreateReplicatedAsync("z");
            await cluster.CreateReplicatedAsync("x", 1, ("exchange.type", "fanout"), ("exchange.bindings", $"{string.Join(',', stuck)},z"));
        });
        for (var node = 1; node < 3; node++)
        {
            cluster.Kill(node);
            cluster.Start(node);
            cluster.World.RunFor(TimeSpan.FromSeconds(15));
        }

        cluster.Kill(3);
        cluster.World.RunFor(TimeSpan.FromSeconds(15));
        cluster.Run(LeaderOf("x"), async connection =>
        {
            using var batch = new RecordBatchBuilder();
            var bytes = TextRecord.Write(batch, 0, [new("k", new string('x', 100_000))]);
            Assert.Equal(ErrorCode.None, (await connection.ProduceAsync("x", bytes)).ErrorCode);
        });
        cluster.World.RunFor(TimeSpan.FromSeconds(1));
        AssertArrived("z");
        cluster.Start(3);
        cluster.World.RunFor(TimeSpan.FromSeconds(15));
        stuck.ForEach(AssertArrived);

        int LeaderOf(string topic) => cluster.Image.Topics[topic].Partitions[0].Leader.Value;

        void AssertArrived(string topic) =>
            cluster.Run(LeaderOf(topic), async connection =>
                Assert.Equal(1, (await connection.CallAsync(Requests.Fetch(12, topic, default, 0), version: 12)).Only().HighWatermark)
            );
    }

    [Theory]
    [InlineData(CompressionCodec.Gzip)]
    [InlineData(CompressionCodec.Zstd)]
    public void A_compressed_backlog_stays_compressed_in_the_exchange_and_in_its_target(CompressionCodec codec)
    {
        _node.Create("source");
        var records = Many(2_000, index => [("number", $"{Math.Sqrt(index)} {Math.Cbrt(index)}")]);
        var sourceBytes = _node.ProduceCompressed("source", codec, records);
        Create("x", "late", ("exchange.source", "source:0-2000"));
        _node.Wait(1);
        _node.Restart();
        _node.Create("late");
        _node.Wait(30);
        Assert.Equal(
            records.Select(record => record["number"]),
            _node.Read("late").Select(record => record["number"]),
            StringComparer.Ordinal
        );
        Assert.InRange(BytesOf("x") + BytesOf("late"), 0, 4 * sourceBytes);
    }

    [Theory]
    [InlineData(1 << 20, false)]
    [InlineData(1 << 30, true)]
    public void A_lower_retention_empties_an_exchange_that_has_filled_its_disk(int segmentBytes, bool restarts)
    {
        _node.Configure(ConfigResource.TopicType, "t", ("compression.type", "zstd"));
        Create("x", "t", ("segment.bytes", $"{segmentBytes}"));
        _node.Produce("x", new TextRecord("k", "pending", ("x-delay-ms", "200000")));
        Disk.Faults.CapacityBytes = Disk.GetTotalBytes("/") - Disk.GetFreeBytes("/") + ReservedBytes + (12 << 20);
        var accepted = Fill(200) + Fill(1);
        var fullBytes = BytesOf("x");
        if (restarts)
            _node.Restart();
        _node.Configure(ConfigResource.TopicType, "x", ("retention.ms", "1000"));
        _node.Wait(30);
        Assert.InRange(BytesOf("x"), 0, 1 << 20);
        // The simulated disk does not count deleted files as free.
        Disk.Faults.CapacityBytes += fullBytes;
        _node.Wait(5);
        Assert.Equal(accepted, _node.OffsetOf("t", -1));
        _node.Produce("x", Many(200, _ => []));
        _node.Wait(200);
        Assert.Equal(accepted + 201, _node.OffsetOf("t", -1));
        _node.Broker.Failures.RemoveAll(failure => failure.Contains("disk.reserved.bytes", StringComparison.Ordinal));

        int Fill(int count)
        {
            var sum = 0;
            for (; _node.TryProduce("x", Many(count, _ => [])).ErrorCode == ErrorCode.None; _node.Wait(0.01))
                sum += count;
            return sum;
        }
    }

    [Fact]
    public void Retention_frees_an_exchange_that_lacks_the_replicas_to_move_its_pending_message()
    {
        using var cluster = TestCluster.Combined(3);
        var leader = 0;
        cluster.Run(async () =>
        {
            await cluster.CreateReplicatedAsync("t");
            leader = await cluster.CreateReplicatedAsync(
                "x",
                1,
                ("exchange.type", "fanout"),
                ("exchange.bindings", "t"),
                ("segment.bytes", "1048576"),
                ("retention.ms", "60000"),
                ("min.insync.replicas", "3")
            );
            using var connection = await cluster.ConnectAsync(leader);
            for (var round = 0; round < 10; round++)
            {
                using var batch = new RecordBatchBuilder();
                var records = Many(200, index => round + index == 0 ? [("x-delay-ms", "100000")] : []);
                Assert.Equal(ErrorCode.None, (await connection.ProduceAsync("x", TextRecord.Write(batch, 0, records))).ErrorCode);
                await cluster.Delay(TimeSpan.FromSeconds(1));
            }
        });
        var follower = (leader % 3) + 1;
        cluster.Kill(follower);
        cluster.World.RunFor(TimeSpan.FromSeconds(70));
        Assert.True(Fetch("x").LogStartOffset > 1_000);
        cluster.Start(follower);
        cluster.World.RunFor(TimeSpan.FromSeconds(30));
        Assert.Equal(2_000, Fetch("t").HighWatermark);

        (long LogStartOffset, long HighWatermark) Fetch(string topic)
        {
            (long, long) offsets = default;
            cluster.Run(cluster.Image.Topics[topic].Partitions[0].Leader.Value, async connection =>
            {
                var fetched = (await connection.CallAsync(Requests.Fetch(12, topic, default, 2_000), version: 12)).Only();
                offsets = (fetched.LogStartOffset, fetched.HighWatermark);
            });
            return offsets;
        }
    }

    public void Dispose() => _node.Dispose();

    private static List<TextRecord> Many(int count, Func<int, (string, string)[]> headersOf) =>
        [.. Enumerable.Range(0, count).Select(index => new TextRecord("k", Kilobyte, headersOf(index)))];

    private void Create(string name, string bindings, params (string Key, string? Value)[] settings) =>
        _node.Create(name, [("exchange.type", "fanout"), ("exchange.bindings", bindings), .. settings]);

    private void RestartWithBudget(long bytes)
    {
        _node.Broker.Limits = new(MemoryBytes: 8 * bytes, OpenFilesMax: int.MaxValue);
        _node.Restart(isClean: true);
    }

    private long BytesOf(string topic) =>
        Disk.ListFiles($"/data/{topic}-0")
            .Where(name => name.EndsWith(".log", StringComparison.Ordinal))
            .Sum(name => Disk.Stat($"/data/{topic}-0/{name}").LengthBytes);
}
