using LogCluster.Core.Wire;
using LogCluster.Protocol;
using LogCluster.StateMachines;

namespace LogCluster.Coordinators.ShareStates;

/// <summary>The records of <c>__share_group_state</c>: a snapshot of a share partition, and updates after it.</summary>
internal static class ShareStateRecords
{
    private const short SnapshotType = 0;
    private const short UpdateType = 1;

    public static StateRecord Snapshot(ShareKey key, int snapshotEpoch, ShareState state, long wallClockMs) =>
        new(
            KeyOf(SnapshotType, key),
            VersionPrefix.Encode(
                new ShareSnapshotValue
                {
                    SnapshotEpoch = snapshotEpoch,
                    StateEpoch = state.StateEpoch,
                    LeaderEpoch = state.LeaderEpoch,
                    StartOffset = state.StartOffset,
                    DeliveryCompleteCount = state.DoneCount,
                    CreateTimestamp = wallClockMs,
                    WriteTimestamp = wallClockMs,
                    Notes = VersionPrefix.Encode(state.Notes),
                    StateBatches = [.. state.Ranges.Select(range => range.ToBatch())],
                }
            )
        );

    public static StateRecord Update(ShareKey key, int snapshotEpoch, ShareState change) =>
        new(
            KeyOf(UpdateType, key),
            VersionPrefix.Encode(
                new ShareUpdateValue
                {
                    SnapshotEpoch = snapshotEpoch,
                    LeaderEpoch = change.LeaderEpoch,
                    StartOffset = change.StartOffset,
                    DeliveryCompleteCount = change.DoneCount,
                    Notes = VersionPrefix.Encode(change.Notes),
                    StateBatches = [.. change.Ranges.Select(range => range.ToBatch())],
                }
            )
        );

    public static StateRecord Tombstone(ShareKey key) => new(KeyOf(SnapshotType, key), null);

    /// <summary>
    /// Decodes a record. The state is null for a tombstone, and only a snapshot has a snapshot epoch. Throws
    /// <see cref="InvalidDataException"/>.
    /// </summary>
    public static (ShareKey Key, ShareState? State, int? SnapshotEpoch) Read(AppliedRecord record)
    {
        var read = VersionPrefix.DecodeRecord<ShareSnapshotKey>(record.Key ?? default, out var type);
        var key = new ShareKey(read.GroupId, new(read.TopicId, read.Partition));
        switch (type, record.Value)
        {
            case (SnapshotType, null):
                return (key, null, null);
            case (SnapshotType, { } bytes):
                var snapshot = VersionPrefix.DecodeRecord<ShareSnapshotValue>(bytes, out _);
                return (key, StateOf(snapshot), snapshot.SnapshotEpoch);
            case (UpdateType, { } bytes):
                return (key, ChangeOf(VersionPrefix.DecodeRecord<ShareUpdateValue>(bytes, out _)), null);
            default:
                throw new InvalidDataException($"The record has the unknown type {type}.");
        }
    }

    private static ShareState StateOf(ShareSnapshotValue value) =>
        new(value.StateEpoch, value.LeaderEpoch, value.StartOffset, value.DeliveryCompleteCount)
        {
            Notes = VersionPrefix.Decode<QueueNotes>(value.Notes.ToArray()),
            Ranges = value.StateBatches.ConvertAll(StateRange.From),
        };

    private static ShareState ChangeOf(ShareUpdateValue value) =>
        new(StateEpoch: -1, value.LeaderEpoch, value.StartOffset, value.DeliveryCompleteCount)
        {
            Notes = VersionPrefix.Decode<QueueNotes>(value.Notes.ToArray()),
            Ranges = value.StateBatches.ConvertAll(StateRange.From),
        };

    /// <summary>Encodes a snapshot or update key. Both types have the same fields.</summary>
    private static byte[] KeyOf(short type, ShareKey key)
    {
        using var writer = new WireWriter();
        writer.WriteInt16(type);
        var fields = new ShareSnapshotKey
        {
            GroupId = key.GroupId,
            TopicId = key.Partition.TopicId,
            Partition = key.Partition.Partition,
        };
        fields.Write(writer, version: 0);
        return writer.WrittenSpan.ToArray();
    }
}
