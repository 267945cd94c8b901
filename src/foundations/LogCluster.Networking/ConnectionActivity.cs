using System.Runtime.InteropServices;
using LogCluster.Core;

namespace LogCluster.Networking;

/// <summary>
/// What a connection's client calls itself, and how much work it causes. A request only increments counters. The server samples them
/// periodically, and rates cover the last one to two sample intervals. Any thread may call it; a race can only lose a count.
/// </summary>
public sealed class ConnectionActivity(TimeProvider time)
{
    private const int TopicsMax = 3;

    private readonly Lock _lock = new();
    private (string? Name, long Bytes)[]? _topics;
    private long _receivedBytes;
    private long _requestCount;
    private long _errorCount;
    private long _throttledMs;
    private long _throttledUntilMs;
    private ActivityTotals _older = new() { AtMs = time.MonotonicMs() };
    private ActivityTotals _newer = new() { AtMs = time.MonotonicMs() };

    public string Protocol { get; set; } = "kafka";

    /// <summary>The client id by which quotas select the client; null until it is known.</summary>
    public string? ClientId { get; set; }

    /// <summary>The name that the client has given itself, if its protocol has no client id.</summary>
    public string? Name { get; set; }

    /// <summary>The client library and its version; null if the client does not say.</summary>
    public string? Software { get; set; }

    /// <summary>The topics with the most recent traffic, the busiest first.</summary>
    public List<(string Name, long Bytes)> Topics =>
        [
            .. (_topics ?? [])
                .Where(topic => topic.Name is not null)
                .OrderByDescending(topic => topic.Bytes)
                .Select(topic => (topic.Name!, topic.Bytes)),
        ];

    public void OnReceived(int bytes)
    {
        _receivedBytes += bytes;
        _requestCount++;
    }

    public void OnError(int count = 1) => _errorCount += count;

    /// <summary>Counts the bytes of a topic. A new topic replaces the quietest one and inherits its count, as in Space-Saving.</summary>
    public void OnTopic(string name, long bytes)
    {
        var (topics, quietest) = (_topics ??= new (string?, long)[TopicsMax], 0);
        for (var index = 0; index < topics.Length; index++)
        {
            if (topics[index].Name == name)
            {
                topics[index].Bytes += bytes;
                return;
            }

            if (topics[index].Bytes < topics[quietest].Bytes || (topics[index].Name is null && topics[quietest].Name is not null))
                quietest = index;
        }

        topics[quietest] = (name, topics[quietest].Bytes + bytes);
    }

    /// <summary>Counts a pause that a quota imposes from now on. Overlapping pauses count once.</summary>
    public void OnThrottled(long pauseMs)
    {
        var monotonicMs = time.MonotonicMs();
        lock (_lock)
        {
            _throttledMs += Math.Max(0, monotonicMs + pauseMs - Math.Max(monotonicMs, _throttledUntilMs));
            _throttledUntilMs = Math.Max(_throttledUntilMs, monotonicMs + pauseMs);
        }
    }

    /// <summary>Starts a new sample interval, and lets old topic traffic fade.</summary>
    internal void Sample(long sentBytes)
    {
        lock (_lock)
            (_older, _newer) = (_newer, Totals(sentBytes));
        foreach (ref var topic in _topics.AsSpan())
            topic.Bytes /= 2;
    }

    internal ActivityRates Rates(long sentBytes)
    {
        lock (_lock)
        {
            var (now, then) = (Totals(sentBytes), _older);
            // A connection's first requests would otherwise look like a high rate.
            var seconds = Math.Max(1, (now.AtMs - then.AtMs) / 1_000.0);
            return new(
                (now.ReceivedBytes - then.ReceivedBytes) / seconds,
                (now.SentBytes - then.SentBytes) / seconds,
                (now.RequestCount - then.RequestCount) / seconds,
                (now.ErrorCount - then.ErrorCount) / seconds,
                // A pause counts when it begins, so it can extend beyond the interval.
                Math.Min(1, (now.ThrottledMs - then.ThrottledMs) / seconds / 1_000)
            );
        }
    }

    private ActivityTotals Totals(long sentBytes)
    {
        var monotonicMs = time.MonotonicMs();
        return new(
            monotonicMs,
            _receivedBytes,
            sentBytes,
            _requestCount,
            _errorCount,
            _throttledMs - Math.Max(0, _throttledUntilMs - monotonicMs)
        );
    }

    [StructLayout(LayoutKind.Auto)]
    private readonly record struct ActivityTotals(
        long AtMs,
        long ReceivedBytes,
        long SentBytes,
        long RequestCount,
        long ErrorCount,
        long ThrottledMs
    );
}

/// <summary>The recent activity of a connection, per second.</summary>
/// <param name="Requests">The received frames.</param>
/// <param name="ThrottledShare">The fraction of the time in which a quota paused the connection.</param>
[StructLayout(LayoutKind.Auto)]
public readonly record struct ActivityRates(double BytesIn, double BytesOut, double Requests, double Errors, double ThrottledShare);
