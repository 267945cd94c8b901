using System.Text;
using LogCluster.AmqpComparison.Running;
using LogCluster.AmqpComparison.Wire;

namespace LogCluster.AmqpComparison.Sequences;

/// <summary>Publishes, transactions and direct reply-to.</summary>
internal static class PublishActions
{
    private static readonly object[] FieldValues =
    [
        true,
        "",
        "grüße",
        -7,
        ('b', -1),
        ('B', 255),
        ('s', -2),
        ('u', 65_535),
        ('i', uint.MaxValue),
        ('l', long.MinValue),
        ('f', BitConverter.SingleToInt32Bits(1.5f)),
        ('d', BitConverter.DoubleToInt64Bits(-0.1)),
        ('D', (2L << 32) | 1999),
        ('T', 1_700_000_000),
        ('V', 0),
        ('x', new byte[] { 0, 255 }),
        ('S', new byte[] { 0xC3, 0 }),
        Array.Empty<object>(),
        new object[] { 1, "two", new Table() },
        new Table { ["inner"] = new object[] { ('V', 0) } },
    ];

    public static void Publish(Channel channel, Dice dice)
    {
        var exchange = channel.Run.Resolve(dice.Percent(40) ? "" : dice.Exchange());
        for (var count = dice.Of(1, 1, 2, 4); count > 0; count--)
        {
            var properties = Properties(dice);
            if (dice.Percent(60))
            {
                var headers = dice.Headers();
                foreach (var name in new[] { "CC", "BCC" }.Where(_ => dice.Percent(12)))
                    headers[name] = new object[] { Key(), dice.Percent(80) ? Key() : 1 };
                while (dice.Percent(35))
                    headers[$"f{headers.Count}"] = dice.Of(FieldValues);
                properties["headers"] = headers;
            }

            channel.Publish(exchange, Key(), Content.Of(Body(dice), properties), mandatory: dice.Percent(40));
        }

        string Key() => exchange == "" ? channel.Run.Resolve(dice.Queue()) : dice.Key();
    }

    public static void PublishWrongly(Channel channel, Dice dice)
    {
        var (name, value) = dice.Of<(string, object)>(
            ("user-id", "another"),
            ("expiration", dice.Of("soon", "-1", "")),
            ("headers", new Table { [dice.Of("CC", "BCC")] = "a" })
        );
        channel.Publish(channel.Run.Resolve(dice.Exchange()), "a", Content.Of(Body(dice), new() { [name] = value }));
    }

    /// <summary>No barrier stands between the two methods: the channel itself must keep their order.</summary>
    public static void PublishAndLook(Channel channel, Dice dice)
    {
        var queue = channel.Run.Resolve(dice.Of(Dice.Queues));

        // A consumer would race with the second method, and a confirm with the close of the channel.
        if (channel.Run.HasConsumers(queue) || channel.IsConfirming)
            return;
        channel.Publish("", queue, Content.Of(Body(dice), Properties(dice)));
        if (dice.Percent(85))
            channel.Send(dice.Of("basic.get", "basic.get", "queue.purge"), queue);
        else if (channel.Deliveries.Count == 0)
            channel.Send("channel.close", 200);
    }

    public static void EndTransaction(Channel channel, Dice dice)
    {
        if (channel.IsTransactional || dice.Percent(3))
            channel.Send(dice.Percent(75) ? "tx.commit" : "tx.rollback");
    }

    public static void Request(Channel channel, Dice dice)
    {
        if (dice.Percent(TakesReplies(channel) ? 5 : 90))
            channel.Send("basic.consume", Channel.ReplyQueue, $"r{channel.Run.StepIndex}", false, dice.Percent(95));
        var properties = new Table { ["reply-to"] = Channel.ReplyQueue, ["correlation-id"] = $"{channel.Run.StepIndex}" };
        channel.Publish("", channel.Run.Resolve(dice.Queue()), Content.Of(Body(dice), properties), mandatory: true);
    }

    public static void Reply(Channel channel, Dice dice)
    {
        var address = channel.Run.ReplyAddresses.Count > 0 ? dice.Of([.. channel.Run.ReplyAddresses]) : Channel.ReplyQueue;

        // A channel of RabbitMQ does not find its own address.
        if (dice.Percent(25) && !TakesReplies(channel))
            channel.Send("queue.declare", address, true);
        else
            channel.Publish("", address, Content.Of(Body(dice), Properties(dice)), mandatory: dice.Percent(30));
    }

    private static bool TakesReplies(Channel channel) => channel.Consumers.Exists(consumer => consumer.Tag.StartsWith('r'));

    private static byte[] Body(Dice dice)
    {
        if (dice.Percent(94))
            return Encoding.ASCII.GetBytes($"m{dice.Next(10_000)}");
        var body = new byte[dice.Of(0, Connection.PayloadBytesMax, Connection.PayloadBytesMax + 1, 20_000)];
        dice.NextBytes(body);
        return body;
    }

    private static Table Properties(Dice dice)
    {
        var chance = dice.Of(0, 0, 0, 15, 15, 90);
        return Content
            .Properties.Where(property => property.Name is not ("headers" or "expiration") && dice.Percent(chance))
            .ToDictionary(
                property => property.Name,
                property =>
                    property switch
                    {
                        ("user-id", _) => "guest",
                        ("delivery-mode", _) => dice.Of(1, 2),
                        (_, 'z') => dice.Of<object>("", "v", "été"),
                        _ => dice.Of(0, 5, 255),
                    }
            );
    }
}
