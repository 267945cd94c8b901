using System.Collections.Concurrent;

namespace LogCluster.Node.Runtime;

/// <summary>A label of metrics with a limited number of values. All further ones share a series. Thread-safe.</summary>
public sealed class BoundedLabel(string name, int valuesMax)
{
    private readonly ConcurrentDictionary<string, bool> _known = new(StringComparer.Ordinal);

    public KeyValuePair<string, object?> Of(string value)
    {
        if (!_known.ContainsKey(value) && _known.Count < valuesMax)
            _known[value] = true;
        return new(name, _known.ContainsKey(value) ? value : "(other)");
    }
}
