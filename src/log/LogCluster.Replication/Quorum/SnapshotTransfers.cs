using LogCluster.Core;
using LogCluster.Replication.Snapshots;
using LogCluster.Replication.Voters;
using LogCluster.Storage;

namespace LogCluster.Replication.Quorum;

/// <summary>
/// Moves snapshots between replicas (KIP-630): a leader serves them, and a follower that is too far behind installs one. Thread-safe: each
/// step runs under the lock of the driver.
/// </summary>
public sealed class SnapshotTransfers
{
    private readonly RaftDriver _raft;
    private readonly PartitionLog _log;
    private readonly SnapshotStore _snapshots;
    private readonly LogEndFile _logEnd;
    private readonly SnapshotDownload _download;
    private int _installations;

    internal SnapshotTransfers(RaftDriver raft, PartitionLog log, SnapshotStore snapshots, LogEndFile logEnd, SnapshotDownload download) =>
        (_raft, _log, _snapshots, _logEnd, _download) = (raft, log, snapshots, logEnd, download);

    /// <summary>Starts installing a snapshot, and supersedes any installation in progress. Requires the driver's lock.</summary>
    internal void BeginInstall(RaftOutput.InstallSnapshot install, LeaderEpoch epoch) => _ = InstallAsync(install, epoch, ++_installations);

    /// <summary>
    /// Reads a part of a snapshot for another replica, or for an observer without an id (FetchSnapshot, KIP-630). Only the leader serves
    /// snapshots, and only to replicas that know its epoch. Null when this replica has stopped.
    /// </summary>
    public SnapshotChunk? Read(ReplicaKey from, LeaderEpoch epoch, OffsetAndEpoch snapshot, long position, int bytesMax)
    {
        SnapshotChunk? answer = null;
        _raft.Run(node =>
        {
            var error =
                epoch < node.Epoch ? ErrorCode.FencedLeaderEpoch
                : epoch > node.Epoch ? ErrorCode.UnknownLeaderEpoch
                : !node.IsLeader ? ErrorCode.NotLeaderOrFollower
                : ErrorCode.None;
            // The snapshot at offset 0, which a new quorum starts with, has no records.
            var found = snapshot.Offset > 0 ? _snapshots.Find(snapshot) : null;
            if (error == ErrorCode.None && found is null)
                error = ErrorCode.SnapshotNotFound;
            else if (error == ErrorCode.None && (position < 0 || position >= found!.SizeBytes))
                error = ErrorCode.PositionOutOfRange;
            if (error != ErrorCode.None)
            {
                answer = SnapshotChunk.Refused(error, node.Epoch, node.Leader, snapshot);
                return;
            }

            node.OnSnapshotFetch(from, _raft.MonotonicMs);
            var bytes = _snapshots.ReadBytes(found!, position, bytesMax);
            answer = new SnapshotChunk(error, node.Epoch, node.Leader, snapshot, found!.SizeBytes, position, bytes);
        });
        return answer;
    }

    /// <summary>Downloads a snapshot, and replaces the log with it if this replica still requires the snapshot.</summary>
    private async Task InstallAsync(RaftOutput.InstallSnapshot install, LeaderEpoch epoch, int number)
    {
        // Leaves the lock that the caller holds.
        await Task.Yield();
        try
        {
            var fetched = await _download.RunAsync(install.Leader, epoch, install.Snapshot, () => IsNeeded(install.Snapshot, number));
            if (fetched is not { } whole)
                return;
            using var part = whole.Part;
            _raft.Run(node =>
            {
                if (number != _installations || !node.IsInstalling(install.Snapshot))
                    return;
                if (node.LostEnd is null)
                    _logEnd.OnTruncating(install.Snapshot);
                _snapshots.Adopt(part, whole.Info);
                _log.TruncateFullyAndStartAt(install.Snapshot.Offset, _raft.WallClockMs);
                node.OnSnapshotInstalled(install.Snapshot, whole.Info.Voters, _raft.MonotonicMs);
                _snapshots.DeleteBelow(install.Snapshot.Offset);
            });
        }
        catch (Exception e) when (e is IOException or InvalidDataException)
        {
            _raft.Run(node =>
            {
                if (number == _installations && node.IsInstalling(install.Snapshot))
                    node.OnSnapshotFailed(_raft.MonotonicMs);
            });
        }
        catch (Exception e)
        {
            _raft.Fail(e);
        }
    }

    private bool IsNeeded(OffsetAndEpoch snapshot, int number)
    {
        var isNeeded = false;
        _raft.Run(node =>
        {
            isNeeded = number == _installations && node.IsInstalling(snapshot);
            if (isNeeded)
                node.OnSnapshotProgress(_raft.MonotonicMs);
        });
        return isNeeded;
    }
}
