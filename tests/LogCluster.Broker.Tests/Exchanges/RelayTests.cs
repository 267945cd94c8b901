using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Rules;
using LogCluster.Simulation.Queues;

namespace LogCluster.Broker.Tests.Exchanges;

/// <summary>Two client libraries put one key into different partitions of an exchange. Each test lets either of them begin.</summary>
public sealed class RelayTests : IDisposable
{
    private const int PartitionCount = 7;
    private static readonly int[] Usual = UsualPartitions.Of("order"u8, PartitionCount);

    private readonly MessageBroker _node = new();

    public RelayTests()
    {
        _node.Create("a");
        _node.Use(connection =>
            connection.CreateTopicAsync(
                "x",
                PartitionCount,
                ("exchange.type", "fanout"),
                ("exchange.bindings", "a"),
                ("exchange.delay.ms", "20000"),
                ("exchange.deduplication.window.ms", "5000")
            )
        );
    }

    public static TheoryData<int, int> Orders => new() { { Usual[0], Usual[1] }, { Usual[1], Usual[0] } };

    [Theory]
    [MemberData(nameof(Orders))]
    public void A_cancellation_arrives_although_the_node_dies_at_once(int one, int other)
    {
        Put(one, "cancelled");
        Put(other, "", "cancel");
        _node.Restart();
        Assert.Empty(Arrived());
    }

    [Theory]
    [MemberData(nameof(Orders))]
    public void A_late_relay_spares_a_later_message(int one, int other)
    {
        var cancelledMs = _node.NowMs;
        _node.Wait(1);
        Put(one, "later");
        RelayCancellation(other, one, cancelledMs);
        Assert.Equal(["later"], Arrived());
    }

    [Theory]
    [MemberData(nameof(Orders))]
    public void Of_two_replacements_the_later_one_stays(int one, int other)
    {
        Put(one, "first", "replace");
        _node.Wait(0.001);
        Put(other, "second", "replace");
        Assert.Equal(["second"], Arrived());
    }

    [Fact]
    public void Of_two_replacements_whose_relays_cross_one_stays()
    {
        using var batch = new RecordBatchBuilder();
        var bytes = TextRecord.Write(batch, _node.NowMs, [new("order", "v", ("x-message-id", "1"), (QueueHeaders.Action, "replace"))]);
        var request = new ProduceRequest { Acks = 1, TopicData = [new() { Name = "x" }] };
        foreach (var partition in Usual)
            request.TopicData[0].PartitionData.Add(new() { Index = partition, Records = bytes });
        _node.Call(request, version: 12);
        Assert.Single(Arrived());
    }

    [Theory]
    [MemberData(nameof(Orders))]
    public void A_duplicate_is_dropped_although_its_delay_is_longer_than_the_window(int one, int other)
    {
        Put(one, "twice");
        Put(other, "twice");
        Assert.Equal(["twice"], Arrived());
        Put(other, "after the window");
        Assert.Equal(["twice", "after the window"], Arrived());
    }

    [Theory]
    [MemberData(nameof(Orders))]
    public void A_resend_that_overtakes_the_cancellation_is_no_duplicate(int one, int other)
    {
        Put(one, "cancelled");
        var cancelledMs = _node.NowMs;
        _node.Wait(1);
        Put(one, "resent");
        RelayCancellation(other, one, cancelledMs);
        Assert.Equal(["resent"], Arrived());
    }

    [Fact]
    public void A_message_that_has_become_too_large_for_a_relay_arrives_and_stops_no_other()
    {
        var large = Convert.ToHexString([.. Enumerable.Range(0, 20_000).Select(number => (byte)(number * number / 7))]);
        Put(Usual[1], large);
        _node.Configure(ConfigResource.TopicType, "x", ("max.message.bytes", "10000"));
        _node.Wait(6);
        Put(Usual[1], "small");
        Assert.Equal([large, "small"], Arrived());
    }

    [Fact]
    public void The_window_of_a_half_message_begins_at_its_commit()
    {
        _node.Create("checks");
        _node.Configure(ConfigResource.TopicType, "x", ("exchange.check.topic", "checks"));
        Put(Usual[1], "twice", "prepare");
        _node.Wait(10);
        Put(Usual[1], "", "commit");
        Put(Usual[0], "twice");
        Assert.Equal(["twice"], Arrived());
    }

    [Fact]
    public void A_relayed_message_arrives_on_time_with_its_own_headers_and_origin()
    {
        var dueMs = _node.NowMs + 20_000;
        Put(Usual[1], "v");
        _node.Wait(21);
        var record = Assert.Single(_node.Read("a"));
        Assert.Equal([("x-message-id", "1"), (QueueHeaders.Origin, $"x:{Usual[1]}:0:a")], record.Headers);
        Assert.InRange(record.TimestampMs - dueMs, 0, 200);
    }

    [Fact]
    public void A_client_cannot_send_a_relay() =>
        Assert.Contains(
            "only the cluster",
            _node.TryProduce("x", Cancellation(from: 1, _node.NowMs)).ErrorMessage,
            StringComparison.Ordinal
        );

    public void Dispose() => _node.Dispose();

    private void Put(int partition, string value, string? action = null) =>
        Append(
            partition,
            new("order", value, action is null ? [("x-message-id", "1")] : [("x-message-id", "1"), (QueueHeaders.Action, action)])
        );

    private static TextRecord Cancellation(int from, long cancelledMs) =>
        new(
            "0",
            "order",
            ("x-message-id", "1"),
            (QueueHeaders.Action, "cancel"),
            (QueueHeaders.Relay, $"{cancelledMs}"),
            (QueueHeaders.Origin, $"x:{from}:0:x")
        );

    /// <summary>Without an authorizer the client id makes a node.</summary>
    private void RelayCancellation(int from, int to, long cancelledMs)
    {
        _node.Use(connection => Task.FromResult(connection.ClientId = "exchanges-2"));
        Append(to, Cancellation(from, cancelledMs));
    }

    private void Append(int partition, TextRecord record)
    {
        using var batch = new RecordBatchBuilder();
        var bytes = TextRecord.Write(batch, _node.NowMs, [record]);
        Assert.Equal(ErrorCode.None, _node.Use(connection => connection.ProduceAsync("x", bytes, partition: partition)).ErrorCode);
    }

    private List<string> Arrived()
    {
        _node.Wait(25);
        return _node.Read("a").ConvertAll(record => record.Value);
    }
}
