using System.Collections.Concurrent;
using System.Diagnostics.Metrics;

namespace LogCluster.Server.Metrics;

/// <summary>
/// Stores the time series of one metric instrument. Thread-safe. Every request records measurements, so updating an existing series
/// requires one lookup, no allocation and no contended lock.
/// </summary>
internal sealed class MetricFamily
{
    /// <summary>The maximum number of series per instrument. Beyond that, measurements share a series without labels.</summary>
    public const int SeriesMax = 20_000;

    /// <summary>The default histogram bucket bounds in seconds, ranging from a page cache read to a client timeout.</summary>
    private static readonly double[] DefaultBounds = [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10];

    private readonly Lock _creating = new();
    private readonly ConcurrentDictionary<MetricLabels, MetricSeries> _series = new(MetricLabels.Comparer);
    private readonly ConcurrentDictionary<MetricLabels, MetricSeries>.AlternateLookup<ReadOnlySpan<KeyValuePair<string, object?>>> _byTags;
    private readonly bool _isAbsolute;
    private int _seriesCount;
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
        if (!_byTags.TryGetValue(tags, out var series))
            series = Create(tags);
        if (_isAbsolute)
            series.Observe(value, _observation);
        else
            series.Add(value, Kind == MetricKind.Histogram ? BucketOf(value) : 0);
    }

    private MetricSeries Create(ReadOnlySpan<KeyValuePair<string, object?>> tags)
    {
        lock (_creating)
        {
            var labels = MetricLabels.Of(_seriesCount < SeriesMax ? tags : []);
            if (_series.TryGetValue(labels, out var series))
                return series;
            _seriesCount++;
            return _series[labels] = new MetricSeries(labels, _isAbsolute ? 0 : Bounds.Length + 1);
        }
    }

    private int BucketOf(double value)
    {
        var at = Array.BinarySearch(Bounds, value);
        return at >= 0 ? at : ~at;
    }

    /// <summary>
    /// Starts a collection of an observable instrument, and removes series that the previous collection did not report. Only collections
    /// update these series, and collections never overlap.
    /// </summary>
    public void BeginObservation()
    {
        if (!_isAbsolute)
            return;
        foreach (var (labels, _) in _series.Where(entry => entry.Value.Observation != _observation))
        {
            _series.TryRemove(labels, out _);
            _seriesCount--;
        }

        _observation++;
    }

    /// <summary>The series that have a value now.</summary>
    public IEnumerable<MetricSeries> Series => _series.Select(entry => entry.Value).Where(series => series.Observation == _observation);
}

internal enum MetricKind
{
    Counter,
    Gauge,
    Histogram,
}

/// <summary>The count and sum of the measurements in one histogram bucket. Other instruments use a single bucket.</summary>
internal readonly record struct MetricBucket(long Count, double Sum);

/// <summary>
/// The measurements of an instrument for one set of labels. Each processor adds to buckets of its own, and a reader sums them. Thread-safe.
/// </summary>
/// <param name="bucketCount">0 for an observed instrument, which has only its last value.</param>
internal sealed class MetricSeries(MetricLabels labels, int bucketCount)
{
    /// <summary>The maximum number of per-processor bucket sets, which bounds a series' memory. Additional processors share sets.</summary>
    private static readonly int StripesMax = Math.Min(Environment.ProcessorCount, 16);

    private readonly MetricBucket[]?[] _stripes = bucketCount == 0 ? [] : new MetricBucket[]?[StripesMax];
    private double _observed;

    public MetricLabels Labels => labels;

    /// <summary>The sequence number of the last collection that observed this series.</summary>
    public int Observation { get; private set; }

    public void Observe(double value, int observation)
    {
        _observed = value;
        Observation = observation;
    }

    public void Add(double value, int bucket)
    {
        ref var own = ref _stripes[Thread.GetCurrentProcessorId() % _stripes.Length];
        if (Volatile.Read(ref own) is null)
            Interlocked.CompareExchange(ref own, new MetricBucket[bucketCount], null);
        // Only a reader, or a thread that has just moved to another processor, competes for this lock.
        lock (own!)
            own[bucket] = new(own[bucket].Count + 1, own[bucket].Sum + value);
    }

    /// <summary>Returns the buckets, and the observed value or the sum of all measurements.</summary>
    public (double Value, MetricBucket[] Buckets) Read()
    {
        var buckets = new MetricBucket[bucketCount];
        foreach (var stripe in _stripes.OfType<MetricBucket[]>())
        {
            lock (stripe)
            {
                for (var i = 0; i < buckets.Length; i++)
                    buckets[i] = new(buckets[i].Count + stripe[i].Count, buckets[i].Sum + stripe[i].Sum);
            }
        }

        return (_observed + buckets.Sum(bucket => bucket.Sum), buckets);
    }
}
