using System.Buffers.Binary;
using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.Protocol;
using LogCluster.Storage.Checkpoints;

namespace LogCluster.Tiering.Segments;

/// <summary>
/// Encodes and applies <c>__remote_log_metadata</c> records in Kafka's format (KIP-405). A value contains the frame version, message type
/// and message version as unsigned varints, followed by the message. Keys are neither written nor read. Pure.
/// </summary>
public static class RemoteRecords
{
    private const uint FrameVersion = 1;
    private const uint SegmentType = 0;
    private const uint UpdateType = 1;
    private const uint DeletionType = 2;

    /// <summary>Returns the metadata topic partition that stores a partition's records: murmur2 of its Java hash code.</summary>
    public static int ShardOf(TopicIdPartition id, int shardCount)
    {
        Span<byte> key = stackalloc byte[sizeof(int)];
        var hash = unchecked((31 * ((31 * (31 + Fold(id.TopicId.Low))) + Fold(id.TopicId.High))) + id.Partition);
        BinaryPrimitives.WriteInt32BigEndian(key, hash);
        return Partitioner.ForKey(key, shardCount);

        static int Fold(ulong half) => unchecked((int)(half ^ (half >> 32)));
    }

    public static byte[] OfStart(RemoteSegment segment, NodeId broker) =>
        Encode(
            SegmentType,
            new RemoteLogSegmentMetadataRecord
            {
                RemoteLogSegmentId = new()
                {
                    TopicIdPartition = new()
                    {
                        Name = segment.Partition.Topic,
                        Id = segment.Partition.Id.TopicId,
                        Partition = segment.Partition.Id.Partition,
                    },
                    Id = segment.Id,
                },
                StartOffset = segment.StartOffset,
                EndOffset = segment.EndOffset - 1,
                BrokerId = broker.Value,
                MaxTimestampMs = segment.MaxTimestampMs,
                EventTimestampMs = segment.EventMs,
                SegmentLeaderEpochs =
                [
                    .. segment.Epochs.Select(entry => new RemoteLogSegmentMetadataRecord.SegmentLeaderEpoch
                    {
                        LeaderEpoch = entry.Epoch.Value,
                        Offset = entry.StartOffset,
                    }),
                ],
                SegmentSizeInBytes = segment.SizeBytes,
                CustomMetadata = CustomMetadataOf(segment),
                RemoteLogSegmentState = (sbyte)segment.State,
                TxnIndexEmpty = !segment.MayHaveAborts,
                LastAppendMs = segment.LastAppendMs,
            }
        );

    /// <summary>Encodes a segment state update record.</summary>
    /// <param name="isSweep">See <see cref="RemoteLogSegmentMetadataUpdateRecord.IsSweep"/>.</param>
    public static byte[] OfUpdate(RemoteSegment segment, NodeId broker, bool isSweep = false) =>
        Encode(
            UpdateType,
            new RemoteLogSegmentMetadataUpdateRecord
            {
                RemoteLogSegmentId = new()
                {
                    TopicIdPartition = new()
                    {
                        Name = segment.Partition.Topic,
                        Id = segment.Partition.Id.TopicId,
                        Partition = segment.Partition.Id.Partition,
                    },
                    Id = segment.Id,
                },
                BrokerId = broker.Value,
                EventTimestampMs = segment.EventMs,
                CustomMetadata = CustomMetadataOf(segment),
                RemoteLogSegmentState = (sbyte)segment.State,
                IsSweep = isSweep,
                Checksum = segment is { State: SegmentState.CopyFinished, Checksum: { } checksum } ? checksum : -1,
                IsGapless = segment is { State: SegmentState.CopyFinished, IsGapless: true },
            }
        );

    /// <summary>Encodes a DELETE_PARTITION_MARKED record.</summary>
    public static byte[] OfTopicDeletion(RemotePartition partition, NodeId broker, long wallClockMs) =>
        Encode(
            DeletionType,
            new RemotePartitionDeleteMetadataRecord
            {
                TopicIdPartition = new()
                {
                    Name = partition.Topic,
                    Id = partition.Id.TopicId,
                    Partition = partition.Id.Partition,
                },
                BrokerId = broker.Value,
                EventTimestampMs = wallClockMs,
            }
        );

