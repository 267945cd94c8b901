using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;
using System.Runtime.InteropServices;

namespace LogCluster.RocketMq.Wire;

/// <summary>
/// The position of a message, packed into the number that RocketMQ calls the commit log offset. JavaScript clients round
/// numbers to 53 bits, so the rarely used bits come first.
/// <code>
/// high offset (8)  high partition (2) | low partition (12)  retry (1)  low offset (40)
/// </code>
/// </summary>
/// <param name="IsRetry">Whether the message is in a retry topic. A send-back names the original topic even then.</param>
[StructLayout(LayoutKind.Auto)]
internal readonly record struct PhysicalOffset(bool IsRetry, int Partition, long Offset)
{
    /// <summary>The partition of a message that waits in an exchange. Every real partition is lower.</summary>
    public const int PendingPartition = (1 << 14) - 1;

    private const int LowOffsetBits = 40;
    private const int PartitionShift = 41;
    private const int HighOffsetShift = 55;
    private const long RetryFlag = 1L << LowOffsetBits;
    private const long LowOffsetMask = RetryFlag - 1;

    public long Value =>
        ((long)(byte)(Offset >> LowOffsetBits) << HighOffsetShift)
        | ((long)Partition << PartitionShift)
        | (IsRetry ? RetryFlag : 0)
        | (Offset & LowOffsetMask);

    /// <summary>Whether a JavaScript client may have rounded the value to that of another message.</summary>
    public bool MayBeRounded => Value >= 1L << 53;

    public static PhysicalOffset From(long value) =>
        new(
            (value & RetryFlag) != 0,
            (int)(value >> PartitionShift) & PendingPartition,
            ((value >>> HighOffsetShift) << LowOffsetBits) | (value & LowOffsetMask)
        );

    /// <summary>Packs an IPv4 address and its port, as message ids and stored messages contain them; null for any other host.</summary>
    public static long? HostOf(PeerAddress address) =>
        IPAddress.TryParse(address.Host, out var ip) && (ip.AddressFamily == AddressFamily.InterNetwork || ip.IsIPv4MappedToIPv6)
            ? ((long)BinaryPrimitives.ReadInt32BigEndian(ip.MapToIPv4().GetAddressBytes()) << 32) + address.Port
            : null;

    /// <summary>Formats an offset message id, from which tools read the broker address and the physical offset.</summary>
    public static string MessageIdOf(long storeHost, long value) => $"{storeHost:X16}{value:X16}";
}
