using System.Diagnostics.Metrics;

namespace LogCluster.Server.Metrics;

/// <summary>
/// One instrument with its series. Thread-safe: every request adds measurements, so a known series costs one look-up and no allocation.
/// </summary>
internal sealed class MetricFamily
{
    /// <summary>The most series of one instrument. Beyond that, measurements share a series without labels.</summary>
    public const int SeriesMax = 20_000;

    /// <summary>Upper bounds in seconds, from a read of the page cache to a client's timeout.</summary>
    private static readonly double[] DefaultBounds = [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10];

    private readonly Lock _lock = new();
    private readonly Dictionary<MetricLabels, MetricSeries> _series = new(MetricLabels.Comparer);
    private readonly Dictionary<MetricLabels, MetricSeries>.AlternateLookup<ReadOnlySpan<KeyValuePair<string, object?>>> _byTags;
    private readonly bool _isAbsolute;
    private int _observation;

    public MetricFamily(Instrument instrument)
    {
        Instrument = instrument;
        _byTags = _series.GetAlternateLookup<ReadOnlySpan<KeyValuePair<string, object?>>>();
        var type = instrument.GetType().GetGenericTypeDefinition();
        (Kind, _isAbsolute) =
            type == typeof(Counter<>) ? (MetricKind.Counter, false)
            : type == typeof(ObservableCounter<>) ? (MetricKind.Counter, true)
            : type == typeof(Histogram<>) ? (MetricKind.Histogram, false)
            : type == typeof(UpDownCounter<>) ? (MetricKind.Gauge, false)
            : (MetricKind.Gauge, true);
        if (Kind == MetricKind.Histogram)
            Bounds = BoundsOf(instrument);
    }

    public static double[] BoundsOf(Instrument histogram) =>
        [.. (histogram as Histogram<double>)?.Advice?.HistogramBucketBoundaries ?? DefaultBounds];

    public Instrument Instrument { get; }

    public MetricKind Kind { get; }

    /// <summary>The upper bounds of a histogram's buckets; the last bucket has none.</summary>
    public double[] Bounds { get; } = [];

    public void Add(double value, ReadOnlySpan<KeyValuePair<string, object?>> tags)
    {
        lock (_lock)
        {
            if (!_byTags.TryGetValue(tags, out var series))
                series = Create(tags);
            series.Observation = _observation;
            series.Count++;
            series.Value = _isAbsolute ? value : series.Value + value;
            if (Kind == MetricKind.Histogram)
            {
                ref var bucket = ref series.Buckets[BucketOf(value)];
                bucket = new MetricBucket(bucket.Count + 1, bucket.Sum + value);
            }
        }
    }

    private MetricSeries Create(ReadOnlySpan<KeyValuePair<string, object?>> tags)
    {
        var labels = MetricLabels.Of(_series.Count < SeriesMax ? tags : []);
        if (!_series.TryGetValue(labels, out var series))
            _series[labels] = series = new MetricSeries(labels, Kind == MetricKind.Histogram ? new MetricBucket[Bounds.Length + 1] : []);
        return series;
    }

    private int BucketOf(double value)
    {
        var at = Array.BinarySearch(Bounds, value);
        return at >= 0 ? at : ~at;
    }

    /// <summary>Observed series are measured again each time. One that is not measured any more has ended.</summary>
    public void BeginObservation()
    {
        if (!_isAbsolute)
            return;
        lock (_lock)
        {
            foreach (var (labels, series) in _series)
            {
                if (series.Observation != _observation)
                    _series.Remove(labels);
            }

            _observation++;
        }
    }

    /// <summary>Calls <paramref name="read"/> for each series, under the lock.</summary>
    public void Read(Action<MetricSeries> read)
    {
        lock (_lock)
        {
            foreach (var series in _series.Values)
            {
                if (series.Observation == _observation)
                    read(series);
            }
        }
    }
}

internal enum MetricKind
{
    Counter,
    Gauge,
    Histogram,
}

/// <summary>The measurements of a histogram between two bounds.</summary>
internal readonly record struct MetricBucket(long Count, double Sum);

/// <summary>The value of an instrument for one set of labels. Guarded by the lock of its <see cref="MetricFamily"/>.</summary>
internal sealed class MetricSeries(MetricLabels labels, MetricBucket[] buckets)
{
    public MetricLabels Labels => labels;

    /// <summary>Measurements by bucket of a histogram.</summary>
    public MetricBucket[] Buckets => buckets;

    /// <summary>The sum of a histogram.</summary>
    public double Value { get; set; }

    /// <summary>The number of measurements.</summary>
    public long Count { get; set; }

    /// <summary>The observation that measured it last.</summary>
    public int Observation { get; set; }
}
