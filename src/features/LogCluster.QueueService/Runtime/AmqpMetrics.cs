using System.Diagnostics.Metrics;

namespace LogCluster.QueueService.Runtime;

/// <summary>The metrics for this node's AMQP clients. Durable queues also report topic and share group metrics.</summary>
public sealed class AmqpMetrics(Meter meter)
{
    public UpDownCounter<long> Connections { get; } =
        meter.CreateUpDownCounter<long>("logcluster.amqp.connections", null, "Open AMQP client connections.");

    public UpDownCounter<long> Blocked { get; } =
        meter.CreateUpDownCounter<long>(
            "logcluster.amqp.blocked.connections",
            null,
            "AMQP connections that are blocked by backpressure from memory, disks or replication."
        );

    public UpDownCounter<long> Links { get; } =
        meter.CreateUpDownCounter<long>("logcluster.amqp.links", null, "Open AMQP 1.0 links that publish or consume.");

    public Counter<long> DroppedAnnotations { get; } =
        meter.CreateCounter<long>(
            "logcluster.amqp.dropped.annotations",
            null,
            "AMQP 1.0 outcomes whose annotations were dropped for lack of memory."
        );

    public Counter<long> Published { get; } =
        meter.CreateCounter<long>("logcluster.amqp.published", null, "Messages that AMQP clients published.");

    public Counter<long> Transactions { get; } =
        meter.CreateCounter<long>(
            "logcluster.amqp.transactions",
            null,
            "AMQP 1.0 transactions that were not empty, by result: committed, rolled_back, failed or unknown."
        );

    public Counter<long> InternalRequests { get; } =
        meter.CreateCounter<long>(
            "logcluster.amqp.internal.requests",
            null,
            "Requests that the queue service received from any node, including its own."
        );

    public Counter<long> Unroutable { get; } =
        meter.CreateCounter<long>("logcluster.amqp.unroutable", null, "Published messages that were unroutable.");

    public Counter<long> Forwarded { get; } =
        meter.CreateCounter<long>("logcluster.amqp.forwarded", null, "Dead letters and delayed messages that were routed to a queue.");

    public Counter<long> Dropped { get; } =
        meter.CreateCounter<long>(
            "logcluster.amqp.dropped",
            null,
            "Rejected, expired, overflowed and delayed messages that were discarded because they had no target queue."
        );

    public Counter<long> DroppedReplies { get; } =
        meter.CreateCounter<long>("logcluster.amqp.dropped.replies", null, "Direct replies whose client was gone, or did not read them.");

    public Counter<long> Refused { get; } =
        FromZero(meter.CreateCounter<long>("logcluster.amqp.refused", null, "Published messages that a queue rejected."));

    public Counter<long> Delivered { get; } =
        meter.CreateCounter<long>("logcluster.amqp.delivered", null, "Messages delivered to AMQP clients.");

    /// <summary>Initializes a counter to zero, because an alert sees no increase when a series starts at 1.</summary>
    private static Counter<long> FromZero(Counter<long> counter)
    {
        counter.Add(0);
        return counter;
    }
}
