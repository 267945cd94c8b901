using LogCluster.Core;
using LogCluster.DeliveryEngine.Queues;

namespace LogCluster.QueueService.Leaders;

/// <summary>
/// Lets a browser see messages in delivery order with constant state. It passes over the initial backlog once for each priority in use,
/// the highest first, and then follows new messages. Use it under the window's lock.
/// </summary>
internal sealed class BrowseOrder
{
    /// <summary>The priority value that marks the final pass, which returns new messages of any priority.</summary>
    private const int LastPass = -1;

    private readonly QueueCursor _cursor;
    private readonly long _backlogEndOffset;
    private int _priority;

    /// <summary>The highest priority below the current one that this pass has seen.</summary>
    private int _nextPriority = LastPass;

    /// <summary>Starts or resumes browsing with a cursor.</summary>
    /// <param name="bookmark">The position at which to resume; empty to start from the beginning.</param>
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

    /// <summary>Whether the current pass has no further message, so that the next one must begin.</summary>
    public bool IsPassComplete => _cursor.Position >= EndOffset && !_cursor.Matches.Any();

    public List<long> BookmarkAfter(OpenRecord record) => [_backlogEndOffset, _priority, _nextPriority, record.Offset + 1];

    /// <summary>Returns whether a record belongs to the current pass.</summary>
    public bool Includes(OpenRecord record) => record.Offset < EndOffset && (_priority == LastPass || record.Facts.Priority == _priority);

    /// <summary>Records the priority of a scanned record, so that the next pass skips the unused priorities.</summary>
    public void Observe(OpenRecord record)
    {
        if (record.Facts.Priority < _priority)
            _nextPriority = Math.Max(_nextPriority, record.Facts.Priority);
    }

    public void BeginNextPass()
    {
        Invariant.Check(IsPassComplete);
        _cursor.DiscardStaleMatches();
        (_priority, _nextPriority) = (_nextPriority, LastPass);
        _cursor.Rewind(_priority == LastPass ? _backlogEndOffset : 0);
    }
}
