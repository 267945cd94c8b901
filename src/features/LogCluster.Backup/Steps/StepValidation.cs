namespace LogCluster.Backup.Steps;

/// <summary>Validates internal backup requests, which any client can send if no authorizer is configured.</summary>
internal static class StepValidation
{
    /// <summary>The largest accepted pack size: several times what the backup coordinator requests.</summary>
    private const int PackBytesLimit = 32 << 20;

    /// <summary>The largest gap at the end of a restored log, which takes one segment per two billion offsets.</summary>
    private const long GapOffsetsMax = 1L << 42;

    /// <summary>Returns why a request is invalid, or null.</summary>
    public static string? FaultOf(IMessage request) =>
        request switch
        {
            UploadPackRequest { BytesMax: <= 0 or > PackBytesLimit } => $"a pack has 1 to {PackBytesLimit} bytes",
            UploadPackRequest pack when pack.Partitions.Exists(saved => saved.CopiedOffset < 0) => "an offset is negative",
            CaptureOffsetsRequest step when step.Topics.Exists(topic => topic.Name.Length > byte.MaxValue) => "a topic name is too long",
            RestoreLogRequest log when log.NextOffsetMin - log.Partition.EndOffset > GapOffsetsMax => "the offset gap is too large",
            SavedOffsetList { Positions: [] } or SavedShareList { Shares: [] } => "it names no group",
            SavedShareList list when HasDuplicates(list.Shares.ConvertAll(share => (share.TopicId, share.Partition))) =>
                "it repeats a partition",
            RestoreExtentsRequest step when HasDuplicates(step.Partitions.ConvertAll(saved => saved.Index)) => "it repeats a partition",
            RestoreExtentsRequest step
                when step.Extents.Select(extent => extent.Partition).Except(step.Partitions.Select(saved => saved.Index)).Any() =>
                "an extent has no partition",
            _ => null,
        };

    private static bool HasDuplicates<T>(List<T> keys) => keys.ToHashSet().Count < keys.Count;
}
