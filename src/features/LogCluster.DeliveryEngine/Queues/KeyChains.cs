using LogCluster.Core;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// Links open records with the same key in log order. Only the first record of each chain may be delivered. Not thread-safe.
/// </summary>
internal sealed class KeyChains
{
    private readonly Dictionary<uint, OpenRecord> _lastOfKey = [];

    public void Append(OpenRecord record)
    {
        Invariant.Check(record is { PreviousOfKey: null, NextOfKey: null });
        if (record.Facts.KeyHash is not { } key)
            return;
        record.PreviousOfKey = _lastOfKey.GetValueOrDefault(key);
        record.PreviousOfKey?.NextOfKey = record;
        _lastOfKey[key] = record;
    }

    /// <summary>Removes a record from its chain. Returns the record that has become the first of its key; null if there is none.</summary>
    public OpenRecord? Remove(OpenRecord record)
    {
        if (record.Facts.KeyHash is not { } key)
            return null;
        var (previous, next) = (record.PreviousOfKey, record.NextOfKey);
        (record.PreviousOfKey, record.NextOfKey) = (null, null);
        previous?.NextOfKey = next;
        next?.PreviousOfKey = previous;
        if (_lastOfKey.GetValueOrDefault(key) != record)
            return previous is null ? next : null;
        if (previous is null)
            _lastOfKey.Remove(key);
        else
            _lastOfKey[key] = previous;
        return null;
    }

    public void TrimExcess() => _lastOfKey.TrimExcess();
}
