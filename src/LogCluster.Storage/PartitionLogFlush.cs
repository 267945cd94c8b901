namespace LogCluster.Storage;

/// <content>Flushes. They are planned under the lock of the log, and wait for the disk without it.</content>
public sealed partial class PartitionLog
{
    /// <summary>
    /// Makes all appended batches durable and advances the recovery point. Appends continue meanwhile. A failure fails the log.
    /// </summary>
    public void Flush(long nowMs) => FinishFlush(BeginFlush(nowMs));

    internal FlushPlan BeginFlush(long nowMs)
    {
        lock (_sync)
        {
            CheckUsable();
            foreach (var snapshot in _snapshots.TakeUnflushed())
                _unflushed.OnWritten(snapshot);
            if (LeaderEpochs.TakeUnflushed() is { } epochs)
                _unflushed.OnWritten(epochs);
            // A start trusts the indexes of the segments that this flush takes below the recovery point.
            if (_unflushed.HasNames)
                _transactionIndexChecksums.Write(_view.Segments);
            return _unflushed.Plan(_view, nowMs);
        }
    }

    /// <param name="isDone">The whole disk was flushed since the plan was made.</param>
    internal void FinishFlush(FlushPlan plan, bool isDone = false)
    {
        // One at a time: the system reports a failed write-back only once, so a second flush beside the failed one would seem to succeed.
        lock (_flushing)
        {
            try
            {
                // A log that moved to another directory since the plan was made is durable there.
                plan.Run(_failed, isDone || plan.Directory != Directory);
            }
            catch (Exception e)
            {
                // A closed log may have been deleted with its directory.
                if (_closed)
                    return;
                // A file that could not be opened was not flushed in vain, so a later flush still proves that it is durable.
                if (e is not IOException fault || !OutOfHandles.Is(fault))
                    _failed = true;
                throw;
            }
        }

        lock (_sync)
        {
            _unflushed.OnFlushed(plan);
            _tail?.OnFlushed(_view.LogEndOffset);
        }
    }

    /// <summary>
    /// Flushes when the oldest unflushed append may be older than flush.ms, or segments were sealed since the last flush.
    /// </summary>
    public bool FlushIfDue(long nowMs)
    {
        lock (_sync)
        {
            if (!IsUsable || !_unflushed.IsDue(_view.LogEndOffset, Config.FlushMs, nowMs))
                return false;
        }

        Flush(nowMs);
        return true;
    }
}
