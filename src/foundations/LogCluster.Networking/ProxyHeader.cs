using System.Buffers.Binary;
using System.Globalization;
using System.Net;
using System.Text;

namespace LogCluster.Networking;

/// <summary>
/// Parses HAProxy PROXY protocol headers, versions 1 and 2, in which a load balancer reports the client address. Pure. Throws
/// <see cref="InvalidFrameException"/> for an invalid header.
/// </summary>
public static class ProxyHeader
{
    /// <summary>The maximum header size, which leaves room for the version 2 extensions of cloud providers.</summary>
    public const int BytesMax = 4_096;

    /// <summary>The number of bytes that <see cref="Begins"/> requires.</summary>
    public const int PrefixBytes = 4;

    private const int LineBytesMax = 107;

    /// <summary>The size of the fixed part of a version 2 header: signature, command, address family and remaining length.</summary>
    private const int FixedBytes = 16;

    private const byte LocalCommand = 0x20;
    private const byte ProxyCommand = 0x21;
    private const byte TcpOverIPv4 = 0x11;
    private const byte TcpOverIPv6 = 0x21;

    private static ReadOnlySpan<byte> Signature => "\r\n\r\n\0\r\nQUIT\n"u8;

    /// <summary>Returns whether the first four bytes start a version 1 or version 2 PROXY header.</summary>
    public static bool Begins(ReadOnlySpan<byte> bytes) => IsLine(bytes) || bytes.StartsWith(Signature[..PrefixBytes]);

    /// <summary>Returns the minimum number of bytes still required to complete a partial header; 0 if it is complete.</summary>
    public static int MissingBytes(ReadOnlySpan<byte> begun)
    {
        if (begun.Length < PrefixBytes)
            return PrefixBytes - begun.Length;
        if (!Begins(begun))
            throw new InvalidFrameException("it is in logcluster.proxy.protocol.sources, but sent no PROXY header");
        if (IsLine(begun))
            return begun.EndsWith("\r\n"u8) ? 0
                : begun.Length < LineBytesMax ? 1
                : throw Malformed();
        if (begun.Length < FixedBytes)
            return FixedBytes - begun.Length;
        var size = FixedBytes + BinaryPrimitives.ReadUInt16BigEndian(begun[(FixedBytes - sizeof(ushort))..]);
        return size <= BytesMax && begun.StartsWith(Signature) ? size - begun.Length : throw Malformed();
    }

    /// <summary>
    /// Parses the client address from a complete header. Returns null for the load balancer's own connections and for non-TCP clients.
    /// </summary>
    public static IPEndPoint? ClientOf(ReadOnlySpan<byte> header) =>
        IsLine(header)
            ? OfLine(Encoding.ASCII.GetString(header[..^2]))
            : header[Signature.Length..] switch
            {
                [ProxyCommand, TcpOverIPv4, ..] => OfAddresses(header[FixedBytes..], addressBytes: 4),
                [ProxyCommand, TcpOverIPv6, ..] => OfAddresses(header[FixedBytes..], addressBytes: 16),
                [ProxyCommand or LocalCommand, ..] => null,
                _ => throw Malformed(),
            };

    private static bool IsLine(ReadOnlySpan<byte> bytes) => bytes.StartsWith("PROX"u8);

    private static IPEndPoint? OfLine(string line) =>
        line.Split(' ') switch
        {
            ["PROXY", "UNKNOWN", ..] => null,
            ["PROXY", "TCP4" or "TCP6", var host, _, var port, _]
                when IPAddress.TryParse(host, out var address)
                    && ushort.TryParse(port, NumberStyles.None, CultureInfo.InvariantCulture, out var number) => new(address, number),
            _ => throw Malformed(),
        };

    /// <summary>Reads the source endpoint from an address block: source and destination addresses, followed by their ports.</summary>
    private static IPEndPoint OfAddresses(ReadOnlySpan<byte> bytes, int addressBytes) =>
        bytes.Length >= 2 * (addressBytes + sizeof(ushort))
            ? new(new IPAddress(bytes[..addressBytes]), BinaryPrimitives.ReadUInt16BigEndian(bytes[(2 * addressBytes)..]))
            : throw Malformed();

    private static InvalidFrameException Malformed() => new("its PROXY header is malformed");
}

/// <summary>The peers that must send a <see cref="ProxyHeader"/>, and the listeners on which they do. Immutable.</summary>
public sealed record Balancers(IReadOnlyList<string> Listeners, IReadOnlyList<IPNetwork> Sources)
{
    public bool Includes(string listener, string host) =>
        Listeners.Contains(listener, StringComparer.Ordinal)
        && IPAddress.TryParse(host, out var address)
        && Sources.Any(network => network.Contains(address));
}
