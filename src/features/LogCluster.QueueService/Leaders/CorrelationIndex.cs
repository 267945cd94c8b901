using System.Runtime.InteropServices;
using LogCluster.Core;
using LogCluster.DeliveryEngine.Queues;

namespace LogCluster.QueueService.Leaders;

/// <summary>
/// Finds the unfinished messages of a queue by correlation id, because request/reply clients use a new selector for each reply. It stores
/// one hash per message, and searches a million of them in about 0.1 ms. Scans fill it. Use it under the window's lock.
/// </summary>
internal sealed class CorrelationIndex(DeliveryWindow window)
{
    private const int PrunedCountMin = 1_024;

    private readonly List<uint> _hashes = [];
    private readonly List<long> _offsets = [];
    private int _pruneAtCount = PrunedCountMin;

    /// <summary>The offset below which the index is complete.</summary>
    public long EndOffset { get; private set; }

    public long SizeBytes => (long)_hashes.Capacity * (sizeof(uint) + sizeof(long));

    public void AdvanceTo(long offset) => EndOffset = Math.Max(EndOffset, offset);

    /// <summary>Adds the next unfinished message.</summary>
    public void Add(long offset, string? correlationId)
    {
        Invariant.Check(offset >= EndOffset);
        EndOffset = offset + 1;
        if (correlationId is null)
            return;
        _hashes.Add(HashOf(correlationId));
        _offsets.Add(offset);
        if (_hashes.Count >= _pruneAtCount)
            Prune();
    }

    /// <summary>
    /// Prunes finished messages once they dominate the index, so that memory is freed even if no further message arrives.
    /// </summary>
    public void TrimExcess()
    {
        if (_offsets.Count > PrunedCountMin && _offsets.Count > 4 * (window.ReadyCount + window.OpenCount))
            Prune();
    }

    /// <summary>Returns the first offset at or after <c>offset</c> whose message may have the correlation id.</summary>
    public long NextFrom(long offset, string correlationId)
    {
        var start = _offsets.BinarySearch(offset) is var found && found >= 0 ? found : ~found;
        var distance = CollectionsMarshal.AsSpan(_hashes)[start..].IndexOf(HashOf(correlationId));
        return distance >= 0 ? _offsets[start + distance] : Math.Max(offset, EndOffset);
    }

    private static uint HashOf(string id) => Crc32C.Compute(MemoryMarshal.AsBytes(id.AsSpan()));

    private void Prune()
    {
        var count = 0;
        for (var i = 0; i < _offsets.Count; i++)
        {
            (_hashes[count], _offsets[count]) = (_hashes[i], _offsets[i]);
            count += window.IsPending(_offsets[i]) ? 1 : 0;
        }

        CollectionsMarshal.SetCount(_hashes, count);
        CollectionsMarshal.SetCount(_offsets, count);
        _hashes.Capacity = _offsets.Capacity = _pruneAtCount = Math.Max(PrunedCountMin, count * 3 / 2);
    }
}
