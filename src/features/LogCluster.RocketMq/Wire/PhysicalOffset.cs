using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;
using System.Runtime.InteropServices;

namespace LogCluster.RocketMq.Wire;

/// <summary>
/// The position of a message, packed into the number that RocketMQ calls the commit log offset: 1 bit for the retry topic, 14 for the
/// partition and 48 for the offset.
/// </summary>
/// <param name="IsRetry">Whether the message is in a retry topic. A send-back names the original topic even then.</param>
[StructLayout(LayoutKind.Auto)]
internal readonly record struct PhysicalOffset(bool IsRetry, int Partition, long Offset)
{
    /// <summary>The partition of a message that waits in an exchange. Every real partition is lower.</summary>
    public const int PendingPartition = (1 << 14) - 1;

    private const long OffsetMask = (1L << 48) - 1;

    public long Value => (IsRetry ? 1L << 62 : 0) | ((long)Partition << 48) | (Offset & OffsetMask);

    public static PhysicalOffset From(long value) => new((value >> 62) != 0, (int)(value >> 48) & PendingPartition, value & OffsetMask);

    /// <summary>Packs an IPv4 address and its port, as message ids and stored messages contain them; null for any other host.</summary>
    public static long? HostOf(PeerAddress address) =>
        IPAddress.TryParse(address.Host, out var ip) && (ip.AddressFamily == AddressFamily.InterNetwork || ip.IsIPv4MappedToIPv6)
            ? ((long)BinaryPrimitives.ReadInt32BigEndian(ip.MapToIPv4().GetAddressBytes()) << 32) + address.Port
            : null;

    /// <summary>Formats an offset message id, from which tools read the broker address and the physical offset.</summary>
    public static string MessageIdOf(long storeHost, long value) => $"{storeHost:X16}{value:X16}";
}
