using System.Text;

namespace LogCluster.RocketMq.Messages;

/// <summary>A RocketMQ message with an uncompressed body, independent of the wire protocol.</summary>
internal sealed class Message
{
    /// <summary>The size of a whole frame, which no deliverable body reaches.</summary>
    public const int BodyBytesMax = 16 << 20;

    /// <summary>The size limit of a producer's properties. The wire format allows 32,767 bytes, and brokers and clients add some.</summary>
    public const int PropertyBytesMax = 32_000;

    /// <summary>The size limit of the properties of a retried message.</summary>
    public const int RetriedPropertyBytesMax = 32_560;

    /// <summary>The estimated memory of a message without its body and the text of its properties.</summary>
    public const int OverheadBytes = 600;

    public ReadOnlyMemory<byte> Body { get; init; }

    public OrderedDictionary<string, string> Properties { get; init; } = new(StringComparer.Ordinal);

    /// <summary>A number that only applications interpret.</summary>
    public int Flag { get; set; }

    public long BornMs { get; set; }

    /// <summary>The producer's IPv4 address in the high 32 bits, and its port in the low 32 bits.</summary>
    public long BornHost { get; set; }

    /// <summary>The number of failed deliveries, which RocketMQ calls reconsume times.</summary>
    public int Attempts { get; set; }

    public long Offset { get; init; }

    public long StoredMs { get; init; }

    /// <summary>The encoded size of the properties.</summary>
    public int PropertyBytes => Properties.Sum(property => BytesOf(property.Key, property.Value));

    /// <summary>Returns a property; null if it is missing.</summary>
    public string? this[string name] => Properties.GetValueOrDefault(name);

    /// <summary>Returns the encoded size of one property, with its two separators.</summary>
    public static int BytesOf(string name, string value) => Encoding.UTF8.GetByteCount(name) + Encoding.UTF8.GetByteCount(value) + 2;
}

/// <summary>The names of the message properties that a broker interprets.</summary>
internal static class PropertyNames
{
    public const string Keys = "KEYS";
    public const string Tags = "TAGS";
    public const string UniqueKey = "UNIQ_KEY";
    public const string MessageGroup = "__SHARDINGKEY";
    public const string WaitsForStore = "WAIT";
    public const string DelayLevel = "DELAY";
    public const string IsHalfMessage = "TRAN_MSG";
    public const string ProducerGroup = "PGROUP";
    public const string FirstCheckSeconds = "CHECK_IMMUNITY_TIME_IN_SECONDS";
    public const string CheckCount = "TRANSACTION_CHECK_TIMES";
    public const string RetryTopic = "RETRY_TOPIC";
    public const string OriginId = "ORIGIN_MESSAGE_ID";
    public const string CorrelationId = "CORRELATION_ID";
    public const string ReplyTo = "REPLY_TO_CLIENT";
    public const string ReplyTimeoutMs = "TTL";
    public const string Cluster = "CLUSTER";
    public const string Region = "MSG_REGION";
}
