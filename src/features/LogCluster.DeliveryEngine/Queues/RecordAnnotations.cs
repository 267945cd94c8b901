using LogCluster.Protocol;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// The annotations that consumers attached to unfinished records of a <see cref="DeliveryWindow"/>. Every state write includes them, so
/// only the oldest records' annotations are stored, up to <see cref="StoredBytesMax"/>. The rest are lost on a leader change. Not
/// thread-safe.
/// </summary>
public sealed class RecordAnnotations
{
    private const int StoredBytesMax = 256 << 10;
    private const int EntryBytes = 100;

    private SortedDictionary<long, ReadOnlyMemory<byte>>? _byOffset;

    public long SizeBytes { get; private set; }

    internal bool HasChanges { get; private set; }

    /// <summary>The annotations of a record; empty if it has none.</summary>
    public ReadOnlyMemory<byte> this[long offset]
    {
        get => _byOffset?.GetValueOrDefault(offset) ?? default;
        set
        {
            SizeBytes += value.Length + (this[offset].IsEmpty ? EntryBytes : -this[offset].Length);
            (_byOffset ??= [])[offset] = value;
            HasChanges = true;
        }
    }

    /// <summary>Forgets the annotations of acknowledged records, and adds the others to a state write.</summary>
    internal void Describe(DeclaredNotes notes, Func<long, bool> isUnfinished)
    {
        (SizeBytes, HasChanges) = (0, false);
        foreach (var (offset, bytes) in _byOffset?.ToList() ?? [])
        {
            if (!isUnfinished(offset))
                _byOffset!.Remove(offset);
            else if ((SizeBytes += bytes.Length + EntryBytes) <= StoredBytesMax)
                notes.Annotations.Add(new() { Offset = offset, Map = bytes });
        }
    }
}
