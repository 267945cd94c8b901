using System.Text;
using LogCluster.Core;
using LogCluster.Node.Logging;
using LogCluster.Storage;
using LogCluster.Storage.Checkpoints;
using LogCluster.Tiering.Objects;
using LogCluster.Tiering.Reading;
using LogCluster.Tiering.Segments;

namespace LogCluster.Tiering.Maintenance;

/// <summary>
/// Uploads and deletes remote segments. Each operation writes a <c>__remote_log_metadata</c> record before and after it, so that topic
/// lists every object that may exist and any broker can clean up after an interruption. Both throw <see cref="IOException"/>. Thread-safe.
/// </summary>
internal sealed class SegmentTransfers(TieringContext node)
{
    private long WallClockMs => node.Clock.TimestampMs;

    /// <summary>Uploads a segment, and records the start and completion of the upload.</summary>
    /// <param name="id">A unique id for this upload attempt.</param>
    /// <param name="isLeading">
    /// Aborts the upload when it returns false. This only saves work: epochs decide which records are valid.
    /// </param>
    public async Task CopyAsync(RemotePartition partition, SegmentCopy copy, Uuid id, Func<bool> isLeading)
    {
        var startedAt = node.Time.GetTimestamp();
        // An id is used for one upload only, so no object is ever overwritten.
        Invariant.Check(node.Catalog.Find(partition.Id)?.ById.ContainsKey(id) != true);
        Invariant.Check(copy.BaseOffset < copy.EndOffset);
        var described = Describe(partition, copy, id);
        var segment = described with { CustomMetadata = node.Bucket.Keys.NewCustomMetadata(described) };
        await WriteAsync(segment, RemoteRecords.OfStart(segment, node.Self));
        await node.Bucket.PutAsync(segment, SegmentKeys.Log, copy.SizeBytes, next =>
        {
            if (!isLeading())
                throw new IOException("this broker no longer leads the partition");
            copy.Fill(next.Span);
        });
        var (offsets, times, transactions) = copy.CompleteIndexes();
        byte[][] indexes =
        [
            offsets,
            times,
            copy.Producers,
            Encoding.UTF8.GetBytes(LeaderEpochCheckpoint.Format(copy.History)),
            transactions,
        ];
        byte[] joined = [.. offsets, .. times, .. indexes[2], .. indexes[3], .. transactions];
        var manifest = SegmentManifest.Write(segment, node.Self, indexes, node.Bucket.Settings.PlugInChunkSize);
        await node.Bucket.PutAsync(segment, SegmentKeys.Indexes, joined);
        await node.Bucket.PutAsync(segment, SegmentKeys.Manifest, manifest);
        await node.Bucket.ConfirmAsync(segment, SegmentKeys.Manifest, manifest);
        await node.Identity.RequireAsync();
        var finished = segment with
        {
            State = SegmentState.CopyFinished,
            EventMs = WallClockMs,
            Checksum = Crc32C.Append(Crc32C.Compute(manifest), joined),
            IsGapless = copy.IsGapless,
        };
        var known = await WriteAsync(segment, RemoteRecords.OfUpdate(finished, node.Self));

        // A sweep has taken this try for one that was given up. It may have ended before these objects arrived.
        if (known?.State != SegmentState.CopyFinished)
            await DeleteObjectsAsync(segment);
        else
            node.Logger.LogSegmentCopied(copy.BaseOffset, copy.EndOffset - 1, partition, new Duration(node.Time.GetElapsedTime(startedAt)));
    }

    private RemoteSegment Describe(RemotePartition partition, SegmentCopy copy, Uuid id)
    {
        var earlierCount = Math.Max(0, copy.History.Count(entry => entry.StartOffset <= copy.BaseOffset) - 1);
        var epochs = copy
            .History.Skip(earlierCount)
            .Select(entry => entry with { StartOffset = Math.Max(entry.StartOffset, copy.BaseOffset) });
        return copy.History.Count == 0
            ? throw new IOException($"the segment at offset {copy.BaseOffset} has no leader epoch")
            : new(partition, id, copy.BaseOffset, copy.EndOffset, copy.MaxTimestampMs, copy.SizeBytes, [.. epochs])
            {
                EventMs = WallClockMs,
                MayHaveAborts = copy.Aborted.Count > 0,
                LastAppendMs = copy.LastAppendMs,
            };
    }

    /// <summary>
    /// Deletes a remote segment in any state, unless its upload completed after the caller saw it as incomplete. In that case, other
    /// replicas may already have deleted their local copies.
    /// </summary>
    public async Task DeleteAsync(RemoteSegment segment)
    {
        if (segment.State != SegmentState.DeleteStarted)
        {
            var started = segment with { State = SegmentState.DeleteStarted, EventMs = WallClockMs };
            var known = await WriteAsync(
                segment,
                RemoteRecords.OfUpdate(started, node.Self, isSweep: segment.State == SegmentState.CopyStarted)
            );
            if (known?.State != SegmentState.DeleteStarted)
                return;
        }

        await DeleteObjectsAsync(segment);

        // Deleting from an unmounted volume succeeds, but leaves the objects.
        await node.Identity.RequireAsync();
        await WriteAsync(
            segment,
            RemoteRecords.OfUpdate(segment with { State = SegmentState.DeleteFinished, EventMs = WallClockMs }, node.Self)
        );
    }

    /// <summary>Records that the topic of a partition is gone, so that its segments are deleted whatever happens to this node.</summary>
    /// <param name="wasTiered">
    /// Whether an upload may have been about to start. Other partitions need a record only if they still have segments.
    /// </param>
    public async Task MarkDeletedAsync(RemotePartition partition, bool wasTiered)
    {
        var known = await node.Catalog.RefreshAsync(partition.Id);
        if (!known.IsTopicDeleted && (wasTiered || !known.ById.IsEmpty))
            await node.Catalog.WriteAsync(partition.Id, RemoteRecords.OfTopicDeletion(partition, node.Self, WallClockMs), WallClockMs);
    }

    /// <summary>
    /// Deletes a segment's objects from the store. For a completed upload, the deletion record must be committed first, because replicas
    /// rely on the objects until then.
    /// </summary>
    private Task DeleteObjectsAsync(RemoteSegment segment)
    {
        var known = node.Catalog.Find(segment.Partition.Id)?.ById.GetValueOrDefault(segment.Id);
        Invariant.Check(known?.State != SegmentState.CopyFinished);
        return node.Identity.IsVerified
            ? node.Bucket.DeleteAsync(segment)
            : throw new IOException($"{node.Bucket.Settings} is not verified");
    }

    /// <summary>Writes a metadata record and returns the segment's resulting state, or null if the segment is no longer listed.</summary>
    private async Task<RemoteSegment?> WriteAsync(RemoteSegment segment, byte[] record) =>
        (await node.Catalog.WriteAsync(segment.Partition.Id, record, WallClockMs)).ById.GetValueOrDefault(segment.Id);
}
