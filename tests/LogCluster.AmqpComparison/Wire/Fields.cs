using System.Text;

namespace LogCluster.AmqpComparison.Wire;

/// <summary>Writes values. A type is its letter in RabbitMQ's field tables, or 'z' for a short string.</summary>
internal static class Fields
{
    public const byte FrameEnd = 0xCE;

    public static byte[] Frame(byte type, int channel, byte[] payload) =>
        [type, .. Encode('u', channel), .. Encode('x', payload), FrameEnd];

    public static byte[] Encode(char type, object? value) =>
        type switch
        {
            'z' => Sized('B', Encoding.UTF8.GetBytes((string?)value ?? "")),
            'S' or 'x' => Sized('i', value as byte[] ?? Encoding.UTF8.GetBytes((string?)value ?? "")),
            'A' => Sized('i', [.. ((object[])value!).SelectMany(Tagged)]),
            'F' => Sized('i', [.. ((Table?)value ?? []).SelectMany(pair => Encode('z', pair.Key).Concat(Tagged(pair.Value)))]),
            _ => [.. Enumerable.Range(0, SizeOf(type)).Reverse().Select(place => (byte)(Convert.ToInt64(value) >> (8 * place)))],
        };

    public static int SizeOf(char type) =>
        type switch
        {
            'V' => 0,
            't' or 'b' or 'B' => 1,
            's' or 'u' => 2,
            'I' or 'i' or 'f' => 4,
            'D' => 5,
            'l' or 'd' or 'T' => 8,
            _ => throw new InvalidDataException($"A field has the unknown type {(int)type}."),
        };

    private static byte[] Sized(char sizeType, byte[] bytes) => [.. Encode(sizeType, bytes.Length), .. bytes];

    /// <summary>A pair of a letter and a value stands for any type that C# does not imply.</summary>
    private static byte[] Tagged(object value) =>
        value switch
        {
            (char type, var content) => [(byte)type, .. Encode(type, content)],
            string => Tagged(('S', value)),
            bool => Tagged(('t', value)),
            int => Tagged(('I', value)),
            long => Tagged(('l', value)),
            Table => Tagged(('F', value)),
            _ => Tagged(('A', value)),
        };
}

/// <summary>Reads the values of <see cref="Fields"/> as text that shows every difference, except the order inside a table.</summary>
internal sealed class FieldReader(byte[] bytes)
{
    private int _position;

    public bool IsAtEnd => _position == bytes.Length;

    public long Number(char type) => Take(Fields.SizeOf(type)).Aggregate(0L, (sum, next) => (sum << 8) | next);

    public string Text(char type) =>
        type switch
        {
            'z' => Encoding.UTF8.GetString(Take(Number('B'))),
            'S' or 'x' => string.Concat(Take(Number('i')).Select(next => next is >= 32 and < 127 ? $"{(char)next}" : $"\\x{next:x2}")),
            'A' => $"[{string.Join(',', Items(inner => inner.Tagged()))}]",
            'F' => $"{{{string.Join(',', Items(inner => $"{inner.Text('z')}={inner.Tagged()}").Order(StringComparer.Ordinal))}}}",
            _ => $"{Number(type)}",
        };

    private string Tagged()
    {
        var type = (char)Number('B');
        return $"{type}:{Text(type)}";
    }

    private IEnumerable<string> Items(Func<FieldReader, string> read)
    {
        var inner = new FieldReader(Take(Number('i')));
        while (!inner.IsAtEnd)
            yield return read(inner);
    }

    private byte[] Take(long count)
    {
        if (count > bytes.Length - _position)
            throw new InvalidDataException("A field reaches beyond its frame.");
        _position += (int)count;
        return bytes[(_position - (int)count).._position];
    }
}