    /// <summary>
    /// Applies a record, and returns the affected partition with its updated segments. Returns null for an invalid record, or for an update
    /// of an unknown segment, which can occur if the topic was trimmed.
    /// </summary>
    /// <param name="seenMs">See <see cref="RemoteSegment.SeenMs"/>.</param>
    public static (TopicIdPartition Id, PartitionSegments Segments)? Apply(
        ReadOnlyMemory<byte> value,
        Func<TopicIdPartition, PartitionSegments> find,
        long seenMs = 0
    )
    {
        var reader = new WireReader(value);
        var (frame, type, version) = (reader.ReadUnsignedVarint(), reader.ReadUnsignedVarint(), reader.ReadUnsignedVarint());
        switch (frame == FrameVersion && version == 0 ? type : uint.MaxValue)
        {
            case SegmentType:
                var started = RemoteLogSegmentMetadataRecord.Read(ref reader, version: 0);
                return reader.Failed || ToSegment(started) is not { } segment
                    ? null
                    : (segment.Partition.Id, find(segment.Partition.Id).With(segment with { SeenMs = seenMs }));
            case UpdateType:
                var update = RemoteLogSegmentMetadataUpdateRecord.Read(ref reader, version: 0);
                var updated = update.RemoteLogSegmentId.TopicIdPartition;
                return reader.Failed ? null : Apply(update, find(new(updated.Id, updated.Partition)));
            case DeletionType:
                var deletion = RemotePartitionDeleteMetadataRecord.Read(ref reader, version: 0);
                var id = new TopicIdPartition(deletion.TopicIdPartition.Id, deletion.TopicIdPartition.Partition);
                return reader.Failed ? null : (id, find(id) with { IsTopicDeleted = true });
            default:
                return null;
        }
    }

    private static (TopicIdPartition Id, PartitionSegments Segments)? Apply(
        RemoteLogSegmentMetadataUpdateRecord update,
        PartitionSegments known
    )
    {
        if (!known.ById.TryGetValue(update.RemoteLogSegmentId.Id, out var segment))
            return null;
        var changed = segment with
        {
            State = (SegmentState)update.RemoteLogSegmentState,
            EventMs = update.EventTimestampMs,
            CustomMetadata = update.CustomMetadata?.ToArray() ?? segment.CustomMetadata,
            Checksum = update.Checksum >= 0 ? (uint)update.Checksum : null,
            IsGapless = update.IsGapless,
        };
        return (segment.Partition.Id, known.With(changed, update.IsSweep));
    }

    private static RemoteSegment? ToSegment(RemoteLogSegmentMetadataRecord record)
    {
        if (
            record.StartOffset < 0
            || record.EndOffset < record.StartOffset
            || record.EndOffset == long.MaxValue
            || record.SegmentSizeInBytes < 0
        )
            return null;
        var owner = record.RemoteLogSegmentId.TopicIdPartition;
        var partition = new RemotePartition(owner.Name, new(owner.Id, owner.Partition));
        var epochs = record
            .SegmentLeaderEpochs.OrderBy(entry => entry.LeaderEpoch)
            .Select(entry => new EpochStart(new(entry.LeaderEpoch), entry.Offset));
        return new(
            partition,
            record.RemoteLogSegmentId.Id,
            record.StartOffset,
            record.EndOffset + 1,
            record.MaxTimestampMs,
            record.SegmentSizeInBytes,
            [.. epochs]
        )
        {
            State = (SegmentState)record.RemoteLogSegmentState,
            EventMs = record.EventTimestampMs,
            MayHaveAborts = !record.TxnIndexEmpty,
            LastAppendMs = record.LastAppendMs,
            CustomMetadata = record.CustomMetadata?.ToArray(),
        };
    }

    /// <summary>Returns the custom metadata, preserving null. The implicit conversion would turn a null array into empty bytes.</summary>
    private static ReadOnlyMemory<byte>? CustomMetadataOf(RemoteSegment segment) =>
        segment.CustomMetadata is { } bytes ? new ReadOnlyMemory<byte>?(bytes) : null;

    private static byte[] Encode(uint type, IMessage message)
    {
        using var writer = new WireWriter();
        writer.WriteUnsignedVarint(FrameVersion);
        writer.WriteUnsignedVarint(type);
        writer.WriteUnsignedVarint(0);
        message.Write(writer, version: 0);
        return writer.WrittenSpan.ToArray();
    }
}
