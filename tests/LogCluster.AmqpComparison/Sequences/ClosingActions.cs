using LogCluster.AmqpComparison.Running;
using LogCluster.AmqpComparison.Wire;

namespace LogCluster.AmqpComparison.Sequences;

/// <summary>The right and the wrong ways to end a channel or a connection.</summary>
internal static class ClosingActions
{
    public static void CloseChannel(Channel channel, Dice dice) => channel.Send("channel.close", dice.Of(200, 0, 541));

    public static void EndConnection(Channel channel, Dice dice)
    {
        // Channels that end together race for each other's messages.
        if (channel.Client.Channels.Count > 1)
            return;
        var (client, content) = (channel.Client, Content.Of([1], []));
        dice.Weighted<Action>(
            (8, () => client.Unopened(0).Send("connection.close", 200)),
            (1, () => client.Unopened(0).Send("connection.open", "/")),
            (1, () => client.Unopened(0).Send(dice.Of("channel.open", "basic.qos"))),
            (1, () => client.Unopened(Client.ObserverNumber + 1).Send(dice.Of("channel.close", "tx.select"))),
            (1, () => channel.Send("channel.open")),
            (1, () => channel.Send("channel.flow", false)),
            (1, () => channel.Send(dice.Of("basic.qos-ok", "queue.bind-ok", "connection.close"))),
            (1, () => channel.Send("basic.qos", 1000)),
            (1, () => channel.Send("basic.recover", false)),
            (3, ReuseTag),
            (1, () => channel.Publish("", "a", content, immediate: true)),
            (1, () => channel.Send("basic.publish")),
            (1, () => channel.SendFrame(dice.Of(Connection.HeaderFrame, Connection.BodyFrame), content.Header)),
            (1, () => channel.SendFrame(dice.Of<byte>(Connection.HeartbeatFrame, 9), [])),
            (1, () => channel.SendFrame(Connection.MethodFrame, Method.Encode("queue.declare")[..^2]))
        )();

        void ReuseTag()
        {
            if (channel.Consumers is [var first, ..])
                channel.Send("basic.consume", channel.Run.Resolve(dice.Of(Dice.Queues)), first.Tag);
        }
    }
}
