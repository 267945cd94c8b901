using LogCluster.DeliveryEngine.Queues;

namespace LogCluster.QueueService.Leaders;

/// <summary>
/// Lets a browser see messages in delivery order with constant state. It passes over the initial backlog once for each priority in use,
/// the highest first, and then follows new messages. Use it under the window's lock.
/// </summary>
internal sealed class BrowseOrder
{
    /// <summary>The pass that follows new messages, whatever their priority.</summary>
    private const int LastPass = -1;

    private readonly QueueCursor _cursor;
    private readonly long _backlogEndOffset;
    private int _priority;

    /// <summary>The highest priority below the current one that this pass has seen.</summary>
    private int _nextPriority = LastPass;

    /// <param name="bookmark">Where to resume; empty to begin.</param>
    public BrowseOrder(QueueCursor cursor, QueueCursors queue, List<long> bookmark)
    {
        _cursor = cursor;
        (_backlogEndOffset, _priority) = (queue.ScanEndOffset, queue.TopPriority);
        if (bookmark is not [var endOffset, var priority, var nextPriority, var position])
            return;
        (_backlogEndOffset, _priority, _nextPriority) = (endOffset, (int)priority, (int)nextPriority);
        cursor.AdvanceTo(position);
    }

    /// <summary>The offset at which the current pass ends.</summary>
    public long EndOffset => _priority == LastPass ? long.MaxValue : _backlogEndOffset;

    public List<long> BookmarkAfter(OpenRecord record) => [_backlogEndOffset, _priority, _nextPriority, record.Offset + 1];

    /// <summary>Returns whether a record belongs to the current pass.</summary>
    public bool Includes(OpenRecord record)
    {
        if (record.Facts.Priority < _priority)
            _nextPriority = Math.Max(_nextPriority, record.Facts.Priority);
        return record.Offset < EndOffset && (_priority == LastPass || record.Facts.Priority == _priority);
    }

    /// <summary>Begins the next pass if the current one is complete.</summary>
    public void Continue()
    {
        if (_cursor.Position < EndOffset || _cursor.Peek() is not null)
            return;
        (_priority, _nextPriority) = (_nextPriority, LastPass);
        _cursor.Rewind(_priority == LastPass ? _backlogEndOffset : 0);
    }
}
