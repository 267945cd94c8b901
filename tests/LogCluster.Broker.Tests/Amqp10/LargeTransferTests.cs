using LogCluster.Amqp10.Wire;
using LogCluster.Core.Buffers;
using LogCluster.Protocol.Amqp;
using LogCluster.Simulation.Amqp;

namespace LogCluster.Broker.Tests.Amqp10;

/// <summary>Tests that assembling a large message never copies more than the limit of an event loop turn at once.</summary>
public sealed class LargeTransferTests
{
    private const int TurnBytesMax = 512 << 10;

    private readonly byte[] _payload = Amqp10Client.Message(new Random(1).GetHexString(3_000_000));
    private readonly BodyPool _pool = new(idleBytesMax: 0);
    private readonly MemoryBudget _budget = new("transfers", 1 << 30);

    [Theory]
    [InlineData(500)]
    [InlineData(131_000)]
    public async Task An_announced_body_is_published_from_the_buffer_that_received_its_frames(int frameBytes)
    {
        using var delivery = Receive(frameBytes, mayReserve: true);
        var joining = delivery.JoinAsync();
        Assert.True(joining.IsCompleted);
        var (sections, body) = MessageSections.Split(await joining);
        var message = AmqpMessage.Of(AmqpMessage.RouteOf("", "scans"), new(sections.Bytes), []).PrependTo(body, _pool);
        Assert.True(message.Body.Span == body.Span);
        Assert.True(_payload.AsSpan().EndsWith(body.Span));
    }

    [Theory]
    [InlineData(5, true)]
    [InlineData(131_000, false)]
    public async Task A_body_of_unknown_size_is_joined_over_several_turns(int frameBytes, bool mayReserve)
    {
        using (var delivery = Receive(frameBytes, mayReserve))
        {
            var (outer, strand) = (SynchronizationContext.Current, new CountingContext());
            SynchronizationContext.SetSynchronizationContext(strand);
            var joining = delivery.JoinAsync();
            SynchronizationContext.SetSynchronizationContext(outer);
            Assert.True((await joining).Span.SequenceEqual(_payload));
            Assert.True(strand.TurnCount > _payload.Length / TurnBytesMax);
        }

        Assert.Equal((0, 0), (_pool.LeasedBytes, _budget.UsedBytes));
    }

    [Fact]
    public void Large_messages_with_footers_of_any_size_arrive_unchanged() =>
        Amqp10Nodes.Run(
            async (_, client, _) =>
            {
                var (sender, receiver) = (await client.SenderAsync("scans"), await client.ReceiverAsync("scans"));
                foreach (var bytes in new[] { 10, 1_500, 5_000 })
                {
                    var footer = ValueWriter.Encode(writer =>
                        writer.Describe(Descriptor.Footer).Map().Symbol("x-hash").Binary(new byte[bytes]).End()
                    );
                    byte[] message = [.. _payload, .. footer];
                    await sender.SendAsync(message);
                    Assert.True((await receiver.NextAsync()).Bytes.AsSpan().EndsWith(message));
                }
            }
        );

    private IncomingDelivery Receive(int frameBytes, bool mayReserve)
    {
        var delivery = new IncomingDelivery(default, _pool, _budget);
        foreach (var frame in _payload.Chunk(frameBytes))
        {
            var transfer = new Transfer { HasMore = delivery.SizeBytes + frame.Length < _payload.Length };
            var memoryBytes = delivery.MemoryBytesFor(transfer, frame, mayReserve);
            _budget.Charge(memoryBytes);
            delivery.Add(transfer, frame, memoryBytes);
        }

        return delivery;
    }

    private sealed class CountingContext : SynchronizationContext
    {
        public int TurnCount { get; private set; }

        public override void Post(SendOrPostCallback d, object? state)
        {
            TurnCount++;
            d(state);
        }
    }
}
