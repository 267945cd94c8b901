using LogCluster.Core;

namespace LogCluster.Coordinators.Groups.Offsets;

/// <summary>A committed offset, as a backup saves and restores it.</summary>
/// <param name="TopicId">Zero if it is not known.</param>
/// <param name="Offset">In a restore, -1 deletes the committed offset.</param>
/// <param name="IsRocketMq">Whether RocketMQ clients use the group.</param>
public sealed record GroupPosition(string GroupId, TopicPartition Partition, Uuid TopicId, long Offset, string Metadata, bool IsRocketMq);

/// <summary>Committed offsets from one partition of <c>__consumer_offsets</c>.</summary>
/// <param name="MarkerEndOffset">The log offset after the last transaction marker that they reflect.</param>
public sealed record ShardPositions(List<GroupPosition> Positions, long MarkerEndOffset);
