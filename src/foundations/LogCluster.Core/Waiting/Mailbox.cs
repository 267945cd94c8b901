namespace LogCluster.Core.Waiting;

/// <summary>
/// A queue with many writers and one reader. It has no limit of its own: writers acquire a budget or a slot before they post. Unlike a
/// Channel it wakes the reader on the reader's own scheduler, so that the simulator can replay it.
/// </summary>
public sealed class Mailbox<T>
{
    private readonly Lock _lock = new();
    private readonly Queue<T> _items = new();
    private TaskCompletionSource<bool>? _reader;
    private bool _closed;

    public int Count
    {
        get
        {
            lock (_lock)
                return _items.Count;
        }
    }

    /// <summary>Adds an item. False when the mailbox is closed; the caller then still owns the item.</summary>
    public bool TryPost(T item)
    {
        TaskCompletionSource<bool>? reader;
        lock (_lock)
        {
            if (_closed)
                return false;
            _items.Enqueue(item);
            reader = _reader;
            _reader = null;
        }

        reader?.SetResult(true);
        return true;
    }

    public bool TryTake(out T item)
    {
        lock (_lock)
            return _items.TryDequeue(out item!);
    }

    /// <summary>Gets the next item without removing it. Returns false if the mailbox is empty.</summary>
    public bool TryPeek(out T item)
    {
        lock (_lock)
            return _items.TryPeek(out item!);
    }

    /// <summary>Waits for an item; false when the mailbox is closed and empty. One reader at a time.</summary>
    public ValueTask<bool> WaitAsync()
    {
        lock (_lock)
        {
            if (_items.Count > 0 || _closed)
                return new(_items.Count > 0);
            Invariant.Check(_reader is null);
            _reader = new(TaskCreationOptions.RunContinuationsAsynchronously);
            return new(_reader.Task);
        }
    }

    /// <summary>Closes the mailbox to new items. The reader can still receive the items already queued.</summary>
    public void Close()
    {
        TaskCompletionSource<bool>? reader;
        lock (_lock)
        {
            _closed = true;
            reader = _reader;
            _reader = null;
        }

        reader?.SetResult(false);
    }
}
