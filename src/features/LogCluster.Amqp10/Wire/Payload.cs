using LogCluster.Core.Wire;

namespace LogCluster.Amqp10.Wire;

/// <summary>An encoded message, stored as prefix, body and footer to avoid copying the body.</summary>
internal readonly record struct Payload(
    ReadOnlyMemory<byte> Prefix,
    ReadOnlyMemory<byte> Body = default,
    ReadOnlyMemory<byte> Footer = default
)
{
    public int Length => Prefix.Length + Body.Length + Footer.Length;

    /// <summary>Writes the first <c>length</c> bytes, and returns the remaining payload.</summary>
    public Payload WriteTo(WireWriter output, int length)
    {
        return new(Write(Prefix), Write(Body), Write(Footer));

        ReadOnlyMemory<byte> Write(ReadOnlyMemory<byte> part)
        {
            var count = Math.Min(length, part.Length);
            output.WriteBody(part[..count]);
            length -= count;
            return part[count..];
        }
    }
}
