using System.Runtime.InteropServices;
using LogCluster.Core;

namespace LogCluster.Coordinators.Groups.Offsets;

/// <summary>Looks up the offsets of partitions at their leaders, for the group coordinator. Thread-safe.</summary>
public interface ILogRanges
{
    /// <summary>Returns the log start offset of each partition, in order; null if neither its leader nor this node knows it.</summary>
    ValueTask<long?[]> FindStartsAsync(List<TopicPartition> asked);

    /// <summary>Returns the offset range of each partition, in order; null if its leader does not respond.</summary>
    Task<LogRange?[]> FindRangesAsync(List<TopicPartition> asked);

    /// <summary>Returns where a client has started to fetch in each partition, in order; null where that is not known yet.</summary>
    /// <param name="client">The client id and host.</param>
    /// <param name="sinceMonotonicMs">Earlier requests of the client do not count.</param>
    Task<ConsumerStart?[]> FindConsumerStartsAsync(List<TopicPartition> asked, string client, long sinceMonotonicMs);
}

/// <summary>The offset of a consumer's first fetch after it has applied its reset policy.</summary>
/// <param name="IsAtEnd">Whether it has looked up the end offset, and has left older records unread.</param>
public sealed record ConsumerStart(long Offset, bool IsAtEnd);

/// <summary>The log start offset and the high watermark of a partition.</summary>
[StructLayout(LayoutKind.Auto)]
public readonly record struct LogRange(long Start, long End)
{
    public bool IsEmpty => Start >= End;
}
