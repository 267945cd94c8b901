using System.Diagnostics.Metrics;

namespace LogCluster.Broker.Tests.Support;

/// <summary>The instruments of one node, to be read by a test.</summary>
internal sealed class NodeMeters : IMeterFactory
{
    private readonly MeterListener _listener = new();
    private readonly List<Meter> _meters = [];
    private readonly Dictionary<(string Name, string Label), long> _counted = [];
    private readonly Dictionary<(string Name, string Label), long> _observed = [];

    public NodeMeters()
    {
        _listener.InstrumentPublished = (instrument, listener) =>
        {
            if (_meters.Contains(instrument.Meter))
                listener.EnableMeasurementEvents(instrument);
        };
        _listener.SetMeasurementEventCallback<long>((instrument, value, labels, _) => Note(instrument, value, labels));
        _listener.SetMeasurementEventCallback<int>((instrument, value, labels, _) => Note(instrument, value, labels));
        // A histogram counts its measurements.
        _listener.SetMeasurementEventCallback<double>((instrument, _, labels, _) => Note(instrument, 1, labels));
        _listener.Start();
    }

    private void Note(Instrument instrument, long value, ReadOnlySpan<KeyValuePair<string, object?>> labels)
    {
        Note(instrument, value, labels.Length == 0 ? "" : $"{labels[0].Value}");
        for (var i = 1; i < labels.Length; i++)
            Note(instrument, value, $"{labels[i].Key}={labels[i].Value}");
    }

    private void Note(Instrument instrument, long value, string label)
    {
        var key = (instrument.Name, label);
        if (instrument.IsObservable)
            _observed[key] = value;
        else
            _counted[key] = _counted.GetValueOrDefault(key) + value;
    }

    public Meter Create(MeterOptions options)
    {
        options.Scope = this;
        var meter = new Meter(options);
        _meters.Add(meter);
        return meter;
    }

    /// <summary>
    /// The value of an instrument, for the series whose first label has this value. <c>name=value</c> selects by a later label.
    /// </summary>
    public long Read(string name, string label = "")
    {
        _observed.Clear();
        _listener.RecordObservableInstruments();
        return _observed.TryGetValue((name, label), out var value) ? value : _counted.GetValueOrDefault((name, label));
    }

    public void Dispose()
    {
        _listener.Dispose();
        foreach (var meter in _meters)
            meter.Dispose();
    }
}
