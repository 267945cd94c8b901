using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Node.Runtime;
using LogCluster.Tiering.Reading;
using LogCluster.Tiering.Segments;

namespace LogCluster.Tiering.Maintenance;

/// <summary>
/// Deletes the remote segments of deleted topics. A topic's absence from the metadata proves nothing: this node may lag, or the metadata
/// may have been recovered after a loss. Brokers that observe a deletion therefore record it in <c>__remote_log_metadata</c>, and the
/// leader of that record's partition deletes the segments. Recording never waits for the object store. <see cref="Note"/> and
/// <see cref="Problem"/> are thread-safe; only the manager's loop uses the other members.
/// </summary>
internal sealed class DeletedTopics(TieringContext node)
{
    private readonly SegmentTransfers _transfers = new(node);
    private readonly Lock _lock = new();

    /// <summary>The deletions that this node has seen, and not recorded yet.</summary>
    private readonly List<Deletion> _notes = [];

    private volatile string? _recordingProblem;
    private volatile string? _sweepProblem;

    /// <summary>Why the objects of a deleted topic remain, as a clause; null if the last attempts succeeded.</summary>
    public string? Problem => _recordingProblem ?? _sweepProblem;

    /// <summary>The running task that records deletions, which never faults.</summary>
    public Task Recording { get; private set; } = Task.CompletedTask;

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
    /// Queues a deletion record for each partition whose replica or segment metadata this node hosted. All such brokers do so, because some
    /// may be down.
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
            var hasRecords = wasTiered ? shard.Replicas.Contains(node.Self) : shard.Leader == node.Self;
            if (!placed.Replicas.Contains(node.Self) && !hasRecords)
                continue;
            lock (_lock)
                _notes.Add(new(new(deleted.Name, id), wasTiered));
        }
    }

    /// <summary>
    /// Starts writing the queued topic deletions to <c>__remote_log_metadata</c>, unless a write task is already running.
    /// </summary>
    public void StartRecording(TopicImage? catalog)
    {
        if (catalog is null)
        {
            lock (_lock)
                _notes.Clear();
        }

        if (Recording.IsCompleted)
            Recording = GuardAsync(RecordAsync());
    }

    /// <summary>Starts a cleanup pass, unless the previous pass is still running.</summary>
    /// <param name="abandonedBeforeMs">Uploads first seen after this monotonic time may still be running.</param>
    public void StartSweep(TopicImage? catalog, long abandonedBeforeMs)
    {
        if (Sweep.IsCompleted)
            Sweep = GuardAsync(SweepAsync(catalog, abandonedBeforeMs));
    }

    private async Task GuardAsync(Task work)
    {
        try
        {
            await work;
        }
        catch (Exception e)
        {
            node.Runtime.Failures.Report(FailureDomain.BackgroundLoop, RemoteLogManager.LoopName, e);
        }
    }

    private async Task RecordAsync()
    {
        string? problem = null;
        foreach (var note in CopyNotes())
        {
            try
            {
                await _transfers.MarkDeletedAsync(note.Partition, note.WasTiered);
                lock (_lock)
                    _notes.Remove(note);
            }
            catch (IOException e)
            {
                problem ??= note.WasTiered ? Report(note.Partition, e) : null;
            }
        }

        _recordingProblem = problem;
    }

    private async Task SweepAsync(TopicImage? catalog, long abandonedBeforeMs)
    {
        await Recording;
        var deleted = new List<PartitionSegments>();
        foreach (var (index, _) in catalog?.Partitions.Where(shard => shard.Value.Leader == node.Self) ?? [])
        {
            try
            {
                foreach (var partition in await node.Catalog.RefreshShardAsync(index))
                {
                    if (partition.IsTopicDeleted)
                        deleted.Add(partition);
                    else if (partition.ById.Values.FirstOrDefault()?.Partition is { } name && WasDeletedBeforeStart(name.Id.TopicId))
                        await _transfers.MarkDeletedAsync(name, wasTiered: true);
                }
            }
            catch (IOException)
            {
                // The metadata partition is failing over. Its next leader continues the cleanup.
            }
        }

        string? problem = null;
        foreach (var partition in deleted.TakeWhile(_ => node.Identity.IsVerified))
            problem = await DeleteAsync(partition, abandonedBeforeMs) ?? problem;
        _sweepProblem = problem;
    }

    /// <summary>
    /// Returns whether a topic was deleted before this node started. A restore can recreate a topic with the same id, so the topic must
    /// also be absent now.
    /// </summary>
    private bool WasDeletedBeforeStart(Uuid topicId) =>
        node.Services.Metadata.TopicsDeletedBeforeStart.Contains(topicId) && node.Services.Metadata.Current.FindTopic(topicId) is null;

    /// <summary>Deletes the segments of one partition. Returns a failure as text, so that it blocks no other partition.</summary>
    private async Task<string?> DeleteAsync(PartitionSegments deleted, long abandonedBeforeMs)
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
                return _sweepProblem = Report(segment.Partition, e);
            }
        }

        return null;
    }

    /// <summary>Describes a failure, and logs it if it is the first.</summary>
    private string Report(RemotePartition partition, IOException fault)
    {
        var problem = $"the objects of the deleted topic {partition.Topic} cannot be deleted: {fault.Message}";
        if (Problem is null)
            node.Logger.LogTieringFailed(partition, problem);
        return problem;
    }

    private List<Deletion> CopyNotes()
    {
        lock (_lock)
            return [.. _notes];
    }

    private sealed record Deletion(RemotePartition Partition, bool WasTiered);
}
