using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Node.Runtime;
using LogCluster.Tiering.Reading;
using LogCluster.Tiering.Segments;

namespace LogCluster.Tiering.Maintenance;

/// <summary>
/// Deletes the remote segments of deleted topics. A topic's absence from the metadata proves nothing: this node may lag, or the metadata
/// may have been recovered after a loss. Brokers that observe a deletion therefore record it in <c>__remote_log_metadata</c>, and the
/// leader of that record's partition deletes the segments. <see cref="Note"/> is thread-safe; only the manager's loop uses the other
/// members.
/// </summary>
internal sealed class DeletedTopics(TieringServices services)
{
    private readonly SegmentTransfers _transfers = new(services);
    private readonly Lock _lock = new();

    /// <summary>The deletions that this node has seen, and not recorded yet.</summary>
    private readonly List<Deletion> _notes = [];

    /// <summary>The running cleanup task, which never faults.</summary>
    public Task Sweep { get; private set; } = Task.CompletedTask;

    public bool HasNotes
    {
        get
        {
            lock (_lock)
                return _notes.Count > 0;
        }
    }

    /// <summary>
    /// Queues a deletion record for each partition whose replica or segment metadata this node hosted. Some such broker will be up.
    /// </summary>
    /// <param name="catalog"><c>__remote_log_metadata</c>; without it there are no segments.</param>
    public void Note(TopicImage deleted, bool wasTiered, TopicImage? catalog)
    {
        if (catalog is null)
            return;
        foreach (var (index, placed) in deleted.Partitions)
        {
            var id = new TopicIdPartition(deleted.Id, index);
            var shard = catalog.Partitions[RemoteRecords.ShardOf(id, catalog.Partitions.Count)];
            // The leader of the records may be dead, and not fenced yet.
            var hasRecords = wasTiered ? shard.Replicas.Contains(services.Self) : shard.Leader == services.Self;
            if (!placed.Replicas.Contains(services.Self) && !hasRecords)
                continue;
            lock (_lock)
                _notes.Add(new(new(deleted.Name, id), wasTiered));
        }
    }

    /// <summary>Starts a cleanup pass, unless the previous pass is still running.</summary>
    /// <param name="abandonedBeforeMs">Uploads first seen after this monotonic time may still be running.</param>
    public void StartSweep(TopicImage? catalog, long abandonedBeforeMs, NodeFailures failures)
    {
        if (!Sweep.IsCompleted)
            return;
        if (catalog is not null)
        {
            Sweep = SweepAsync(catalog, abandonedBeforeMs, failures);
            return;
        }

        lock (_lock)
            _notes.Clear();
    }

    private async Task SweepAsync(TopicImage catalog, long abandonedBeforeMs, NodeFailures failures)
    {
        RemotePartition? current = null;
        try
        {
            while (FirstNote() is { } note)
            {
                current = note.WasTiered ? note.Partition : null;
                await _transfers.MarkDeletedAsync(note.Partition, note.WasTiered);
                current = null;
                lock (_lock)
                    _notes.Remove(note);
            }

            foreach (var (index, _) in catalog.Partitions.Where(shard => shard.Value.Leader == services.Self))
            {
                foreach (var deleted in (await services.Catalog.RefreshShardAsync(index)).Where(one => one.IsTopicDeleted))
                    await DeleteAsync(deleted, abandonedBeforeMs);
            }
        }
        catch (IOException e)
        {
            if (current is not null)
                Report(current, e);
        }
        catch (Exception e)
        {
            failures.Report(FailureDomain.BackgroundLoop, RemoteLogManager.LoopName, e);
        }
    }

    /// <summary>Deletes the segments of one partition. A failure is logged and does not block other partitions.</summary>
    private async Task DeleteAsync(PartitionSegments deleted, long abandonedBeforeMs)
    {
        Invariant.Check(deleted.IsTopicDeleted);
        foreach (var segment in deleted.ById.Values.Where(one => one.State != SegmentState.CopyStarted || one.SeenMs < abandonedBeforeMs))
        {
            try
            {
                await _transfers.DeleteAsync(segment);
            }
            catch (IOException e)
            {
                Report(segment.Partition, e);
                return;
            }
        }
    }

    private void Report(RemotePartition partition, IOException fault) =>
        services.Logger.LogTieringFailed(partition, $"the segments of this deleted topic stay for now: {fault.Message}");

    private Deletion? FirstNote()
    {
        lock (_lock)
            return _notes.FirstOrDefault();
    }

    private sealed record Deletion(RemotePartition Partition, bool WasTiered);
}
