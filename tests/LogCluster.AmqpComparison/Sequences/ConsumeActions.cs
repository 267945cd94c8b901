using LogCluster.AmqpComparison.Running;

namespace LogCluster.AmqpComparison.Sequences;

/// <summary>Consumers, prefetch and acknowledgements.</summary>
internal sealed class ConsumeActions(Prefetch prefetch)
{
    public void Limit(Channel channel, Dice dice)
    {
        // RabbitMQ charges the messages of basic.get to a new global limit, and never gives that room back.
        if (prefetch == Prefetch.EachConsumer || (prefetch == Prefetch.Global && !channel.HasUsedGet))
            channel.Send("basic.qos", 0, dice.Of(0, 1, 1, 2, 3), prefetch == Prefetch.Global && dice.Percent(80));
    }

    public void Consume(Channel channel, Dice dice)
    {
        var queue = channel.Run.Resolve(dice.Queue());
        if (prefetch == Prefetch.Global && (channel.Consumers.Count > 0 || queue == "" || channel.Run.HasConsumers(queue)))
            return;
        if (channel.Consumers.Count == 0 && dice.Percent(70))
            Limit(channel, dice);
        var arguments = new Table();
        if (dice.Percent(15))
            arguments["x-priority"] = dice.Percent(10) ? "high" : dice.Of(-1, 0, 1, 5);
        var tag = dice.Percent(20) ? "" : $"c{channel.Run.StepIndex}";
        var (noLocal, noAck, exclusive, noWait) = (dice.Percent(10), dice.Percent(20), dice.Percent(8), tag != "" && dice.Percent(8));

        // In RabbitMQ a full global limit also stops consumers that never acknowledge.
        noAck &= prefetch != Prefetch.Global || (channel.Deliveries.Count == 0 && !channel.IsTransactional);
        channel.Send("basic.consume", queue, tag, noLocal, noAck, exclusive, noWait, arguments);
    }

    public static void Cancel(Channel channel, Dice dice) =>
        channel.Send("basic.cancel", channel.Consumers.Count > 0 ? dice.Of([.. channel.Consumers]).Tag : "unknown", dice.Percent(8));

    public static void Get(Channel channel, Dice dice) => channel.Send("basic.get", channel.Run.Resolve(dice.Queue()), dice.Percent(20));

    public static void Acknowledge(Channel channel, Dice dice)
    {
        var (name, deliveries) = (dice.Of("basic.ack", "basic.ack", "basic.nack", "basic.nack", "basic.reject"), channel.Deliveries);
        var (multiple, requeue, isWrong) = (name != "basic.reject" && dice.Percent(35), dice.Percent(70), dice.Percent(3));
        if (deliveries.Count == 0 && !isWrong)
            return;
        var tag =
            isWrong ? dice.Of(9_999, deliveries.UsedTag)
            : multiple && dice.Percent(20) ? 0
            : deliveries.Take(dice.Next(), multiple);
        if (tag == 0 && multiple)
            deliveries.TakeAll();
        channel.Send(name, tag, name == "basic.reject" ? requeue : multiple, requeue);
    }

    public static void Recover(Channel channel, Dice dice)
    {
        channel.Deliveries.Recover();
        channel.Send(dice.Percent(80) ? "basic.recover" : "basic.recover-async", true);
    }
}

/// <summary>The limits that a sequence uses.</summary>
internal enum Prefetch
{
    None,
    EachConsumer,

    /// <summary>Each channel and each queue has only one consumer, because several would race for the room.</summary>
    Global,
}
