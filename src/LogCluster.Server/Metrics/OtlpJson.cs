using System.Buffers;
using System.Globalization;
using System.Text.Json;

namespace LogCluster.Server.Metrics;

/// <summary>Writes metrics as the JSON of OTLP 1.x, for one ExportMetricsServiceRequest. It has 64-bit integers as strings.</summary>
internal sealed class OtlpJson : IDisposable
{
    /// <summary>AGGREGATION_TEMPORALITY_CUMULATIVE</summary>
    private const int Cumulative = 2;

    private readonly ArrayBufferWriter<byte> _text = new(64 << 10);
    private readonly Utf8JsonWriter _json;
    private readonly string _startedAt;
    private readonly string _now;

    private OtlpJson(DateTimeOffset startedAt, DateTimeOffset now)
    {
        _json = new Utf8JsonWriter(_text);
        (_startedAt, _now) = (NanosecondsOf(startedAt), NanosecondsOf(now));
    }

    /// <param name="resource">Attributes that say which process this is.</param>
    /// <param name="startedAt">When the metrics began to count.</param>
    public static ReadOnlyMemory<byte> Of(
        MetricsCollector metrics,
        IReadOnlyList<KeyValuePair<string, string>> resource,
        DateTimeOffset startedAt,
        DateTimeOffset now
    )
    {
        using var request = new OtlpJson(startedAt, now);
        request.Write(metrics, resource);
        return request._text.WrittenMemory;
    }

    private static string NanosecondsOf(DateTimeOffset time) =>
        ((time - DateTimeOffset.UnixEpoch).Ticks * TimeSpan.NanosecondsPerTick).ToString(CultureInfo.InvariantCulture);

    private void Write(MetricsCollector metrics, IReadOnlyList<KeyValuePair<string, string>> resource)
    {
        var json = _json;
        json.WriteStartObject();
        json.WriteStartArray("resourceMetrics");
        json.WriteStartObject();
        json.WriteStartObject("resource");
        WriteAttributes(resource);
        json.WriteEndObject();
        json.WriteStartArray("scopeMetrics");
        json.WriteStartObject();
        json.WriteStartArray("metrics");
        metrics.Collect(Write);
        json.WriteEndArray();
        json.WriteEndObject();
        json.WriteEndArray();
        json.WriteEndObject();
        json.WriteEndArray();
        json.WriteEndObject();
        json.Flush();
    }

    public void Dispose() => _json.Dispose();

    private void Write(MetricFamily family)
    {
        var isEmpty = true;
        family.Read(series =>
        {
            if (isEmpty)
                Begin(family);
            isEmpty = false;
            Write(family, series);
        });
        if (isEmpty)
            return;
        _json.WriteEndArray();
        _json.WriteEndObject();
        _json.WriteEndObject();
    }

    private void Begin(MetricFamily family)
    {
        _json.WriteStartObject();
        _json.WriteString("name", family.Instrument.Name);
        _json.WriteString("description", family.Instrument.Description);
        _json.WriteString("unit", family.Instrument.Unit ?? "1");
        _json.WriteStartObject(
            family.Kind switch
            {
                MetricKind.Counter => "sum",
                MetricKind.Histogram => "histogram",
                _ => "gauge",
            }
        );
        if (family.Kind != MetricKind.Gauge)
            _json.WriteNumber("aggregationTemporality", Cumulative);
        if (family.Kind == MetricKind.Counter)
            _json.WriteBoolean("isMonotonic", true);
        _json.WriteStartArray("dataPoints");
    }

    private void Write(MetricFamily family, MetricSeries series)
    {
        _json.WriteStartObject();
        WriteAttributes(series.Labels.All);
        _json.WriteString("startTimeUnixNano", _startedAt);
        _json.WriteString("timeUnixNano", _now);
        if (family.Kind == MetricKind.Histogram)
        {
            _json.WriteString("count", series.Count.ToString(CultureInfo.InvariantCulture));
            _json.WriteNumber("sum", series.Value);
            _json.WriteStartArray("bucketCounts");
            foreach (var count in series.Buckets.Select(bucket => bucket.Count))
                _json.WriteStringValue(count.ToString(CultureInfo.InvariantCulture));
            _json.WriteEndArray();
            _json.WriteStartArray("explicitBounds");
            foreach (var bound in family.Bounds)
                _json.WriteNumberValue(bound);
            _json.WriteEndArray();
        }
        else
        {
            _json.WriteNumber("asDouble", series.Value);
        }

        _json.WriteEndObject();
    }

    private void WriteAttributes(IReadOnlyList<KeyValuePair<string, string>> attributes)
    {
        _json.WriteStartArray("attributes");
        foreach (var (name, value) in attributes)
        {
            _json.WriteStartObject();
            _json.WriteString("key", name);
            _json.WriteStartObject("value");
            _json.WriteString("stringValue", value);
            _json.WriteEndObject();
            _json.WriteEndObject();
        }

        _json.WriteEndArray();
    }
}
