using System.Collections.Concurrent;

namespace LogCluster.Node.Runtime;

/// <summary>A metric label with limited cardinality. Values beyond the limit share one series. Thread-safe.</summary>
public sealed class BoundedLabel(string name, int valuesMax)
{
    private readonly ConcurrentDictionary<string, bool> _known = new(StringComparer.Ordinal);

    /// <summary>
    /// Caches whether the limit is reached. Counting takes every lock of the dictionary, which is too slow for thousands of further values.
    /// </summary>
    private volatile bool _isFull = valuesMax == 0;

    public KeyValuePair<string, object?> Of(string value)
    {
        if (!_isFull && !_known.ContainsKey(value))
        {
            _known[value] = true;
            _isFull = _known.Count >= valuesMax;
        }

        return new(name, _known.ContainsKey(value) ? value : "(other)");
    }
}
