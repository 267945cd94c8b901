using LogCluster.Core.Wire;

namespace LogCluster.Amqp10.Wire;

/// <summary>An encoded message in three parts, so that its body is not copied to join them.</summary>
internal readonly record struct Payload(
    ReadOnlyMemory<byte> Prefix,
    ReadOnlyMemory<byte> Body = default,
    ReadOnlyMemory<byte> Footer = default
)
{
    public int Length => Prefix.Length + Body.Length + Footer.Length;

    /// <summary>Writes the first bytes, and returns the rest.</summary>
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
