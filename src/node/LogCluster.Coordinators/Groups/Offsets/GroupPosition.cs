using LogCluster.Core;

namespace LogCluster.Coordinators.Groups.Offsets;

/// <summary>A committed offset, as a backup saves and restores it.</summary>
/// <param name="TopicId">Zero if it is not known.</param>
public sealed record GroupPosition(string GroupId, TopicPartition Partition, Uuid TopicId, long Offset, string Metadata);
