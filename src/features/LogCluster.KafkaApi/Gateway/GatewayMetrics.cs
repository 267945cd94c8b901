using System.Diagnostics.Metrics;
using LogCluster.Core;

namespace LogCluster.KafkaApi.Gateway;

/// <summary>Counts the connections, forwarded requests and failures of a node's gateway listeners. Thread-safe.</summary>
public sealed class GatewayMetrics(Meter meter)
{
    private readonly Counter<long> _forwarded = meter.CreateCounter<long>(
        "logcluster.gateway.forwarded.requests",
        null,
        "Requests that the gateway routed to another broker, including failed requests."
    );
    private readonly Counter<long> _failed = meter.CreateCounter<long>(
        "logcluster.gateway.failed.requests",
        null,
        "Forwarded requests whose upstream connection was unavailable or closed before the response."
    );

    internal UpDownCounter<long> Connections { get; } =
        meter.CreateUpDownCounter<long>("logcluster.gateway.connections", null, "Open client connections on gateway listeners.");

    internal UpDownCounter<long> UpstreamConnections { get; } =
        meter.CreateUpDownCounter<long>(
            "logcluster.gateway.upstream.connections",
            null,
            "Open connections from the gateway to other brokers."
        );

    internal Counter<long> RejectedBatches { get; } =
        meter.CreateCounter<long>(
            "logcluster.gateway.rejected.batches",
            null,
            "Record batches that received a retriable error so that they could not overtake an earlier batch."
        );

    internal Counter<long> Disconnects { get; } =
        meter.CreateCounter<long>(
            "logcluster.gateway.disconnects",
            null,
            "Client connections that the gateway closed because a peer was unreachable or a backlog followed a failed batch."
        );

    /// <summary>Publishes each series at zero, so that monitoring sees its first increase.</summary>
    public void Initialize()
    {
        Connections.Add(0);
        UpstreamConnections.Add(0);
        RejectedBatches.Add(0);
        Disconnects.Add(0);
    }

    internal void OnForwarded(NodeId broker, bool hasFailed)
    {
        var label = new KeyValuePair<string, object?>("broker", broker.ToString());
        _forwarded.Add(1, label);
        _failed.Add(hasFailed ? 1 : 0, label);
    }
}
