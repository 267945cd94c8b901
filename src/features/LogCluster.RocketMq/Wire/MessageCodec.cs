using System.IO.Hashing;
using System.Text;
using LogCluster.Core.Wire;
using LogCluster.RocketMq.Messages;

namespace LogCluster.RocketMq.Wire;

/// <summary>
/// Encodes the messages of one queue in RocketMQ's stored format, which pulls, lookups and check-backs carry. It also decodes that format,
/// batches and properties. A property is its name, the byte 1, its value and the byte 2.
/// </summary>
/// <param name="topic">The Kafka name of the topic.</param>
/// <param name="storeHost">See <see cref="PhysicalOffset.HostOf"/>.</param>
internal sealed class MessageCodec(string topic, int partition, long storeHost, string cluster)
{
    /// <summary>The region that clients require before they record a message trace.</summary>
    public const string Region = "DefaultRegion";

    private const int Magic = -626843481;

    /// <summary>The magic number of a message whose topic name has a length field of two bytes.</summary>
    private const int LongTopicMagic = -626843477;

    private const int FixedBytes = 91;
    private const long PortMask = ~0xFFFF_0000L;

    private readonly byte[] _topic = Encoding.UTF8.GetBytes(Names.WireTopic(topic));

    private readonly byte[] _brokerProperties = Encoding.UTF8.GetBytes(
        $"{PropertyNames.Region}\u0001{Region}\u0002{PropertyNames.Cluster}\u0001{cluster}\u0002"
    );

    private bool HasLongTopic => _topic.Length > sbyte.MaxValue;

    public int SizeOf(Message message) =>
        FixedBytes + message.Body.Length + _topic.Length + (HasLongTopic ? 1 : 0) + message.PropertyBytes + _brokerProperties.Length;

    public void Write(WireWriter writer, Message message)
    {
        var (start, size) = (writer.Position, SizeOf(message));
        writer.WriteInt32(size);
        writer.WriteInt32(HasLongTopic ? LongTopicMagic : Magic);
        writer.WriteUInt32(Crc32.HashToUInt32(message.Body.Span) & int.MaxValue);
        writer.WriteInt32(partition);
        writer.WriteInt32(message.Flag);
        writer.WriteInt64(message.Offset);
        writer.WriteInt64(new PhysicalOffset(RocketMqTopics.IsRetry(topic), partition, message.Offset).Value);
        // No system flags: the body is uncompressed, and both hosts are IPv4 addresses.
        writer.WriteInt32(0);
        writer.WriteInt64(message.BornMs);
        // A Kafka producer can forge this field, and the Java client drops the rest of a response after an invalid port.
        writer.WriteInt64(message.BornHost & PortMask);
        writer.WriteInt64(message.StoredMs);
        writer.WriteInt64(storeHost);
        writer.WriteInt32(message.Attempts);
        // No prepared transaction offset.
        writer.WriteInt64(0);
        writer.WriteBytes(message.Body.Span);
        if (HasLongTopic)
            writer.WriteInt16((short)_topic.Length);
        else
            writer.WriteInt8((sbyte)_topic.Length);
        writer.WriteRaw(_topic);
        writer.WriteInt16(checked((short)(start + size - writer.Position - sizeof(short))));
        foreach (var (name, value) in message.Properties)
            writer.WriteRaw(Encoding.UTF8.GetBytes($"{name}\u0001{value}\u0002"));
        writer.WriteRaw(_brokerProperties);
        Invariant.Check(writer.Position == start + size);
    }

    /// <summary>Decodes the first message that <see cref="Write"/> has encoded.</summary>
    public static Message ReadStored(ReadOnlyMemory<byte> bytes)
    {
        var reader = new WireReader(bytes);
        var (_, magic, _, _, flag) = (reader.ReadInt32(), reader.ReadInt32(), reader.ReadInt32(), reader.ReadInt32(), reader.ReadInt32());
        var (offset, _, _, bornMs, bornHost) = (
            reader.ReadInt64(),
            reader.ReadInt64(),
            reader.ReadInt32(),
            reader.ReadInt64(),
            reader.ReadInt64()
        );
        var (storedMs, _, attempts, _, body) = (
            reader.ReadInt64(),
            reader.ReadInt64(),
            reader.ReadInt32(),
            reader.ReadInt64(),
            reader.ReadBytes()
        );
        reader.ReadRaw(magic == LongTopicMagic ? reader.ReadInt16() : reader.ReadInt8());
        var properties = ReadProperties(reader.ReadString());
        Invariant.Check(!reader.Failed);
        return new()
        {
            Body = body,
            Properties = properties,
            Flag = flag,
            Offset = offset,
            BornMs = bornMs,
            BornHost = bornHost,
            StoredMs = storedMs,
            Attempts = attempts,
        };
    }

    /// <summary>
    /// Decodes the body of a batch send. Each entry has a size, two unused numbers, the flag, the body and the properties.
    /// </summary>
    /// <param name="onMessage">Called for each message, so that the caller can limit their memory.</param>
    public static List<Message> ReadBatch(ReadOnlyMemory<byte> bytes, Action<Message> onMessage)
    {
        var reader = new WireReader(bytes);
        var messages = new List<Message>();
        do
        {
            reader.ReadRaw(3 * sizeof(int));
            messages.Add(
                new()
                {
                    Flag = reader.ReadInt32(),
                    Body = reader.ReadBytes(),
                    Properties = ReadProperties(reader.ReadString()),
                }
            );
            onMessage(messages[^1]);
        } while (reader is { Failed: false, Remaining: > 0 });
        return reader.Failed ? throw new RemotingException(ResponseCode.MessageIllegal, "The message batch is malformed.") : messages;
    }

    /// <summary>Decodes properties, without those that a broker consumes or adds to each delivery. An empty value means none.</summary>
    public static OrderedDictionary<string, string> ReadProperties(ReadOnlySpan<char> text)
    {
        var properties = new OrderedDictionary<string, string>(StringComparer.Ordinal);
        foreach (var range in text.Split('\u0002'))
        {
            var property = text[range];
            if (property.IsEmpty)
                continue;
            if (property.Count('\u0001') != 1)
                throw new RemotingException(ResponseCode.MessageIllegal, "A message property must not contain the bytes 1 or 2.");
            var separator = property.IndexOf('\u0001');
            var name = property[..separator];
            if (
                separator < property.Length - 1
                && name is not ("" or PropertyNames.WaitsForStore or PropertyNames.Region or PropertyNames.Cluster)
            )
                properties[name.ToString()] = property[(separator + 1)..].ToString();
        }

        return properties;
    }
}
