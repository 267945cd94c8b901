using LogCluster.Core;
using LogCluster.Replication.Snapshots;

namespace LogCluster.Replication.Quorum;

/// <summary>Fetches one snapshot from the leader into a part file of this replica (KIP-630).</summary>
internal sealed class SnapshotDownload(SnapshotStore store, IRaftTransport transport, int bytesMax)
{
    /// <summary>
    /// Downloads the snapshot, and returns its flushed and verified part file, which the caller adopts or disposes. Returns null if
    /// <paramref name="isNeeded"/>, called after each chunk, returns false. Throws <see cref="IOException"/> or
    /// <see cref="InvalidDataException"/> if the leader or the disk fails.
    /// </summary>
    public async Task<(SnapshotPart Part, SnapshotInfo Info)?> RunAsync(
        NodeId leader,
        LeaderEpoch epoch,
        OffsetAndEpoch id,
        Func<bool> isNeeded
    )
    {
        var part = store.CreatePart(id);
        try
        {
            long sizeBytes;
            do
            {
                var chunk = await transport.FetchSnapshotAsync(leader, epoch, id, part.LengthBytes, bytesMax);
                if (!isNeeded())
                {
                    part.Dispose();
                    return null;
                }

                Check(chunk, part);
                sizeBytes = chunk.SizeBytes;
                part.Append(chunk.Bytes.Span);
            } while (part.LengthBytes < sizeBytes);
            part.Finish();
            return (part, store.Verify(part));
        }
        catch
        {
            part.Dispose();
            throw;
        }
    }

    private static void Check(SnapshotChunk chunk, SnapshotPart part)
    {
        if (chunk.Error != ErrorCode.None)
            throw new InvalidDataException($"The leader did not send the snapshot {part.Id}: {chunk.Error}.");
        if (
            chunk.Snapshot != part.Id
            || chunk.Position != part.LengthBytes
            || chunk.Bytes.IsEmpty
            || part.LengthBytes + chunk.Bytes.Length > chunk.SizeBytes
        )
            throw new InvalidDataException(
                $"The leader sent another part of a snapshot than the one at byte {part.LengthBytes} of {part.Id}."
            );
    }
}

/// <summary>
/// A part of a snapshot, as the leader sends it (FetchSnapshot, KIP-630). Errors: FENCED_LEADER_EPOCH and UNKNOWN_LEADER_EPOCH for another
/// epoch than that of the leader, NOT_LEADER_OR_FOLLOWER, SNAPSHOT_NOT_FOUND, POSITION_OUT_OF_RANGE. With an error, epoch and leader are as
/// the sender knows them.
/// </summary>
/// <param name="SizeBytes">The size of the whole snapshot.</param>
/// <param name="Position">The position of <paramref name="Bytes"/> in the snapshot. They may end in the middle of a batch.</param>
public sealed record SnapshotChunk(
    ErrorCode Error,
    LeaderEpoch Epoch,
    NodeId Leader,
    OffsetAndEpoch Snapshot,
    long SizeBytes,
    long Position,
    ReadOnlyMemory<byte> Bytes
)
{
    public static SnapshotChunk Refused(ErrorCode error, LeaderEpoch epoch, NodeId leader, OffsetAndEpoch snapshot) =>
        new(error, epoch, leader, snapshot, 0, 0, default);
}
