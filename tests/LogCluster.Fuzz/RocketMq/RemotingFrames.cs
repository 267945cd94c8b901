using System.Text;
using System.Text.Json.Nodes;
using LogCluster.Core.Wire;

namespace LogCluster.Fuzz.RocketMq;

/// <summary>Generates RocketMQ requests. Each has the fields of all requests, mostly with sensible values.</summary>
internal sealed class RemotingFrames(Random random, FrameSource source)
{
    private static readonly int[] Codes =
    [
        .. "10 10 10 11 11 12 14 15 17 21 26 28 29 30 31 32 33 34 34 35 36 36 37 38 41 42 46 105 106 200 201 202 203 204 206 207 208 215"
            .Split(' ')
            .Concat("222 300 307 309 320 324 351 352 361 400".Split(' '))
            .Select(int.Parse),
    ];

    private static readonly string[] Odd =
    [
        "",
        "-1",
        "0",
        "2147483647",
        "-2147483648",
        "9223372036854775807",
        "-9223372036854775808",
        "true",
        "%",
        "%%",
        "%RETRY%",
        "__consumer_offsets",
        "a|b",
        "\u0001",
        "杭\U0001F600",
        new('x', 249),
        new('9', 40_000),
        new('杭', 12_000),
    ];

    /// <summary>Returns a frame with its size field.</summary>
    public byte[] Next(int id)
    {
        var code = Codes[random.Next(Codes.Length)];
        var (fields, body) = (Fields(), code == 320 ? Batch() : Encoding.UTF8.GetBytes(Body().ToJsonString()));
        // A failed offset query gets no response.
        return Encode(
            code,
            id,
            flags: code == 14 ? 2 : 0,
            fields,
            body.Length > 0 && random.Next(8) == 0 ? source.Mutate(body, random) : body,
            isBinary: random.Next(2) == 0
        );
    }

    public static byte[] Encode(int code, int id, int flags, Dictionary<string, string> fields, byte[] body, bool isBinary)
    {
        using WireWriter header = new(),
            map = new(),
            frame = new();
        var json = new JsonObject();
        foreach (var (name, value) in fields)
        {
            json[name] = value;
            map.WriteString(name);
            map.WriteBytes(Encoding.UTF8.GetBytes(value));
        }

        header.WriteInt16((short)code);
        header.WriteRaw([0, 1, 0]);
        Array.ForEach([id, flags, 0], header.WriteInt32);
        header.WriteBytes(map.WrittenSpan);
        var bytes = isBinary
            ? header.WrittenSpan
            : Encoding.UTF8.GetBytes(
                new JsonObject
                {
                    ["code"] = code,
                    ["opaque"] = id,
                    ["flag"] = flags,
                    ["extFields"] = json,
                }.ToJsonString()
            );
        frame.WriteInt32(sizeof(int) + bytes.Length + body.Length);
        frame.WriteInt32((isBinary ? 1 << 24 : 0) | bytes.Length);
        frame.WriteRaw([.. bytes, .. body]);
        return frame.WrittenSpan.ToArray();
    }

    private string Pick(string choices) => random.GetItems(random.Next(25) == 0 ? Odd : choices.Split(';'), 1)[0];

    private string Topic() => Pick("t;t;t;ns%u;%RETRY%g;%DLQ%g");

    private string Group() => Pick("g;g;h");

    private string Filter() => Pick("*;a || b;n > 1;TAGS CONTAINS 'a' OR n BETWEEN 1 AND 2;||");

    private Dictionary<string, string> Fields()
    {
        var fields = new Dictionary<string, string>(StringComparer.Ordinal);
        Add("topic originTopic", Topic);
        Add("consumerGroup producerGroup group groupName clientId key", Group);
        Add("queueId queueOffset offset commitOffset timestamp beginTimestamp flag bornTimestamp reconsumeTimes", () => Pick("0;0;1"));
        Add("maxMsgNums maxMsgBytes maxNum delayLevel maxReconsumeTimes endTimestamp tranStateTableOffset commitLogOffset", () =>
            Pick("1;32")
        );
        Add("readQueueNums writeQueueNums defaultTopicQueueNums", () => Pick("2"));
        Add("perm commitOrRollback", () => Pick("6;8;12"));
        Add("sysFlag", () => Pick("0;0;4;4;5;257;513"));
        Add("expressionType", () => Pick("TAG;SQL92"));
        Add("subscription", Filter);
        Add("properties", Properties);
        Add("msgId", () => Pick(new('0', 32)));
        Add("suspendTimeoutMillis", () => "1");
        return fields;

        void Add(string names, Func<string> value) => Array.ForEach(names.Split(' '), name => fields[name] = value());
    }

    private string Properties()
    {
        const string Names =
            "TAGS;KEYS;UNIQ_KEY;DELAY;TRAN_MSG;PGROUP;TIMER_DELAY_SEC;TIMER_DELIVER_MS;CHECK_IMMUNITY_TIME_IN_SECONDS;"
            + "RETRY_TOPIC;CORRELATION_ID;REPLY_TO_CLIENT;TTL;x-action;rocketmq-fields;n";
        return string.Concat(Enumerable.Range(0, random.Next(5)).Select(_ => $"{Pick(Names)}\u0001{Pick("1;1;true;g")}\u0002"));
    }

    private byte[] Batch()
    {
        using var batch = new WireWriter();
        for (var count = random.Next(4); count > 0; count--)
        {
            batch.WriteRaw(new byte[16]);
            batch.WriteBytes("body"u8);
            batch.WriteString(Properties() is { Length: < 10_000 } properties ? properties : "");
        }

        return batch.WrittenSpan.ToArray();
    }

    private JsonObject Subscription() =>
        new()
        {
            ["topic"] = Topic(),
            ["expressionType"] = Pick("TAG;SQL92"),
            ["subString"] = Filter(),
        };

    private JsonObject Body() =>
        new()
        {
            ["clientID"] = Pick("c;d"),
            ["clientId"] = Pick("c;d"),
            ["consumerGroup"] = Group(),
            ["groupName"] = Group(),
            ["subscriptionData"] = Subscription(),
            ["mqSet"] = new JsonArray(new JsonObject { ["topic"] = Topic(), ["queueId"] = random.Next(-1, 3) }),
            ["producerDataSet"] = new JsonArray(new JsonObject { ["groupName"] = Group() }),
            ["consumerDataSet"] = new JsonArray(
                new JsonObject
                {
                    ["groupName"] = Group(),
                    ["messageModel"] = Pick("CLUSTERING;0"),
                    ["subscriptionDataSet"] = new JsonArray(Subscription(), Subscription()),
                }
            ),
        };
}
