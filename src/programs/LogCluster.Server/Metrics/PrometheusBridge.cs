using Prometheus;

namespace LogCluster.Server.Metrics;

/// <summary>
/// Exposes a node's metrics through prometheus-net, with Prometheus naming: snake case, unit suffix, and <c>_total</c> for counters. Values
/// are copied to the registry only during a scrape, so client requests incur no extra cost (docs/internals/runtime.md#metrics).
/// Thread-safe: scrapes are serialized.
/// </summary>
internal sealed class PrometheusBridge : IDisposable
{
    private readonly MetricsCollector _metrics;
    private readonly CollectorRegistry _registry = Prometheus.Metrics.NewCustomRegistry();
    private readonly MetricFactory _factory;
    private readonly Dictionary<MetricFamily, BridgedFamily> _families = [];
    private readonly SemaphoreSlim _scraping = new(1);
    private int _lastScrapeBytes;

    public PrometheusBridge(MetricsCollector metrics)
    {
        _metrics = metrics;
        _factory = Prometheus.Metrics.WithCustomRegistry(_registry);
        _factory.ExemplarBehavior = ExemplarBehavior.NoExemplars();
    }

    public static string ContentType => PrometheusConstants.TextContentTypeWithVersionAndEncoding;

    public static string NameOf(MetricFamily family)
    {
        var unit = family.Instrument.Unit switch
        {
            "s" => "_seconds",
            "By" => "_bytes",
            _ => "",
        };
        return family.Instrument.Name.Replace('.', '_') + unit + (family.Kind == MetricKind.Counter ? "_total" : "");
    }

    /// <summary>
    /// Returns all metrics in the Prometheus text format. The text is buffered, so that a stalled client delays no other scrape.
    /// </summary>
    public async Task<ReadOnlyMemory<byte>> ScrapeAsync()
    {
        await _scraping.WaitAsync();
        try
        {
            _metrics.Collect(Update);
            // With some room to spare, the buffer rarely has to grow.
            using var text = new MemoryStream(_lastScrapeBytes + (_lastScrapeBytes / 8));
            await _registry.CollectAndExportAsTextAsync(text);
            _lastScrapeBytes = (int)text.Length;
            return text.GetBuffer().AsMemory(0, _lastScrapeBytes);
        }
        finally
        {
            _scraping.Release();
        }
    }

    private void Update(MetricFamily family)
    {
        if (!_families.TryGetValue(family, out var bridged))
            _families[family] = bridged = new BridgedFamily(family, _factory);
        bridged.Update();
    }

    public void Dispose() => _scraping.Dispose();

    /// <summary>The series of one instrument in the registry.</summary>
    private sealed class BridgedFamily(MetricFamily family, MetricFactory factory)
    {
        private readonly string _name = NameOf(family);
        private readonly Dictionary<MetricLabels, BridgedSeries> _series = new(MetricLabels.Comparer);
        private long _scrape;

        /// <summary>Copies the current values to the Prometheus registry, and removes series that no longer exist.</summary>
        public void Update()
        {
            _scrape++;
            foreach (var series in family.Series)
                Copy(series);
            foreach (var (labels, bridged) in _series)
            {
                if (bridged.Scrape == _scrape)
                    continue;
                bridged.Child.Remove();
                _series.Remove(labels);
            }
        }

        private void Copy(MetricSeries series)
        {
            var (value, buckets) = series.Read();
            if (!_series.TryGetValue(series.Labels, out var bridged))
                bridged = Register(series);
            if (bridged.Child is Counter.Child former && value < former.Value)
            {
                // An observed counter began again, and one of prometheus-net cannot decrease.
                former.Remove();
                bridged = Register(series);
            }

            bridged.Scrape = _scrape;
            switch (bridged.Child)
            {
                case Counter.Child counter:
                    counter.IncTo(value);
                    break;
                case Gauge.Child gauge:
                    gauge.Set(value);
                    break;
                case Histogram.Child histogram:
                    CopyBuckets(buckets, bridged.CopiedBuckets, histogram);
                    break;
            }
        }

        /// <summary>
        /// Copies new histogram measurements to the registry. Because prometheus-net accepts only observations, each bucket's new
        /// measurements are recorded at their mean, which preserves counts and sums.
        /// </summary>
        private void CopyBuckets(MetricBucket[] buckets, MetricBucket[] copied, Histogram.Child histogram)
        {
            for (var i = 0; i < buckets.Length; i++)
            {
                var count = buckets[i].Count - copied[i].Count;
                if (count == 0)
                    continue;
                // Rounding must not move the mean into another bucket.
                var lowest = i > 0 ? Math.BitIncrement(family.Bounds[i - 1]) : double.MinValue;
                var highest = i < family.Bounds.Length ? family.Bounds[i] : double.MaxValue;
                histogram.Observe(Math.Clamp((buckets[i].Sum - copied[i].Sum) / count, lowest, highest), count);
                copied[i] = buckets[i];
            }
        }

        private BridgedSeries Register(MetricSeries series)
        {
            string[] names = [.. series.Labels.All.Select(label => label.Key)];
            string[] values = [.. series.Labels.All.Select(label => label.Value)];
            var help = family.Instrument.Description ?? family.Instrument.Name;
            // Without SuppressInitialValue, a series without labels would return as 0 after its end.
            ChildBase child = family.Kind switch
            {
                MetricKind.Counter => factory.CreateCounter(_name, help, names, new() { SuppressInitialValue = true }).WithLabels(values),
                MetricKind.Histogram => factory
                    .CreateHistogram(_name, help, names, new() { SuppressInitialValue = true, Buckets = family.Bounds })
                    .WithLabels(values),
                _ => factory.CreateGauge(_name, help, names, new() { SuppressInitialValue = true }).WithLabels(values),
            };
            return _series[series.Labels] = new BridgedSeries(child, new MetricBucket[family.Bounds.Length + 1]);
        }
    }

    private sealed record BridgedSeries(ChildBase Child, MetricBucket[] CopiedBuckets)
    {
        /// <summary>The last scrape that found the series.</summary>
        public long Scrape { get; set; }
    }
}
