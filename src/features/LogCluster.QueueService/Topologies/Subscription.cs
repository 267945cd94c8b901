using System.Security.Cryptography;
using System.Text;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;

namespace LogCluster.QueueService.Topologies;

/// <summary>A subscription to a topic (Jakarta Messaging 3.1, section 8.3). Its messages are stored in a queue.</summary>
/// <param name="ClientId">The scope of the name; empty for a shared subscription without a client id.</param>
/// <param name="Name">Empty unless the subscription is durable or shared.</param>
public sealed record Subscription(string ClientId, string Name, bool IsDurable, bool IsShared)
{
    internal const string Exchange = "amq.topic";

    /// <summary>The wildcard that stands for an unknown topic in permission checks.</summary>
    internal const string AnyTopic = "#";

    private const string DurablePrefix = "amq.sub.";
    private const string NonDurablePrefix = "amq.shared.";

    /// <summary>The topic name, which may contain the wildcards * and #.</summary>
    public string Topic { get; init; } = "";

    /// <summary>The JMS selector; empty for all messages.</summary>
    public string Selector { get; init; } = "";

    /// <summary>Whether to omit the messages of the subscriber's own connection or, if it is durable, of its client id.</summary>
    public bool NoLocal { get; init; }

    /// <summary>Whether only one link uses the subscription, which is deleted with that link.</summary>
    internal bool IsPrivate => !IsDurable && !IsShared;

    /// <summary>The name of the subscription's queue. The name is reserved, and unique per client id and subscription name.</summary>
    internal string QueueName => $"{(IsDurable ? DurablePrefix : NonDurablePrefix)}{Escape(ClientId)}.{Escape(Name)}";

    /// <summary>Returns whether a name is that of a subscription's queue or dead-letter queue.</summary>
    internal static bool OwnsName(string queue) =>
        queue.StartsWith(DurablePrefix, StringComparison.Ordinal) || queue.StartsWith(NonDurablePrefix, StringComparison.Ordinal);

    /// <summary>
    /// Throws <see cref="AmqpException"/> if a client id, name or selector exceeds the internal protocols' string limit of 32,767 bytes.
    /// </summary>
    internal static void CheckLength(string field, string text)
    {
        if (Encoding.UTF8.GetByteCount(text) > short.MaxValue)
            throw new AmqpException(ReplyCode.PreconditionFailed, $"the {field} is longer than {short.MaxValue} bytes")
            {
                Condition = "amqp:invalid-field",
            };
    }

    internal static Subscription? Of(QueueRecord queue) =>
        queue.Subscription is { } stored
            ? new(stored.ClientId, stored.Name, stored.IsDurable, stored.IsShared)
            {
                Topic = stored.Topic,
                Selector = stored.Selector,
                NoLocal = stored.NoLocal,
            }
            : null;

    internal QueueRecord.SubscriptionRecord ToRecord(int serial) =>
        new()
        {
            ClientId = ClientId,
            Name = Name,
            Topic = Topic,
            Selector = Selector,
            NoLocal = NoLocal,
            IsDurable = IsDurable,
            IsShared = IsShared,
            Serial = serial,
        };

    /// <summary>Percent-encodes one part of a queue name, including its dots. A long part ends with a hash instead.</summary>
    private static string Escape(string part)
    {
        const int LengthMax = 110;
        const int HashLength = 32;
        var escaped = part == "DLQ" ? "%44LQ" : Uri.EscapeDataString(part).Replace(".", "%2E", StringComparison.Ordinal);
        if (escaped.Length <= LengthMax)
            return escaped;
        var hash = Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(part)));
        return $"{escaped[..(LengthMax - HashLength)]}={hash[..HashLength]}";
    }
}
