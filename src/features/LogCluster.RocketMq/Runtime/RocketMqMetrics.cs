using System.Diagnostics.Metrics;
using LogCluster.RocketMq.Wire;

namespace LogCluster.RocketMq.Runtime;

/// <summary>Counts the connections, requests and messages of RocketMQ clients. Thread-safe.</summary>
internal sealed class RocketMqMetrics
{
    private const int SampleMsMin = 10_000;

    private readonly Lock _lock = new();
    private readonly TimeProvider _time;
    private readonly Counter<long>? _requests;
    private long _connections;
    private long _received;
    private long _delivered;
    private (long AtMs, long Received, long Delivered) _older;
    private (long AtMs, long Received, long Delivered) _newer;

    /// <summary>Registers the instruments.</summary>
    /// <param name="meter">Null if metrics are disabled.</param>
    public RocketMqMetrics(Meter? meter, TimeProvider time)
    {
        _time = time;
        _older = _newer = (time.MonotonicMs(), 0, 0);
        _requests = meter?.CreateCounter<long>("logcluster.rocketmq.requests", description: "RocketMQ requests, by request and result.");
        meter?.CreateObservableGauge("logcluster.rocketmq.connections", () => _connections, description: "Open RocketMQ connections.");
        meter?.CreateObservableCounter(
            "logcluster.rocketmq.messages.received",
            () => _received,
            description: "Messages that RocketMQ producers have sent."
        );
        meter?.CreateObservableCounter(
            "logcluster.rocketmq.messages.delivered",
            () => _delivered,
            description: "Messages that RocketMQ consumers have pulled."
        );
    }

    public void AddConnections(int count) => Interlocked.Add(ref _connections, count);

    public void OnReceived(int count) => Interlocked.Add(ref _received, count);

    public void OnDelivered(int count) => Interlocked.Add(ref _delivered, count);

    public void OnRequest(RequestCode request, ResponseCode result) =>
        _requests?.Add(1, new("request", Enum.GetName(request) ?? "Unsupported"), new("result", Enum.GetName(result) ?? "Other"));

    /// <summary>Returns the messages per second since an earlier call that is at least ten seconds ago, or since startup.</summary>
    public (double Received, double Delivered) SampleThroughput()
    {
        lock (_lock)
        {
            var now = (AtMs: _time.MonotonicMs(), Received: _received, Delivered: _delivered);
            if (now.AtMs - _newer.AtMs >= SampleMsMin)
                (_older, _newer) = (_newer, now);
            var seconds = Math.Max(1, now.AtMs - _older.AtMs) / 1_000.0;
            return ((now.Received - _older.Received) / seconds, (now.Delivered - _older.Delivered) / seconds);
        }
    }
}
