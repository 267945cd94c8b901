using LogCluster.Core;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.DeliveryEngine.Shipping;
using LogCluster.Protocol;

namespace LogCluster.QueueService.Forwarding;

/// <summary>
/// The stored state of a <see cref="DeadLetterOutbox"/>: the offsets of its letters, and the identity of the batch in flight. Each state
/// write lists the first letters individually. While the target is stuck, further letters go into a run-length encoded tail, which stays
/// cheap as it grows.
/// <para>
/// Invariant: if the list is empty, so is the tail.
/// </para>
/// </summary>
/// <param name="onListed">Called when a letter moves from the tail into the list.</param>
internal sealed class OutboxLetters(DeclaredNotes.StoredOutbox state, DeadLetterRouter router, Action<long> onListed)
{
    private readonly LinkedList<DeclaredNotes.LetterRun> _tail = [];

    /// <summary>The maximum number of dead letters per batch, because building a batch blocks other queues.</summary>
    public static int LettersPerBatch => Knob.Of(256);

    /// <summary>The offsets of the individually listed letters, which precede the tail.</summary>
    public IReadOnlyList<long> Listed => state.Offsets;

    public bool IsEmpty => state.Offsets.Count == 0;

    /// <summary>The number of leading letters in the stored batch, which the target may have received.</summary>
    public int SentCount => state.SentCount;

    public List<long> First(int count) => state.Offsets[..count];

    /// <summary>Adds a letter to the list. Returns false if it must go into the tail instead.</summary>
    public bool TryList(long offset, bool isStuck)
    {
        if (_tail.Count > 0 || (isStuck && state.Offsets.Count >= LettersPerBatch))
            return false;
        state.Offsets.Add(offset);
        return true;
    }

    public void AddToTail(long offset, DeathReason reason)
    {
        var number = DeadRecords.StoredNumberOf(reason);
        if (_tail.Last?.Value is { } last && last.First + last.Count == offset && last.Reason == number)
            last.Count++;
        else
            _tail.AddLast(
                new DeclaredNotes.LetterRun
                {
                    First = offset,
                    Count = 1,
                    Reason = number,
                }
            );
    }

    /// <summary>Discards all letters except those that may be in flight.</summary>
    public void Purge()
    {
        var keptCount = Math.Max(1, state.SentCount);
        for (; state.Offsets.Count > keptCount || _tail.Count > 0; ListTail(keptCount + LettersPerBatch))
        {
            state.Offsets[keptCount..].ForEach(offset => router.OnLeft(offset, state.Queue, hasArrived: false));
            state.Offsets.RemoveRange(keptCount, state.Offsets.Count - keptCount);
        }
    }

    /// <summary>Removes letters that count as delivered.</summary>
    public void RemoveFirst(int count)
    {
        First(count).ForEach(offset => router.OnLeft(offset, state.Queue, hasArrived: true));
        state.Offsets.RemoveRange(0, count);
        RefillList();
    }

    /// <summary>Moves letters from the tail into the list, until it contains a whole batch.</summary>
    public void RefillList() => ListTail(LettersPerBatch);

    /// <summary>Records the identity of the batch in flight; null if there is none.</summary>
    public void Store(Shipment? shipment)
    {
        var batch = shipment?.Batches.Single();
        state.SentCount = batch?.Records.Count ?? 0;
        state.TopicId = shipment?.TopicId ?? default;
        state.ProducerId = batch?.ProducerId ?? 0;
        state.Sequence = batch?.Sequence ?? 0;
        Invariant.Check(state.SentCount <= state.Offsets.Count);
    }

    public void WriteTo(DeclaredNotes notes)
    {
        notes.Outboxes.Add(
            new()
            {
                Queue = state.Queue,
                Partition = state.Partition,
                Offsets = [.. state.Offsets],
                SentCount = state.SentCount,
                TopicId = state.TopicId,
                ProducerId = state.ProducerId,
                Sequence = state.Sequence,
            }
        );
        if (_tail.Count > 0)
            notes.Tails.Add(
                new()
                {
                    Queue = state.Queue,
                    Partition = state.Partition,
                    ListedCount = state.Offsets.Count,
                    Runs = [.. _tail],
                }
            );
    }

    private void ListTail(int listedMax)
    {
        while (state.Offsets.Count < listedMax && _tail.First?.Value is { } run)
        {
            state.Offsets.Add(run.First);
            onListed(run.First);
            run.First++;
            run.Count--;
            if (run.Count == 0)
                _tail.RemoveFirst();
        }

        Invariant.Check(!IsEmpty || _tail.Count == 0);
    }
}
