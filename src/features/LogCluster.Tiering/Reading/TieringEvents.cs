using LogCluster.Core;
using LogCluster.Node.Logging;
using LogCluster.Node.Settings;
using LogCluster.Tiering.Segments;
using Microsoft.Extensions.Logging;

namespace LogCluster.Tiering.Reading;

/// <summary>The log events of tiered storage.</summary>
public static partial class TieringEvents
{
    [LoggerMessage(
        EventId = EventIds.BucketInUse,
        Level = LogLevel.Information,
        Message = "Topics with remote.storage.enable store their old segments in {Bucket}"
    )]
    public static partial void LogBucketInUse(this ILogger logger, BucketSettings bucket);

    [LoggerMessage(
        EventId = EventIds.BucketUnsupported,
        Level = LogLevel.Warning,
        Message = "remote.log.storage.system.enable is set, but all segments stay on the disk, because {Reason}"
    )]
    public static partial void LogBucketUnsupported(this ILogger logger, string reason);

    [LoggerMessage(
        EventId = EventIds.SegmentCopied,
        Level = LogLevel.Debug,
        Message = "Uploaded offsets {First} to {Last} of {Partition} to tiered storage in {Duration}"
    )]
    internal static partial void LogSegmentCopied(this ILogger logger, long first, long last, RemotePartition partition, Duration duration);

    [LoggerMessage(EventId = EventIds.TieringFailed, Level = LogLevel.Warning, Message = "Tiered storage fails for {Partition}: {Reason}")]
    internal static partial void LogTieringFailed(this ILogger logger, RemotePartition partition, string reason);
}
