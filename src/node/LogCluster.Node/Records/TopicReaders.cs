using System.Collections.Concurrent;
using LogCluster.Core;
using LogCluster.Networking;

namespace LogCluster.Node.Records;

/// <summary>
/// Knows which topics have running consumers on this broker: those whose connection has fetched from the topic, and is still open. That
/// includes a paused or slow consumer, and excludes one that a test has just closed. Thread-safe.
/// </summary>
public sealed class TopicReaders(TimeProvider time)
{
    /// <summary>How long reads stay limited. It covers a controller failover, and ends the limit after a failed deletion.</summary>
    private const long LimitMs = 10_000;

    /// <summary>The topics that one connection can have fetched. Beyond it, the connection counts as a reader of every topic.</summary>
    private const int TopicsPerConnectionMax = 1_000;

    /// <summary>By name, because a consumer may not have fetched from a recreated topic yet when that is deleted too.</summary>
    private readonly ConcurrentDictionary<Connection, HashSet<string>> _topics = new();
    private readonly ConcurrentDictionary<Uuid, (List<long> EndOffsets, long UntilMs)> _limits = new();

    /// <summary>Registers a consumer of a topic until its connection closes.</summary>
    internal void Add(Connection connection, string topic)
    {
        if (!_topics.TryGetValue(connection, out var topics))
        {
            topics = _topics.GetOrAdd(connection, new HashSet<string>(StringComparer.Ordinal));
            _ = RemoveWhenClosedAsync(connection);
        }

        lock (topics)
        {
            if (topics.Count < TopicsPerConnectionMax)
                topics.Add(topic);
        }
    }

    /// <summary>Returns a test for whether a topic has running consumers now.</summary>
    internal Predicate<string> TakeSnapshot()
    {
        var (read, readsAll) = (new HashSet<string>(StringComparer.Ordinal), false);
        foreach (var (_, topics) in _topics.Where(reader => !reader.Key.IsAbandoned))
        {
            lock (topics)
            {
                read.UnionWith(topics);
                readsAll |= topics.Count == TopicsPerConnectionMax;
            }
        }

        return topic => readsAll || read.Contains(topic);
    }

    /// <summary>Frees the limits that <see cref="EndReads"/> set earlier, and that no longer apply.</summary>
    internal void RemoveExpiredLimits()
    {
        var monotonicMs = time.MonotonicMs();
        foreach (var expired in _limits.Where(limit => limit.Value.UntilMs < monotonicMs))
            _limits.TryRemove(expired);
    }

    /// <summary>
    /// Reads the end offsets of a topic that is about to be deleted, and keeps consumers from passing them. Producers may still append.
    /// </summary>
    internal List<long> EndReads(Uuid topicId, Func<List<long>> readEndOffsets)
    {
        var untilMs = time.MonotonicMs() + LimitMs;
        // All reads are rejected first, so that each accepted read has ended before the offsets are read.
        _limits[topicId] = ([], untilMs);
        var endOffsets = readEndOffsets();
        _limits[topicId] = (endOffsets, untilMs);
        return endOffsets;
    }

    /// <summary>Returns whether a consumer may get a read that it has just completed, up to this high watermark.</summary>
    internal bool Allows(Uuid topicId, int partition, long highWatermark) =>
        !_limits.TryGetValue(topicId, out var limit)
        || highWatermark <= limit.EndOffsets.ElementAtOrDefault(partition)
        || limit.UntilMs < time.MonotonicMs();

    private async Task RemoveWhenClosedAsync(Connection connection)
    {
        await connection.Closed;
        _topics.TryRemove(connection, out _);
    }
}
