using System.Collections;
using Amqp;
using Amqp.Types;
using LogCluster.Protocol.Amqp;

namespace LogCluster.Fuzz.Amqp;

/// <summary>
/// Fuzzes the AMQP 1.0 codec against AMQPNetLite. A random message that the library encodes must decode to the same values here. A damaged
/// one must either be rejected, or convert to valid properties in both protocols.
/// </summary>
internal sealed class Amqp10CodecFuzzer(Random random, FrameSource source)
{
    public const int SeedsPerRun = 20;

    /// <summary>Returns a description of the fault, or null.</summary>
    public string? Run()
    {
        var value = ValueOf(depth: 3);
        using var message = new Message(value)
        {
            Header = new() { Ttl = (uint)random.Next(), Priority = (byte)random.Next() },
            MessageAnnotations = new() { [new Symbol("x-value")] = value },
            Properties = new()
            {
                MessageId = Text(),
                ReplyTo = Text(),
                CreationTime = DateTime.UnixEpoch.AddSeconds(random.Next()),
            },
            ApplicationProperties = new() { [Text()] = ValueOf(depth: 0) },
        };
        var encoded = message.Encode();
        var bytes = encoded.Buffer.AsSpan(encoded.Offset, encoded.Length).ToArray();
        try
        {
            var sections = MessageSections.Split(bytes).Sections;
            var converted = ConvertBothWays(sections).Bytes[sizeof(ushort)..].ToArray();
            using var decoded = Message.Decode(new(converted, 0, converted.Length, converted.Length));
            if (!AreEqual(value, sections.Annotations["x-value"]) || decoded.Header.Ttl != message.Header.Ttl)
                return $"{Convert.ToHexString(bytes)} decodes to other values";
            bytes = source.Mutate(bytes, random);
            if (TrySplit(bytes) is { } damaged)
                ConvertBothWays(damaged);
            return null;
        }
        catch (Exception e)
        {
            return $"{Convert.ToHexString(bytes)}: {e}";
        }
    }

    private static MessageSections? TrySplit(byte[] bytes)
    {
        try
        {
            return MessageSections.Split(bytes).Sections;
        }
        catch (LogCluster.Protocol.Amqp.AmqpException)
        {
            return null;
        }
    }

    private static MessageSections ConvertBothWays(MessageSections sections)
    {
        var annotated = new MessageProperties(sections.Bytes).WithAnnotations([Field.Of("x-added", 1)]);
        annotated.Check();
        var basic = new MessageProperties(annotated.ToBasic().Bytes);
        basic.Check();
        var back = basic.ToSections();
        back.Check();
        return back;
    }

    private static bool AreEqual(object? expected, TypedValue actual) =>
        expected switch
        {
            null => actual.IsNull,
            bool flag => actual.Flag == flag,
            string or Symbol => actual.Text == $"{expected}",
            byte[] bytes => actual.Data.Span.SequenceEqual(bytes),
            double real => actual.ToField().Real.Equals(real),
            Guid or char or ulong => actual.ToField().ToString().EndsWith($"{expected}", StringComparison.Ordinal),
            DateTime time => actual.Number == new DateTimeOffset(time).ToUnixTimeMilliseconds(),
            Map map => AreEqual(map.SelectMany(entry => new[] { entry.Key, entry.Value }).ToList(), actual),
            IList items => items.Count == actual.Items.Remaining().Count()
                && items.Cast<object?>().Zip(actual.Items.Remaining(), AreEqual).All(same => same),
            _ => actual.Number == Convert.ToInt64(expected, null),
        };

    private string Text() => random.GetString("aé世/%", random.Next(1 << random.Next(10)));

    private object? ValueOf(int depth)
    {
        var number = random.NextInt64(long.MinValue, long.MaxValue) >> random.Next(64);
        object?[] simple =
        [
            null,
            number > 0,
            (byte)number,
            (sbyte)number,
            (short)number,
            (ushort)number,
            (int)number,
            (uint)number,
            number,
            (ulong)number,
            random.NextDouble(),
            '世',
            new Guid(random.GetItems<byte>([1, 200], 16)),
            DateTime.UnixEpoch.AddMilliseconds(random.Next()),
            Text(),
            new Symbol("s"),
            new byte[random.Next(300)],
        ];
        return (depth == 0 ? 0 : random.Next(5)) switch
        {
            1 => new List { ValueOf(depth - 1), ValueOf(depth - 1), true },
            2 => new Map { [Text()] = ValueOf(depth - 1), [number] = new List() },
            3 => number > 0 ? new[] { number, 1 } : new[] { Text(), Text() },
            _ => simple[random.Next(simple.Length)],
        };
    }
}
