using System.Diagnostics.Metrics;
using LogCluster.Node.Runtime;
using LogCluster.Protocol;

namespace LogCluster.DeliveryEngine.Exchanges;

/// <summary>The metrics of the exchanges that this node leads. Thread-safe.</summary>
public sealed class ExchangeMetrics
{
    private readonly BoundedLabel _label;
    private readonly Counter<long> _messages;
    private readonly Histogram<double> _lateness;

    public ExchangeMetrics(Meter meter, ExchangeTable exchanges, int topicsMax)
    {
        _label = new("exchange", topicsMax);
        _messages = meter.CreateCounter<long>(
            "logcluster.exchange.messages",
            null,
            "Messages of an exchange by result: delivered, duplicate, cancelled, dead letter, or an action that matched no message."
        );
        _lateness = meter.CreateHistogram(
            "logcluster.exchange.lateness",
            "s",
            "Delivery latency, from the due time of a batch's first message until its target has stored it.",
            tags: null,
            new InstrumentAdvice<double> { HistogramBucketBoundaries = [0.005, 0.02, 0.1, 1, 10, 60, 600] }
        );
        meter.CreateObservableGauge(
            "logcluster.exchange.pending",
            () => Reports().SelectMany(ByState),
            null,
            "Messages of an exchange that are delayed, prepared, in doubt after a check-back, or due but undelivered."
        );
        meter.CreateObservableGauge(
            "logcluster.exchange.overdue",
            () =>
                exchanges
                    .All.GroupBy(LabelOf)
                    .Select(same => new Measurement<double>(same.Max(driver => driver.LateMs) / 1000.0, same.Key)),
            "s",
            "How long the oldest undelivered message of an exchange has been due."
        );

        IEnumerable<IGrouping<KeyValuePair<string, object?>, ExchangeReport>> Reports() =>
            exchanges.All.GroupBy(LabelOf, driver => driver.LastReport);

        KeyValuePair<string, object?> LabelOf(ExchangeDriver driver) => _label.Of(driver.Partition.TopicPartition.Topic);
    }

    public void Count(string exchange, ExchangeOutcome outcome, int count) =>
        _messages.Add(count, _label.Of(exchange), new("result", outcome.ToString()));

    public void Delivered(string exchange, int count, long lateMs)
    {
        Count(exchange, ExchangeOutcome.Delivered, count);
        _lateness.Record(lateMs / 1000.0, _label.Of(exchange));
    }

    private static Measurement<long>[] ByState(IGrouping<KeyValuePair<string, object?>, ExchangeReport> reports) =>
        [
            new(reports.Sum(one => one.Delayed), reports.Key, new("state", "delayed")),
            new(reports.Sum(one => one.Prepared - one.InDoubt), reports.Key, new("state", "prepared")),
            new(reports.Sum(one => one.InDoubt), reports.Key, new("state", "in_doubt")),
            new(reports.Sum(one => one.Undelivered), reports.Key, new("state", "due")),
        ];
}

/// <summary>The final outcome of a record in an exchange, as reported in metrics.</summary>
public enum ExchangeOutcome
{
    Delivered,
    Duplicate,
    Cancelled,
    DeadLetter,

    /// <summary>A cancel, commit or rollback found no pending message.</summary>
    Unmatched,
}
