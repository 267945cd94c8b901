using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Simulation.Checks;

namespace LogCluster.Simulation.Clusters;

/// <summary>
/// Checks that acks=all records were on at least min.insync.replicas in-sync replicas at some time between request and response, according
/// to the leader or the newest metadata. The controller may tell a leader about a new ISR member a moment before the metadata shows it.
/// </summary>
internal sealed class MinInSyncLedger(SimulatedWorld world, ClusterTruth truth)
{
    private static readonly TimeSpan MetadataLagMax = TimeSpan.FromSeconds(1);

    // The order of this dictionary has no effect.
    private readonly Dictionary<(Uuid Topic, int Partition), TimeSpan> _lastEnough = [];
    private readonly Queue<Claim> _claims = [];

    /// <summary>Called with each newer image.</summary>
    public void OnImage(MetadataImage image)
    {
        foreach (var topic in image.Topics.Values)
        {
            foreach (var (index, partition) in topic.Partitions)
            {
                if (IsEnough(image, topic, partition))
                    _lastEnough[(topic.Id, index)] = world.Now;
            }
        }
    }

    /// <summary>
    /// True if enough replicas are in sync now, according to this node or the newest metadata. Call it when you send a request.
    /// </summary>
    public bool IsEnoughNow(int node, Uuid topic, int partition) =>
        IsEnough(truth.Newest, topic, partition) || (truth.SeenBy(node) is { } seen && IsEnough(seen, topic, partition));

    /// <param name="wasEnough">The result of <see cref="IsEnoughNow"/> when the request was sent.</param>
    public void OnAcknowledged(PartitionHistory partition, long offset, TimeSpan sentAt, bool wasEnough)
    {
        if (!wasEnough)
            _claims.Enqueue(new Claim(partition, offset, sentAt, world.Now));
        Check(world.Now - MetadataLagMax);
    }

    /// <summary>Checks all remaining acknowledgements, when no newer metadata will come.</summary>
    public void Check() => Check(TimeSpan.MaxValue);

    private void Check(TimeSpan before)
    {
        while (_claims.TryPeek(out var claim) && claim.AcknowledgedAt < before)
        {
            _claims.Dequeue();
            var key = (claim.Partition.Topic.Id, claim.Partition.Index);
            if (
                claim.Partition.Topic.IsLive
                && !(_lastEnough.TryGetValue(key, out var last) && last >= claim.SentAt)
                && !IsEnough(truth.Newest, key.Id, key.Index)
            )
                throw world.Fail(
                    $"{claim.Partition}: records sent at {claim.SentAt.TotalSeconds} s were acknowledged with acks=all at offset "
                        + $"{claim.Offset} while too few replicas were in sync"
                );
        }
    }

    private static bool IsEnough(MetadataImage image, Uuid topic, int partition) =>
        image.FindTopic(topic) is { } found && found.Partitions.TryGetValue(partition, out var placed) && IsEnough(image, found, placed);

    /// <summary>A reassignment does not change the guarantee until it completes.</summary>
    private static bool IsEnough(MetadataImage image, TopicImage topic, PartitionImage partition) =>
        partition.Replicas.Length - partition.AddingReplicas.Length is var replicas
        && partition.InSyncReplicas.Length >= Math.Min(MinInSync(image, topic.Name) ?? (replicas < 3 ? 1 : 2), replicas);

    private static int? MinInSync(MetadataImage image, string topic) =>
        image.ConfigsOf(ConfigResource.Topic(topic)).TryGetValue("min.insync.replicas", out var value)
            ? int.Parse(value, System.Globalization.CultureInfo.InvariantCulture)
            : null;

    private sealed record Claim(PartitionHistory Partition, long Offset, TimeSpan SentAt, TimeSpan AcknowledgedAt);
}
