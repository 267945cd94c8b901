using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using LogCluster.Core;

namespace LogCluster.Node.Records;

/// <summary>The metrics for produce and fetch requests: bytes per topic, errors and waiting requests.</summary>
public sealed class RecordMetrics(Meter meter, TopicLabels topics)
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
    private readonly Counter<long> _forwarded = meter.CreateCounter<long>(
        "logcluster.produce.forwarded",
        null,
        "Batches that this broker forwarded to a new leader for kafkajs producers."
    );
    private readonly Counter<long> _fetchErrors = meter.CreateCounter<long>(
        "logcluster.fetch.errors",
        null,
        "Partitions that a fetch could not read."
    );
    private readonly UpDownCounter<long> _producesWaiting = meter.CreateUpDownCounter<long>(
        "logcluster.produces.waiting",
        null,
        "Produce requests that are waiting for replication."
    );
    private readonly UpDownCounter<long> _fetchesWaiting = meter.CreateUpDownCounter<long>(
        "logcluster.fetches.waiting",
        null,
        "Fetch requests that are waiting for more data."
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

    public void Forwarded() => _forwarded.Add(1);

    public void ProducesWaiting(int change) => _producesWaiting.Add(change);

    public void FetchesWaiting(int change) => _fetchesWaiting.Add(change);
}

/// <summary>
/// Limits the number of series by topic to <c>logcluster.metrics.topics.max</c>. The first topics get their own labels, all others share
/// one. A label stays for the life of the node, as its counters do. Thread-safe.
/// </summary>
public sealed class TopicLabels(int topicsMax)
{
    /// <summary>
    /// The label that the topics beyond the limit share. No topic has this name: Kafka allows letters, digits, '.', '_' and '-'.
    /// </summary>
    public const string Others = "(others)";

    private readonly ConcurrentDictionary<string, string> _known = new(StringComparer.Ordinal);
    private int _count;

    public string Of(string topic)
    {
        if (_known.TryGetValue(topic, out var label))
            return label;
        if (Volatile.Read(ref _count) >= topicsMax)
            return Others;
        var count = Interlocked.Increment(ref _count);
        if (count > topicsMax)
            return Others;
        return _known.GetOrAdd(topic, topic);
    }
}
