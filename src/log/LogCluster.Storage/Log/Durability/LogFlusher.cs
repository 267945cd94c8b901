namespace LogCluster.Storage;

/// <summary>Makes a log durable. It plans a flush under the lock of the log, and waits for the disk without it. Thread-safe.</summary>
internal sealed class LogFlusher(LocalLog log, JournalLink journal)
{
    /// <summary>Held while a flush uses the files. Lock order: the log's lock first, then this lock.</summary>
    public Lock Flushing { get; } = new();

    /// <summary>
    /// Makes all appended batches durable and advances the recovery point. Appends continue meanwhile. A failure fails the log.
    /// </summary>
    public void Flush() => FinishFlush(BeginFlush());

    public FlushPlan BeginFlush()
    {
        lock (log.Sync)
        {
            log.CheckUsable();
            foreach (var snapshot in log.Files.Snapshots.TakeUnflushed())
                log.Files.Unflushed.OnWritten(snapshot);
            if (log.Files.Epochs.TakeUnflushed() is { } epochs)
                log.Files.Unflushed.OnWritten(epochs);
            WriteGaplessRange();
            // Startup trusts the indexes of the segments that this flush moves below the recovery point.
            if (log.Files.Unflushed.HasNames)
                log.Files.Checksums.Write(log.View.Segments, log.Producers.HasTransactions);
            return log.Files.Unflushed.Plan(log.View);
        }
    }

    private void WriteGaplessRange()
    {
        if (log.Files.Gapless.Write() is { } path)
            log.Files.Unflushed.OnWritten(path);
    }

    /// <summary>Records the result of flushing <see cref="FlushPlan.ActiveFile"/>, for <see cref="FinishFlush"/>.</summary>
    public void OnActiveSegmentFlushed(FlushPlan plan, IOException? fault)
    {
        Invariant.Check(Flushing.IsHeldByCurrentThread);
        (plan.IsActiveFileFlushed, plan.Fault) = (fault is null, fault);
        // The next flush of this file would seem to succeed.
        if (fault is not null && !OutOfHandles.Is(fault) && !log.IsClosed)
            log.Fail();
    }

    /// <summary>Executes a planned flush, and records its result. Flushes of one log run one at a time.</summary>
    /// <param name="isDone">True if the whole file system was flushed after the plan was created.</param>
    public void FinishFlush(FlushPlan plan, bool isDone = false)
    {
        // One at a time: the system reports a failed write-back only once, so a second flush beside the failed one would seem to succeed.
        lock (Flushing)
        {
            try
            {
                // A log that moved to another directory since the plan was made is durable there.
                plan.Run(log.IsFailed, isDone || plan.Directory != log.Files.Directory);
            }
            catch (Exception e)
            {
                // A closed log may have been deleted with its directory.
                if (log.IsClosed)
                    return;
                // Running out of file descriptors loses no written data, so a later flush can still be trusted.
                if (e is not IOException fault || !OutOfHandles.Is(fault))
                    log.Fail();
                throw;
            }
        }

        lock (log.Sync)
        {
            log.Files.Unflushed.OnFlushed(plan);
            journal.Tail?.OnFlushed(log.View.LogEndOffset);
        }
    }

    /// <summary>
    /// Flushes when the oldest unflushed append may be older than flush.ms, or segments were sealed since the last flush.
    /// </summary>
    public bool FlushIfDue(long monotonicMs)
    {
        lock (log.Sync)
        {
            if (!log.IsUsable || !log.Files.Unflushed.IsDue(log.View.LogEndOffset, log.Config.FlushMs, monotonicMs))
                return false;
        }

        Flush();
        return true;
    }

    /// <summary>Records that the log's directory is new, so that the next flush makes its name and content durable.</summary>
    public void OnDirectoryCreated()
    {
        lock (log.Sync)
            log.Files.Unflushed.OnDirectoryCreated();
    }

    /// <summary>
    /// Writes and flushes everything, indexes and producer state included, and closes the log. The next open needs no recovery.
    /// </summary>
    public void Close()
    {
        lock (log.Sync)
        {
            if (log.IsClosed)
                return;
            Save();
            if (HasUnflushed)
                Flush();
            log.Close();
        }
    }

    /// <summary>
    /// Writes the in-memory indexes and producer state. The caller then flushes and calls <see cref="CloseFlushed"/>, with no append in
    /// between.
    /// </summary>
    public void Save()
    {
        lock (log.Sync)
        {
            log.CheckUsable();
            if (log.Active.SizeBytes > 0 && log.HasChanged)
            {
                log.ChangeOrFail(log.Active.Seal);
                log.Files.Unflushed.OnSealed(log.Active);
                log.Files.Unflushed.OnNamesChanged();
            }

            WriteGaplessRange();
            log.Files.Epochs.WriteIfStale();
            if (log.HasChanged)
                log.Files.Checksums.Write(log.View.Segments, log.Producers.HasTransactions);
            log.ChangeOrFail(() => log.Files.Snapshots.WriteIfNewer(log.Producers, log.View.BaseOffset));
        }
    }

    /// <summary>Whether the next flush must also flush the log's directory.</summary>
    public bool HasNewFiles
    {
        get
        {
            lock (log.Sync)
                return log.Files.Unflushed.HasNames;
        }
    }

    /// <summary>Whether closing must flush anything.</summary>
    public bool HasUnflushed
    {
        get
        {
            lock (log.Sync)
                return log.HasChanged || log.Files.Unflushed.HasNames;
        }
    }

    /// <summary>Closes a saved log after its whole disk was flushed.</summary>
    public void CloseFlushed()
    {
        lock (log.Sync)
        {
            log.CheckUsable();
            log.Files.Unflushed.OnFlushedElsewhere(log.View.LogEndOffset);
            log.Close();
        }
    }
}
