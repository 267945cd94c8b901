using LogCluster.AmqpComparison.Wire;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Simulation.Amqp;

namespace LogCluster.Broker.Tests.Amqp;

/// <summary>An operator resets the queue jobs forwards, or skips one of its messages. Each body is the offset of its message.</summary>
[Trait("Category", "Slow")]
public sealed class AmqpResetTests : IDisposable
{
    private readonly MessageBroker _node = new(AmqpNodes.Listener);

    /// <summary>The name of its group, and of its topic.</summary>
    private string _group = "";

    public void Dispose() => _node.Dispose();

    [Theory]
    [InlineData(0)]
    [InlineData(3)]
    public void Only_a_reset_backwards_brings_acknowledged_messages_back_or_flags_the_backlog(int priorityMax)
    {
        Declare(priorityMax, count: 30, []);
        _node.Broker.RunAmqp(async channel =>
        {
            for (var offset = 0; offset < 10; offset++)
            {
                var message = (await channel.GetAsync("jobs"))!;
                if (offset is not (0 or 5))
                    channel.Ack(message);
            }

            await channel.CloseAsync();
        });
        _node.Wait(5);
        Alter(new() { StartOffset = 1 });
        Alter(new() { StartOffset = 5 });
        Assert.Equal([(5, true), .. Enumerable.Range(10, 20).Select(offset => (offset, false))], Drain());
        Alter(new() { StartOffset = 27 });
        Assert.Equal([(27, true), (28, true), (29, true)], Drain());
    }

    [Theory]
    [InlineData(0, "ack")]
    [InlineData(0, "requeue")]
    [InlineData(0, "reject")]
    [InlineData(3, "ack")]
    [InlineData(3, "requeue")]
    [InlineData(3, "reject")]
    public void A_skip_ends_one_message_although_a_held_consumer_settles_it_later(int priorityMax, string verdict)
    {
        Declare(priorityMax, count: 5, AmqpDeadLetterTests.Into("parked"));
        var (consumer, poison) = ((AmqpChannel)null!, (Method)null!);
        _node.Broker.RunAmqp(async channel =>
        {
            await (consumer = channel).DeclareAsync("parked");
            await channel.ConsumeAsync("jobs", prefetch: 2);
            await channel.NextAsync();
            channel.Reject(await channel.NextAsync(), requeue: true);
            poison = await channel.NextAsync();
        });
        _node.Configure(ConfigResource.GroupType, _group, ("consumption.held", "true"));
        _node.Wait(5);
        Assert.Equal(1, Outline().SuspectOffset);
        Alter(new() { StartOffset = -1, SkippedOffset = 1 });
        _node.Broker.Run(async () =>
        {
            if (verdict == "ack")
                consumer.Ack(poison);
            else
                consumer.Reject(poison, requeue: verdict == "requeue");
            await consumer.CloseAsync();
        });
        _node.Configure(ConfigResource.GroupType, _group, ("consumption.held", "false"));
        _node.Wait(2);
        Assert.Equal([(0, true), (2, false), (3, false), (4, false)], Drain());
        Assert.Empty(Drain("parked"));
    }

    [Theory]
    [InlineData(0, 3)]
    [InlineData(3, 3)]
    [InlineData(0, 3_000)]
    [InlineData(3, 3_000)]
    public void Dead_letters_that_a_reset_passes_arrive_once(int priorityMax, int deadCount)
    {
        _node.Create("narrow", ("max.message.bytes", "70"));
        Declare(priorityMax, deadCount + 2, new() { ["x-dead-letter-exchange"] = "amq.fanout" });
        _node.Broker.RunAmqp(async channel =>
        {
            await channel.BindAsync(await channel.DeclareAsync("stuck", new() { ["x-topic"] = "narrow" }), "amq.fanout");
            await channel.BindAsync(await channel.DeclareAsync("healthy"), "amq.fanout");
            var tag = await channel.ConsumeAsync("jobs", prefetch: deadCount);
            var deliveries = new List<Method>();
            while (deliveries.Count < deadCount)
                deliveries.Add(await channel.NextAsync());
            await channel.CallAsync("basic.cancel", tag);
            deliveries.ForEach(delivery => channel.Reject(delivery, requeue: false));
        });
        _node.Wait(5);
        Alter(new() { StartOffset = deadCount + 1 });
        _node.Configure(ConfigResource.TopicType, "narrow", ("max.message.bytes", "1000000"));
        _node.Wait(10);
        Assert.Equal([(deadCount + 1, false)], Drain());
        Assert.Equal(Enumerable.Range(0, deadCount).Select(offset => $"{offset}"), _node.Read("narrow").Select(record => record.Value));
        _node.Broker.RunAmqp(async channel => Assert.Equal(deadCount, await channel.CountAsync("healthy")));
    }

    [Fact]
    public void A_skip_reaches_a_message_that_has_overtaken_others_and_none_that_the_queue_has_not_read()
    {
        Declare(priorityMax: 3, count: 2, []);
        _node.Broker.RunAmqp(async channel =>
        {
            await channel.PublishAsync("", "jobs", "2", new() { ["priority"] = 3 });
            channel.Reject((await channel.GetAsync("jobs"))!, requeue: true);
        });
        _node.Wait(5);
        Assert.Equal(2, Outline().SuspectOffset);
        Alter(new() { StartOffset = -1, SkippedOffset = 9 }, ErrorCode.InvalidRequest);
        Alter(new() { StartOffset = -1, SkippedOffset = 2 });
        Assert.Equal([(0, false), (1, false)], Drain());
    }

    private void Declare(int priorityMax, int count, Table arguments)
    {
        if (priorityMax > 0)
            arguments["x-max-priority"] = priorityMax;
        _node.Broker.RunAmqp(async channel =>
            await channel.FillAsync(await channel.DeclareAsync("jobs", arguments), Enumerable.Range(0, count).Select(offset => $"{offset}"))
        );
        _group = Assert.Single(_node.Call(new ListGroupsRequest(), version: 5).Groups).GroupId;
    }

    private void Alter(AlterShareGroupOffsetsRequest.AlterShareGroupOffsetsRequestPartition change, ErrorCode expected = ErrorCode.None)
    {
        var request = new AlterShareGroupOffsetsRequest
        {
            GroupId = _group,
            Topics = [new() { TopicName = _group, Partitions = [change] }],
        };
        Assert.Equal(expected, _node.Call(request, version: 0).ErrorCode);
        _node.Wait(5);
    }

    private QueueOutline Outline()
    {
        var request = new DescribeShareGroupOffsetsRequest { Groups = [new() { GroupId = _group, Topics = null }], WantsOutlines = true };
        var notes = VersionPrefix.Decode<QueueNotes>(_node.Call(request, version: 1).Groups[0].Topics[0].Partitions[0].Notes);
        return VersionPrefix.Decode<QueueOutline>(notes!.Outline)!;
    }

    private List<(int Offset, bool IsRedelivered)> Drain(string queue = "jobs")
    {
        List<(int, bool)> messages = [];
        _node.Broker.RunAmqp(async channel =>
        {
            while (await channel.GetAsync(queue, noAck: true) is { } message)
                messages.Add((int.Parse(message.Content!.Body, provider: null), message.Has("redelivered")));
        });
        _node.Wait(1);
        return messages;
    }
}
