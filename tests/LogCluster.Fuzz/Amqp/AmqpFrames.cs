using LogCluster.AmqpComparison.Wire;

namespace LogCluster.Fuzz.Amqp;

/// <summary>Makes the frames of any method of AMQP. Most values make sense, so that the odd ones get far.</summary>
internal sealed class AmqpFrames(Random random)
{
    private static readonly string[] OfChannels =
    [
        .. Method.Names.Where(name => name.Split('.')[0] is not ("connection" or "channel") && Method.Names.Contains($"{name}-ok")),
        .. Enumerable.Repeat("basic.publish", 8),
        "basic.ack",
        "basic.nack",
        "basic.reject",
    ];

    private static readonly string[] Arguments = """
        alternate-exchange x-match x-expires x-topic x-queue-type x-single-active-consumer x-message-ttl x-max-length x-max-length-bytes
        x-overflow x-max-priority x-priority x-dead-letter-exchange x-delivery-limit x-delayed-type x-delay x-death CC BCC colour
        """.Split([' ', '\n']);

    private static readonly string[] OddTexts =
    [
        .. " . .. # *.#.# \0 ü\n -1 0 99999999999999999999 __consumer_offsets amq.rabbitmq.reply-to amq.rabbitmq.reply-to.x any".Split(' '),
        new('a', 255),
    ];

    /// <summary>The frames of a channel: it gets a queue with a message, and then anything.</summary>
    public List<(byte Type, byte[] Payload)> OfChannel()
    {
        var queue = Of("memory", "disk");
        return
        [
            Frame("channel.open"),
            Frame("queue.declare", queue, false, queue == "disk", false, queue == "memory"),
            Frame("basic.publish", "", queue),
            .. Message(),
            Frame("basic.get", queue),
            .. Enumerable.Range(0, random.Next(1, 8)).SelectMany(_ => Any(IsOdd() ? Of([.. Method.Names]) : Of(OfChannels))),
        ];
    }

    public List<(byte Type, byte[] Payload)> OfHandshake() =>
        [
            Frame(
                "connection.start-ok",
                new Table { ["capabilities"] = Tagged() },
                Of("PLAIN", "PLAIN", "AMQPLAIN", "EXTERNAL"),
                "\0guest\0guest"
            ),
            Frame("connection.tune-ok", Number(), Of(0, Number()), Number()),
            Frame("connection.open", Text("/")),
        ];

    private static (byte, byte[]) Frame(string name, params object[] values) => (Connection.MethodFrame, Method.Encode(name, values));

    private List<(byte, byte[])> Any(string name) =>
        [Frame(name, [.. Method.FieldsOf(name).Select(ValueOf)]), .. name == "basic.publish" ? Message() : []];

    private List<(byte, byte[])> Message()
    {
        var properties = Content.Properties.Where(property => property.Name == "headers" || IsOdd());
        var content = Content.Of(new byte[Of(1, 100, 8_000)], properties.ToDictionary(one => one.Name, one => ValueOf($":{one.Type}")));
        return [(Connection.HeaderFrame, content.Header), (Connection.BodyFrame, content.Body)];
    }

    private object ValueOf(string field) =>
        field.Split(':') switch
        {
            ["queue" or "key", _] => Text("memory", "disk", "other", ""),
            ["exchange" or "source" or "destination", _] => Text("", "first", "second", "amq.topic", "amq.headers"),
            ["type", _] => Text("direct", "fanout", "topic", "headers"),
            [_, "z" or "S"] => Text("", "1"),
            [_, "F"] => AnyTable(),
            [_, _] => Number(),
            ["immediate"] => IsOdd(),
            _ => random.Next(4) == 0,
        };

    private Table AnyTable() => random.GetItems(Arguments, Of(0, 0, 1, 3)).Distinct().ToDictionary(name => name, _ => Tagged());

    private object Tagged() =>
        random.Next(8) switch
        {
            0 => AnyTable(),
            1 => new[] { Tagged(), Tagged() },
            2 when IsOdd() => Enumerable.Range(0, 200).Aggregate((object)true, (inner, _) => new[] { inner }),
            < 5 => Text("first", "disk", "all", "quorum"),
            _ => (Of([.. "VtbBsuIifDldT"]), Number()),
        };

    private long Number() => IsOdd() ? Of(-1, 255, 65_535, int.MaxValue, int.MinValue, long.MaxValue, long.MinValue) : random.Next(3);

    private string Text(params string[] usual) => Of(IsOdd() ? OddTexts : usual);

    private bool IsOdd() => random.Next(10) == 0;

    private T Of<T>(params T[] choices) => choices[random.Next(choices.Length)];
}
