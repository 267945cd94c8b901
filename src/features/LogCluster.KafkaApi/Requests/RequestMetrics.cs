using System.Diagnostics.Metrics;
using LogCluster.Core.Wire;

namespace LogCluster.KafkaApi.Requests;

/// <summary>Records request counts, latency, and request and response bytes for each API or internal call.</summary>
public sealed class RequestMetrics(Meter meter, TimeProvider time)
{
    private readonly Histogram<double> _duration = meter.CreateHistogram<double>(
        "logcluster.request.duration",
        "s",
        "Request latency, from arrival until the response is ready, including waits."
    );

    private readonly Counter<long> _received = meter.CreateCounter<long>(
        "logcluster.request.size",
        "By",
        "Bytes of requests, without their size field."
    );
    private readonly Counter<long> _sent = meter.CreateCounter<long>(
        "logcluster.response.size",
        "By",
        "Bytes of responses, records from files included."
    );
    private readonly UpDownCounter<long> _inProgress = meter.CreateUpDownCounter<long>(
        "logcluster.requests.under_way",
        null,
        "Requests in flight."
    );

    public async ValueTask<WireWriter?> MeasureAsync(string api, int requestBytes, ValueTask<WireWriter?> response)
    {
        var started = time.GetTimestamp();
        var label = new KeyValuePair<string, object?>("api", api);
        _received.Add(requestBytes, label);
        _inProgress.Add(1);
        try
        {
            var frame = await response;
            _sent.Add(frame?.TotalLength ?? 0, label);
            return frame;
        }
        finally
        {
            _inProgress.Add(-1);
            _duration.Record(time.GetElapsedTime(started).TotalSeconds, label);
        }
    }
}
