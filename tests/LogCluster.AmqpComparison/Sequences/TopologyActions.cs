using LogCluster.AmqpComparison.Running;

namespace LogCluster.AmqpComparison.Sequences;

/// <summary>
/// Methods of exchanges and queues. Most choices come from the seed of the sequence, so a declaration usually repeats an earlier one, and
/// an unbind meets a binding.
/// </summary>
internal sealed class TopologyActions(int seed)
{
    public const int BindingCount = 8;

    /// <summary>It gets nothing but dead letters, which would race with publishes.</summary>
    public const string DeadQueue = "$dead";

    public void DeclareExchange(Channel channel, Dice dice, string name, bool isUsual)
    {
        var shape = isUsual ? Usual(name) : dice;
        var arguments = new Table();
        if (shape.Percent(25))
            arguments["alternate-exchange"] = !isUsual && dice.Percent(20) ? 1 : channel.Run.Resolve(shape.Exchange());
        if (dice.Percent(10))
            arguments["unknown"] = dice.Next(2);
        var type = !isUsual && dice.Percent(15) ? "unknown" : shape.Of("direct", "fanout", "topic", "headers");
        var (durable, autoDelete, isInternal) = (shape.Percent(50), shape.Percent(20), shape.Percent(4));
        channel.Send(
            "exchange.declare",
            channel.Run.Resolve(name),
            type,
            false,
            durable,
            autoDelete,
            isInternal,
            dice.Percent(8),
            arguments
        );
    }

    public void DeclareQueue(Channel channel, Dice dice, string name, bool isUsual)
    {
        var shape = isUsual ? Usual(name) : dice;
        var arguments = new Table();
        if (shape.Percent(12))
            arguments["x-single-active-consumer"] = shape.Percent(85);
        if (shape.Percent(10))
            arguments["x-expires"] = (dice.Of('I', 'l'), 3_600_000);
        if (dice.Percent(15))
            arguments[dice.Of("x-queue-type", "unknown", "x-unknown")] = "classic";
        var (durable, exclusive, autoDelete) = (shape.Percent(55), shape.Percent(12), shape.Percent(30));

        if (seed % 3 == 0)
            AddTerms(arguments, channel, shape, name);
        if (!isUsual && dice.Percent(10))
            arguments[dice.Of("x-message-ttl", "x-max-length", "x-max-length-bytes", "x-max-priority", "x-overflow", "x-delivery-limit")] =
                dice.Of<object>(-1, "wrong");
        // RabbitMQ's channel crashes on an unknown type for a queue without a name.
        var third = name == "" ? "x-expires" : "x-queue-type";
        if (!isUsual && dice.Percent(25))
            arguments[dice.Of("x-expires", "x-single-active-consumer", third)] = dice.Of<object>(0, -1, "wrong");
        else if (!isUsual && (!durable || exclusive || autoDelete) && dice.Percent(15))
            arguments["x-queue-type"] = "quorum";
        var noWait = name.StartsWith('$') && dice.Percent(8);
        channel.Send("queue.declare", channel.Run.Resolve(name), false, durable, exclusive, autoDelete, noWait, arguments);
    }

    /// <param name="verb">"bind" or "unbind".</param>
    public void Binding(Channel channel, Dice dice, string verb, int index)
    {
        var shape = Usual($"{index}");
        var (source, key) = (channel.Run.Resolve(shape.Exchange()), shape.Pattern());
        var arguments = shape.Percent(60) ? shape.Headers() : [];
        if (shape.Percent(40))
            arguments["x-match"] = shape.Percent(93)
                ? shape.Of("all", "any", "any", "all-with-x", "any-with-x")
                : shape.Of<object>("some", 1);
        if (dice.Percent(30))
            arguments = arguments.Reverse().ToDictionary();
        if (shape.Percent(25))
            channel.Send($"exchange.{verb}", channel.Run.Resolve(shape.Exchange()), source, key, dice.Percent(8), arguments);
        else if (verb == "bind")
            channel.Send("queue.bind", channel.Run.Resolve(shape.Queue()), source, key, dice.Percent(8), arguments);
        else
            channel.Send("queue.unbind", channel.Run.Resolve(shape.Queue()), source, key, arguments);
    }

    public void Any(Channel channel, Dice dice)
    {
        var exchange = dice.Percent(90) ? dice.Exchange() : dice.Of("amq.direct", "amq.fanout", "amq.topic", "amq.headers", "amq.match");
        var (queue, run) = (dice.Queue(), channel.Run);
        dice.Weighted<Action>(
            (3, () => DeclareExchange(channel, dice, exchange, dice.Percent(60))),
            (4, () => DeclareQueue(channel, dice, queue, dice.Percent(60))),
            (1, () => DeclareQueue(channel, dice, "", isUsual: false)),
            (4, () => Binding(channel, dice, "bind", dice.Next(BindingCount + 2))),
            (3, () => Binding(channel, dice, "unbind", dice.Next(BindingCount + 2))),
            (1, () => channel.Send("exchange.declare", run.Resolve(exchange), dice.Of("", "topic"), true)),
            (1, () => channel.Send("exchange.delete", run.Resolve(exchange), dice.Percent(50), dice.Percent(8))),
            (1, () => channel.Send("queue.declare", run.Resolve(queue), true, dice.Percent(50), dice.Percent(50))),
            (2, () => channel.Send("queue.purge", run.Resolve(queue), dice.Percent(8))),
            (2, () => channel.Send("queue.delete", run.Resolve(queue), dice.Percent(25), dice.Percent(25), dice.Percent(8)))
        )();
    }

    /// <summary>Declares a queue that is gone, so that the rest of the sequence is more than errors.</summary>
    public void Restore(Channel channel, Dice dice)
    {
        if (Array.Find(Dice.Queues, queue => !channel.Run.HasQueue(channel.Run.Resolve(queue))) is { } missing)
            DeclareQueue(channel, dice, missing, isUsual: true);
    }

    /// <summary>Only the first queue has dead letters, because those of two queues would race.</summary>
    private static void AddTerms(Table arguments, Channel channel, Dice shape, string name)
    {
        if (shape.Percent(40))
            arguments["x-max-priority"] = shape.Of(1, 5, 200);

        if (shape.Percent(30))
            arguments["x-message-ttl"] = 3_600_000;
        if (shape.Percent(50))
            arguments["x-max-length"] = shape.Of(1, 2, 4);
        if (shape.Percent(25))
            arguments["x-max-length-bytes"] = shape.Of(10, 20_000);
        if (shape.Percent(40))
            arguments["x-overflow"] = shape.Of("drop-head", "reject-publish", "reject-publish-dlx");
        if (name != Dice.Queues[0])
            return;
        arguments["x-dead-letter-exchange"] = "";
        arguments["x-dead-letter-routing-key"] = channel.Run.Resolve(DeadQueue);
    }

    private Dice Usual(string name) => new(name.Aggregate(seed, (hash, letter) => new Random(hash ^ letter).Next() ^ (hash >> 7)));
}
