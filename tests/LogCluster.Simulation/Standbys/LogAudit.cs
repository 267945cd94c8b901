using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Records;
using LogCluster.Replication.InSync;
using LogCluster.Storage;

namespace LogCluster.Simulation.Standbys;

/// <summary>
/// Reads each batch when a replica of either cluster commits it. The cluster that commits a batch first is its author. It checks that:
/// <list type="bullet">
/// <item>an offset and a leader epoch identify one batch with one predecessor, so that equal last batches imply equal logs;</item>
/// <item>a following standby is the author of nothing;</item>
/// <item>each leader epoch of a partition, and each producer id, has one author, except for one resumed shipment;</item>
/// <item>a leader discards records only by an operator's command.</item>
/// </list>
/// </summary>
internal sealed class LogAudit(SimulatedWorld world, Site[] sites)
{
    /// <summary>The topics of the <see cref="Backups.SourceApplication"/> that only nodes write to.</summary>
    private static readonly string[] ShipmentTargets = ["later-due", "due-queue", "dead-queue"];

    // The order of these dictionaries has no effect.
    private readonly Dictionary<
        (TopicPartition, LeaderEpoch, long Offset),
        (RecordBatchHeader Header, LeaderEpoch? Predecessor)
    > _batches = [];
    private readonly Dictionary<string, Site> _authors = new(StringComparer.Ordinal);
    private readonly HashSet<(TopicPartition, long ProducerId)> _resumed = [];
    private readonly Dictionary<Partition, Progress> _progress = [];
    private readonly Dictionary<(Site, string Topic), HashSet<Uuid>> _topicIds = [];

    public void Run()
    {
        foreach (var site in sites)
        {
            for (var id = 1; id <= site.Cluster.Ids.Count; id++)
            {
                foreach (var replica in site.Cluster[id].IsRunning ? site.Cluster[id].Replicas : [])
                {
                    if (!_progress.TryGetValue(replica, out var progress))
                        _progress[replica] = progress = OnOpened(site, replica);
                    if (progress.IsCopied)
                        Read(site, replica, progress);
                }
            }
        }
    }

    /// <summary>Checks that the replicas of a healthy cluster agree below their high watermarks.</summary>
    public void CompareReplicas(Site site)
    {
        foreach (var replicas in site.Cluster.Ids.SelectMany(id => site.Cluster[id].Replicas).GroupBy(replica => replica.TopicPartition))
        {
            var offset = replicas.Min(replica => replica.HighWatermark.Current) - 1;
            if (
                replicas
                    .Where(one => one.Log.LogStartOffset <= offset)
                    .DistinctBy(one => one.Log.LeaderEpochs.EpochAt(offset))
                    .Skip(1)
                    .Any()
            )
                throw world.Fail($"the replicas of {replicas.Key} differ at offset {offset}");
        }
    }

    /// <summary>Compaction removes records from a batch, but preserves its offset range and its producer.</summary>
    private static bool AreEqual(RecordBatchHeader left, RecordBatchHeader right) =>
        (left.LastOffset, left.ProducerId, left.BaseSequence) == (right.LastOffset, right.ProducerId, right.BaseSequence)
        && (left.Crc == right.Crc || left.RecordCount != right.RecordCount);

    private Progress OnOpened(Site site, Partition replica)
    {
        var topic = replica.TopicPartition.Topic;
        var isCopied = SystemTopic.HasPortableLog(topic);
        if (
            isCopied
            && !_topicIds.TryAdd((site, topic), [replica.TopicId])
            && _topicIds[(site, topic)].Add(replica.TopicId)
            && !site.MayDiscard(topic)
        )
            throw world.Fail($"{topic} was replaced without an operator's command");
        return new(isCopied);
    }

    private void Read(Site site, Partition replica, Progress progress)
    {
        var (log, name) = (replica.Log, replica.TopicPartition);
        if (log.LogEndOffset < progress.NextOffset)
        {
            if (replica.IsLeader && !site.MayDiscard(name.Topic))
                throw world.Fail($"{name} was truncated from {progress.NextOffset} to {log.LogEndOffset} without an operator's command");
            (progress.NextOffset, progress.LastEpoch) = (0, null);
        }

        if (replica.HighWatermark.Current <= Math.Max(progress.NextOffset, log.LogStartOffset))
            return;
        using var cursor = new LogCursor(log, Math.Max(progress.NextOffset, log.LogStartOffset), replica.HighWatermark.Current);
        while (cursor.MoveNext())
        {
            Check(site, replica, cursor.Header, cursor.Header.BaseOffset == progress.NextOffset ? progress.LastEpoch : null);
            (progress.NextOffset, progress.LastEpoch) = (cursor.NextOffset, cursor.Header.LeaderEpoch);
        }
    }

    private void Check(Site site, Partition replica, RecordBatchHeader batch, LeaderEpoch? predecessor)
    {
        var (name, epoch, offset) = (replica.TopicPartition, batch.LeaderEpoch, batch.BaseOffset);
        if (!_batches.TryAdd((name, epoch, offset), (batch, predecessor)))
        {
            var known = _batches[(name, epoch, offset)];
            if (!AreEqual(known.Header, batch))
                throw world.Fail($"{name} has two batches at offset {offset} in leader epoch {epoch}");
            if ((predecessor ?? known.Predecessor) != (known.Predecessor ?? predecessor))
                throw world.Fail($"a replica of {name} mixes two histories at offset {offset}");
            return;
        }

        if (replica.Settings.Standby == StandbyMode.Copying)
            throw world.Fail($"the standby has a batch at offset {offset} of {name} that the source has not committed");
        Claim(site, $"leader epoch {epoch} of {name}");
        // A promotion writes abort markers for the producers of the source.
        if (batch is { ProducerId: >= 0, IsControl: false } && !ResumesShipment(site, name, batch.ProducerId))
            Claim(site, $"producer id {batch.ProducerId}");
    }

    /// <summary>
    /// A promotion resends the batch of dead letters or due messages that was in flight, with the source's producer id
    /// (docs/internals/standby.md). A second such batch, or one in a topic that receives no shipments, shows that both clusters have
    /// assigned the id.
    /// </summary>
    private bool ResumesShipment(Site site, TopicPartition partition, long producerId) =>
        ShipmentTargets.Contains(partition.Topic, StringComparer.Ordinal)
        && _authors.GetValueOrDefault($"producer id {producerId}", site) != site
        && _resumed.Add((partition, producerId));

    private void Claim(Site site, string identifier)
    {
        if (!_authors.TryAdd(identifier, site) && _authors[identifier] != site)
            throw world.Fail($"both clusters have used {identifier}");
    }

    /// <summary>How far the audit has read one replica.</summary>
    private sealed record Progress(bool IsCopied)
    {
        public long NextOffset { get; set; }

        public LeaderEpoch? LastEpoch { get; set; }
    }
}
