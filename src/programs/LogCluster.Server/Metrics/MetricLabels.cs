namespace LogCluster.Server.Metrics;

/// <summary>The labels of a series. Immutable; equal to others with the same names and values in any order.</summary>
internal sealed class MetricLabels
{
    private readonly int _hash;

    private MetricLabels(KeyValuePair<string, string>[] all)
    {
        All = all;
        foreach (var (name, value) in all)
            _hash += HashCode.Combine(name, value);
    }

    public static TagComparer Comparer { get; } = new();

    public IReadOnlyList<KeyValuePair<string, string>> All { get; }

    public static MetricLabels Of(ReadOnlySpan<KeyValuePair<string, object?>> tags)
    {
        var all = new KeyValuePair<string, string>[tags.Length];
        for (var i = 0; i < all.Length; i++)
            all[i] = new(tags[i].Key, TextOf(tags[i].Value));
        return new MetricLabels(all);
    }

    private static string TextOf(object? value) => value as string ?? value?.ToString() ?? "";

    /// <summary>Compares label sets with measurement tags, so that a series lookup allocates no labels.</summary>
    internal sealed class TagComparer
        : IEqualityComparer<MetricLabels>,
            IAlternateEqualityComparer<ReadOnlySpan<KeyValuePair<string, object?>>, MetricLabels>
    {
        public bool Equals(MetricLabels? one, MetricLabels? other) =>
            ReferenceEquals(one, other)
            || (one is not null && other is not null && one.All.Count == other.All.Count && one.All.All(other.All.Contains));

        public int GetHashCode(MetricLabels labels) => labels._hash;

        public bool Equals(ReadOnlySpan<KeyValuePair<string, object?>> tags, MetricLabels labels)
        {
            if (tags.Length != labels.All.Count)
                return false;
            foreach (var (name, value) in tags)
            {
                if (!labels.Has(name, TextOf(value)))
                    return false;
            }

            return true;
        }

        public int GetHashCode(ReadOnlySpan<KeyValuePair<string, object?>> tags)
        {
            var hash = 0;
            foreach (var (name, value) in tags)
                hash += HashCode.Combine(name, TextOf(value));
            return hash;
        }

        public MetricLabels Create(ReadOnlySpan<KeyValuePair<string, object?>> tags) => Of(tags);
    }

    private bool Has(string name, string value)
    {
        foreach (var label in All)
        {
            if (label.Key == name && label.Value == value)
                return true;
        }

        return false;
    }
}
