using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// Queues all records that a <see cref="DeliveryWindow"/> dead-letters, in order, whatever the reason or last holder. The
/// <see cref="DeadLetterWriter"/> sends them to the group's dead-letter topic, or a router forwards them to other queues. Both then call
/// <see cref="DeliveryWindow.CompleteArchiving"/>. Not thread-safe.
/// </summary>
public sealed class DeadRecords
{
    /// <summary>The dead-letter reasons, indexed by their stored numbers in <see cref="DeclaredNotes"/>.</summary>
    private static readonly DeathReason[] StoredReasons =
    [
        DeathReason.Rejected,
        DeathReason.Expired,
        DeathReason.Overflow,
        DeathReason.DeliveryLimit,
        DeathReason.Due,
    ];

    /// <summary>The waiting dead records. The queue may also contain finished records, but never at its head.</summary>
    private readonly Queue<OpenRecord> _waiting = new();

    /// <summary>The dead records that have not been passed to a router.</summary>
    public IEnumerable<OpenRecord> Waiting => _waiting.Where(record => record.State == RecordState.Archiving);

    public int WaitingCount { get; private set; }

    public int RoutedCount { get; private set; }

    /// <summary>The number of dead records completed since the start offset was last reset.</summary>
    public long TotalCount { get; internal set; }

    /// <summary>The number of records that this leader discarded without a dead letter.</summary>
    public long DroppedCount { get; internal set; }

    /// <summary>The reason why dead letters are blocked, phrased as a clause; null if they are not blocked.</summary>
    public WaitReason? WaitReason { get; set; }

    /// <summary>The dead letters that may be on their way to the dead-letter topic, sent by this leader or a former one.</summary>
    public QueueNotes.StoredShipment? InFlight { get; set; }

    /// <summary>The outboxes of the former leader, until a router takes them over.</summary>
    public DeclaredNotes Inherited { get; private set; } = new();

    /// <summary>Whether the rejected records or the router state have changes that must be stored.</summary>
    public bool HasChanges { get; set; }

    /// <summary>The callback that adds the router's state to a state write. It runs under the same lock as all other calls.</summary>
    private Action<DeclaredNotes>? DescribeRouter { get; set; }

    public static sbyte StoredNumberOf(DeathReason reason) => (sbyte)Array.IndexOf(StoredReasons, reason);

    public static DeathReason ReasonOf(sbyte storedNumber) => StoredReasons[storedNumber];

    /// <summary>Registers the router callback that adds its outboxes and records to each state write.</summary>
    public void AttachRouter(Action<DeclaredNotes> describe) => (DescribeRouter, Inherited) = (describe, new());

    /// <summary>
    /// Dequeues the first dead record for the router. Returns null if none is waiting, or a shipment to a topic is in flight.
    /// </summary>
    public OpenRecord? Take()
    {
        if (InFlight is not null || !_waiting.TryDequeue(out var record))
            return null;
        Invariant.Check(record is { State: RecordState.Archiving, IsRouted: false });
        record.IsRouted = true;
        (WaitingCount, RoutedCount) = (WaitingCount - 1, RoutedCount + 1);
        SkipDone();
        return record;
    }

    /// <summary>
    /// Restores the former leader's outboxes. Returns that leader's dead records, each flagged if it is already in an outbox.
    /// </summary>
    internal IEnumerable<(long Offset, DeathReason Reason, bool IsRouted)> Restore(DeclaredNotes stored)
    {
        var routed = stored.Outboxes.SelectMany(outbox => outbox.Offsets).ToHashSet();
        Inherited = new()
        {
            Letters = stored.Letters.FindAll(letter => routed.Contains(letter.Offset)),
            Outboxes = stored.Outboxes,
            Tails = stored.Tails,
        };
        var ofTails =
            from run in stored.Tails.SelectMany(tail => tail.Runs)
            from index in Enumerable.Range(0, run.Count)
            select (run.First + index, ReasonOf(run.Reason), true);
        return ofTails.Concat(stored.Letters.Select(letter => (letter.Offset, ReasonOf(letter.Reason), routed.Contains(letter.Offset))));
    }

    internal void Add(OpenRecord record)
    {
        if (record.IsRouted)
        {
            RoutedCount++;
            return;
        }

        WaitingCount++;
        _waiting.Enqueue(record);
    }

    /// <summary>Removes a record that has just left the Archiving state.</summary>
    internal void Remove(OpenRecord record)
    {
        (WaitingCount, RoutedCount) = record.IsRouted ? (WaitingCount, RoutedCount - 1) : (WaitingCount - 1, RoutedCount);
        SkipDone();
    }

    /// <summary>Adds the dead records and the router state to a state write.</summary>
    /// <param name="mustList">Selects the waiting dead records that the write must list for the next leader.</param>
    internal void Describe(DeclaredNotes notes, Func<OpenRecord, bool> mustList)
    {
        HasChanges = false;
        (notes.Letters, notes.Outboxes, notes.Tails) = ([.. Inherited.Letters], [.. Inherited.Outboxes], [.. Inherited.Tails]);
        DescribeRouter?.Invoke(notes);
        foreach (var record in Waiting.Where(mustList))
            notes.Letters.Add(new() { Offset = record.Offset, Reason = StoredNumberOf(record.Reason) });
    }

    internal void TrimExcess() => _waiting.TrimExcess();

    private void SkipDone()
    {
        while (_waiting.TryPeek(out var first) && first.State != RecordState.Archiving)
            _waiting.Dequeue();
        Invariant.Check(WaitingCount <= _waiting.Count && (WaitingCount == 0) == (_waiting.Count == 0));
    }
}
