using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Node.Settings;

namespace LogCluster.Node.Partitions;

/// <summary>
/// Suspends the expiry of producers that may still retry a batch because of an outage. An exchange or a queue that goes offline in
/// mid-delivery resends its batch when it returns, however late, and only the producer's state identifies the duplicate.
/// <para>
/// An outage is a partition without a leader or with a lagging replica, or the loss of the controller. It retains only the producers from
/// before its start, so even a permanent outage retains a bounded number. Belongs to the maintenance loop.
/// </para>
/// </summary>
/// <param name="findImage">Returns the current metadata, or null while this node has no contact with a controller.</param>
public sealed class OutageWatch(Func<MetadataImage?> findImage, LiveConfig config)
{
    /// <summary>Limits how often all partitions are scanned.</summary>
    private const int ScanIntervalMs = 10_000;

    /// <summary>How long after the start of an outage a batch that was in flight may still be appended.</summary>
    private const int InFlightMs = 60_000;

    /// <summary>
    /// The duration from which an outage counts, because frequent failovers would otherwise suspend expiry permanently. It is shorter than
    /// the grace period after a restart, which forgets the outage.
    /// </summary>
    private const int LastingMsMax = 900_000;

    private const long None = long.MinValue;

    /// <summary>The wall-clock time at which each current outage was first seen. The default key stands for the controller.</summary>
    private Dictionary<TopicIdPartition, long> _startsMs = [];

    private long _scanAtMs = long.MinValue;

    /// <summary>The offset of the scanned metadata; -1 without a controller.</summary>
    private long _scannedOffset = -1;

    /// <summary>The result of <see cref="RetainedUpToMs"/> for the current outages alone.</summary>
    private long _currentMs = None;

    /// <summary>The highest former value of <see cref="_currentMs"/>, and the monotonic time at which it last fell.</summary>
    private (long UpToMs, long EndedMs) _former = (None, 0);

    /// <summary>Detects the start and end of outages. Call it regularly.</summary>
    internal void Observe(long monotonicMs, long wallClockMs)
    {
        var image = findImage();
        if (monotonicMs < _scanAtMs || (_startsMs.Count == 0 && _scannedOffset == image?.NextOffset))
            return;
        (_scanAtMs, _scannedOffset) = (monotonicMs + ScanIntervalMs, image?.NextOffset ?? -1);
        var outages = image is null ? [default] : FindOutages(image);
        _startsMs = outages.ToDictionary(outage => outage, outage => _startsMs.GetValueOrDefault(outage, wallClockMs));
        var lastingMs = Math.Min(LastingMsMax, config.Current.ProducerIdExpirationMs / 4);
        var lasting = _startsMs.Values.Where(startMs => wallClockMs - startMs >= lastingMs);
        var latestMs = lasting.Select(startMs => startMs + InFlightMs).DefaultIfEmpty(None).Max();
        if (latestMs < _currentMs)
            _former = (Math.Max(_former.UpToMs, _currentMs), monotonicMs);
        _currentMs = latestMs;
        // Without an outage, expiry must resume once the grace period has passed.
        Invariant.Check(_startsMs.Count > 0 || _currentMs == None);
    }

    /// <summary>Returns the wall-clock time up to which a producer's last append prevents its expiry.</summary>
    /// <param name="graceMs">How long producers are retained after the outage, so that they can retry.</param>
    internal long RetainedUpToMs(long monotonicMs, long graceMs) =>
        monotonicMs - _former.EndedMs < graceMs ? Math.Max(_currentMs, _former.UpToMs) : _currentMs;

    private static IEnumerable<TopicIdPartition> FindOutages(MetadataImage image) =>
        from topic in image.Topics.Values
        from partition in topic.Partitions
        let replicas = partition.Value
        where image.LeaderForClients(replicas) == NodeId.None || replicas.InSyncReplicas.Length < replicas.Replicas.Length
        select new TopicIdPartition(topic.Id, partition.Key);
}
