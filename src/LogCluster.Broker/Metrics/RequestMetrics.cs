using System.Diagnostics.Metrics;
using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.Protocol;

namespace LogCluster.Broker.Metrics;

/// <summary>Requests by API: number, time until the response is ready, bytes in and out.</summary>
internal sealed class RequestMetrics(Meter meter, TimeProvider time)
{
    private readonly Histogram<double> _duration = meter.CreateHistogram<double>(
        "logcluster.request.duration",
        "s",
        "From the arrival of a request until its response is ready, waits included."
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
        "Requests whose response is not ready."
    );

    public async ValueTask<WireWriter?> MeasureAsync(ApiKey api, int requestBytes, ValueTask<WireWriter?> response)
    {
        var started = time.GetTimestamp();
        var label = new KeyValuePair<string, object?>("api", ApiVersions.Get(api).Name);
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

/// <summary>Records by topic, produced and fetched; errors; and waiting requests.</summary>
internal sealed class RecordMetrics(Meter meter, TopicLabels topics)
{
    private readonly Counter<long> _produced = meter.CreateCounter<long>(
        "logcluster.topic.produced",
        "By",
        "Bytes of batches that were appended."
    );
    private readonly Counter<long> _fetched = meter.CreateCounter<long>(
        "logcluster.topic.fetched",
        "By",
        "Bytes of batches that were read for a response."
    );
    private readonly Counter<long> _produceErrors = meter.CreateCounter<long>(
        "logcluster.produce.errors",
        null,
        "Batches that were rejected, or not replicated in time."
    );
    private readonly Counter<long> _fetchErrors = meter.CreateCounter<long>(
        "logcluster.fetch.errors",
        null,
        "Partitions that a fetch could not read."
    );
    private readonly UpDownCounter<long> _producesWaiting = meter.CreateUpDownCounter<long>(
        "logcluster.produces.waiting",
        null,
        "Requests that wait for replicas."
    );
    private readonly UpDownCounter<long> _fetchesWaiting = meter.CreateUpDownCounter<long>(
        "logcluster.fetches.waiting",
        null,
        "Requests that wait for more bytes."
    );

    public void Produced(string topic, int bytes, ErrorCode error) => Count(_produced, _produceErrors, topic, bytes, error);

    public void Fetched(string topic, int bytes, ErrorCode error) => Count(_fetched, _fetchErrors, topic, bytes, error);

    private void Count(Counter<long> done, Counter<long> refused, string topic, int bytes, ErrorCode error)
    {
        if (error != ErrorCode.None)
            refused.Add(1, new KeyValuePair<string, object?>("error", error.ToString()));
        else if (bytes > 0)
            done.Add(bytes, new KeyValuePair<string, object?>("topic", topics.Of(topic)));
    }

    public void ProducesWaiting(int change) => _producesWaiting.Add(change);

    public void FetchesWaiting(int change) => _fetchesWaiting.Add(change);
}
