using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol.Amqp;
using LogCluster.Simulation.Amqp;
using static LogCluster.Simulation.Amqp.Amqp10Client;

namespace LogCluster.Broker.Tests.Amqp10;

/// <summary>The state that selectors add to a queue must not grow with the number of consumed messages.</summary>
[Trait("Category", "Slow")]
public sealed class SelectorStateTests
{
    [Fact]
    public void Transaction_markers_between_selected_messages_leave_no_state_and_are_not_counted() =>
        Knob.With(
            (name, _, real) => name.EndsWith("OpenRecordsMax", StringComparison.Ordinal) ? 50 : real,
            () =>
                Amqp10Nodes.Run(
                    async (broker, client, channel) =>
                    {
                        var sender = await client.SenderAsync(await channel.DeclareAsync("jobs"));
                        var audit = await client.SenderAsync(await channel.DeclareAsync("audit"));
                        await sender.SendNumbersAsync(100);
                        var selecting = await client.AttachAsync(JmsSource("jobs", "n IS NULL"));

                        for (var i = 0; i < 100; i++)
                        {
                            var transaction = await Amqp10Transaction.DeclareAsync(client);
                            await transaction.SendAsync(sender, "selected");
                            await transaction.SendAsync(audit, "sent");
                            Assert.Null(await transaction.DischargeAsync());
                            Assert.Equal(["selected"], await selecting.TakeAsync());
                        }

                        await broker.Delay(Amqp10Nodes.Moment);
                        var census = CollectionCensus.Of(broker.Node);
                        Assert.InRange(census["StateRanges._before"] + census["StateRanges._behind"], 0, 20);
                        Assert.Equal(100, await channel.CountAsync("jobs"));
                        Assert.Equal(100, (await channel.DrainAsync("jobs")).Count);
                    }
                )
        );

    [Fact]
    public void The_correlation_index_shrinks_when_its_messages_are_consumed() =>
        Amqp10Nodes.Run(
            async (broker, client, channel) =>
            {
                var sender = await client.SenderAsync(await channel.DeclareAsync("replies"));
                await sender.SendNumbersAsync(5_000, Composite(Descriptor.Properties, [.. new object?[5], "stale"]));
                var requester = await client.AttachAsync(JmsSource("replies", "JMSCorrelationID = 'lost'"));
                Assert.Empty(await requester.TakeAsync());
                await requester.DetachAsync();
                Assert.Equal(5_000, CollectionCensus.Of(broker.Node)["CorrelationIndex._offsets"]);

                await channel.CallAsync("queue.purge", "replies");
                await broker.Delay(Amqp10Nodes.Moment);

                Assert.Equal(0, CollectionCensus.Of(broker.Node)["CorrelationIndex._offsets"]);
            }
        );
}
