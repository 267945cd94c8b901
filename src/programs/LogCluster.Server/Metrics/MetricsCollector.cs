using System.Collections.Concurrent;
using System.Diagnostics.Metrics;

namespace LogCluster.Server.Metrics;

/// <summary>
/// Creates a node's meters and collects their measurements, ignoring all other meters in the process. Thread-safe; disposing stops
/// collection.
/// </summary>
internal sealed class MetricsCollector : IMeterFactory
{
    private readonly MeterListener _listener = new();
    private readonly ConcurrentBag<Meter> _meters = [];
    private readonly ConcurrentDictionary<Instrument, MetricFamily> _families = new();
    private readonly Lock _observing = new();

    public MetricsCollector()
    {
        _listener.InstrumentPublished = (instrument, listener) =>
        {
            if (_meters.Contains(instrument.Meter))
                listener.EnableMeasurementEvents(instrument, _families.GetOrAdd(instrument, static made => new MetricFamily(made)));
        };
        _listener.SetMeasurementEventCallback<long>(static (_, value, tags, family) => ((MetricFamily)family!).Add(value, tags));
        _listener.SetMeasurementEventCallback<int>(static (_, value, tags, family) => ((MetricFamily)family!).Add(value, tags));
        _listener.SetMeasurementEventCallback<double>(static (_, value, tags, family) => ((MetricFamily)family!).Add(value, tags));
        _listener.Start();
    }

    public Meter Create(MeterOptions options)
    {
        // The scope also tells other listeners in the process whose meter this is.
        options.Scope = this;
        var meter = new Meter(options);
        _meters.Add(meter);
        return meter;
    }

    /// <summary>Polls the observable instruments, then calls <paramref name="read"/> for each instrument in name order.</summary>
    public void Collect(Action<MetricFamily> read)
    {
        lock (_observing)
        {
            foreach (var family in _families.Values)
                family.BeginObservation();
            _listener.RecordObservableInstruments();
            foreach (var family in _families.Values.OrderBy(family => family.Instrument.Name, StringComparer.Ordinal))
                read(family);
        }
    }

    public void Dispose()
    {
        _listener.Dispose();
        foreach (var meter in _meters)
            meter.Dispose();
    }
}
