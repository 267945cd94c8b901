using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Core.Waiting;
using LogCluster.Node.Authorization;
using LogCluster.Replication.InSync;

namespace LogCluster.Node.Records;

/// <summary>
/// Reads partitions for one fetch, as a consumer or as a replica, within its limits. A consumer may be sent to a replica in its rack
/// (KIP-392). A replica outside the ISR gets no more than the throttle allows (KIP-73). Belongs to one request.
/// </summary>
internal sealed class FetchReader(RecordContext node, ReplicaPolicy replicas, Client client, FetchOptions options)
{
    /// <summary>Records from the bucket are copied into the response, so a fetch gets only so many.</summary>
    private const int RemoteBytesMax = 8 << 20;

    /// <summary>It also gets only this part of its user's free memory, because a response counts there only when it is built.</summary>
    private const int RemoteRoomParts = 4;

    /// <summary>A download counts as so many bytes, so that a fetch of many partitions starts only those that it can take.</summary>
    private const int DownloadBytes = 1 << 20;

    public bool IsReplica => options.Replica != NodeId.None;

    private bool AlsoFromFollower => options.MayReadFromFollower && !IsReplica;

    /// <summary>Where consumers read from followers, those learn a new high watermark at once.</summary>
    private bool SendsHighWatermark => IsReplica && replicas.Nearby is not null;

    /// <summary>Reads all targets once. The first pass of a replica's fetch reports its progress to the leader.</summary>
    public FetchRound Read(List<FetchTarget> targets, bool isFirst, bool withRecords)
    {
        var round = new FetchRound(targets.Count);
        var bytesLeft = withRecords ? options.BytesMax : 0;
        var remoteBytesLeft = (int)Math.Min(RemoteBytesMax, client.Connection.ResponseRoomBytes / RemoteRoomParts);
        var access = node.Authorizer.AccessOf(client);
        TopicKey? checkedTopic = null;
        Fault? denial = null;
        (TopicKey? Topic, int Bytes) loading = default;
        foreach (var target in targets)
        {
            var topic = new TopicKey(target.Key.TopicId, target.Key.TopicName, options.UsesTopicIds);
            // The partitions of a topic mostly follow each other.
            if (!access.IsUnlimited && checkedTopic != topic)
            {
                checkedTopic = topic;
                denial = Check(access, topic);
            }

            if (denial is not null)
            {
                round.Add(target, null, PartitionRead.Failed(denial.Code), isUrgent: true);
                continue;
            }

            var partition = target.Partition;
            if (partition is not { IsClosed: false })
                target.Partition = partition = node.Partitions.Find(topic, target.Key.Partition);
            var limitBytes = Math.Min(target.Wanted.BytesMax, bytesLeft);
            var minOneBatch = withRecords && round.TotalBytes == 0;
            if (loading.Bytes > 0 && loading.Topic != topic)
            {
                // The downloads of the previous topic may hang, so they must not use the whole allowance.
                remoteBytesLeft += loading.Bytes / 2;
                loading = default;
            }

            if (target.FetchOffset < partition?.Log.LocalStartOffset)
                (limitBytes, minOneBatch) = (Math.Min(limitBytes, remoteBytesLeft), minOneBatch && remoteBytesLeft > 0);
            var read = partition is null
                ? PartitionRead.Failed(node.Partitions.WhyMissing(topic, target.Key.Partition))
                : Read(partition, target, Math.Max(limitBytes, 0), minOneBatch, isFirst);
            round.Add(
                target,
                partition,
                read,
                isUrgent: SendsHighWatermark && target.SentHighWatermark >= 0 && read.HighWatermark > target.SentHighWatermark
            );
            bytesLeft -= read.LengthBytes;
            if (read.IsRemote)
                remoteBytesLeft -= read.Loading is null ? read.LengthBytes : DownloadBytes;
            if (read.Loading is not null)
                loading = (topic, loading.Bytes + DownloadBytes);
        }

        return round;
    }

    /// <summary>A caller that only claims to be a replica gets the error of a topic, as in Kafka.</summary>
    private Fault? Check(Access access, TopicKey topic)
    {
        if (!IsReplica)
            return node.CheckAccess(client, AclOperation.Read, topic);
        return access.Check(AclOperation.ClusterAction, Resource.Cluster) is null ? null : Resource.Topic(topic.Name).Denial;
    }

    private PartitionRead Read(Partition partition, FetchTarget target, int limitBytes, bool minOneBatch, bool isFirst)
    {
        if (!IsReplica)
            return ReadAsConsumer(partition, target, limitBytes, minOneBatch);
        var fetch = new ReplicaFetch(
            options.Replica,
            options.ReplicaEpoch,
            target.CurrentEpoch,
            target.Wanted.LastFetchedEpoch,
            target.FetchOffset,
            target.Wanted.LogStartOffset,
            LacksSpace: target.Wanted.BytesMax == 0,
            options.SentAfterMs
        );
        var isThrottled = partition.Settings.ThrottledAsLeader.Contains(partition.TopicPartition.Partition);
        if (isThrottled && replicas.Throttles.Leader.IsExceeded && !partition.Reading.IsInSync(options.Replica))
            (limitBytes, minOneBatch) = (0, false);
        var read = partition.Reading.ReadAsReplica(fetch, limitBytes, minOneBatch, noteProgress: isFirst);
        if (isThrottled)
            replicas.Throttles.Leader.Record(read.LengthBytes);
        return read;
    }

    /// <summary>
    /// OFFSET_OUT_OF_RANGE makes a consumer skip records or start again. So only a leader that is sure of its role says that an offset lies
    /// beyond the log, or diverges from it. Any other replica may just lack the records of a new leader, and redirects the consumer.
    /// </summary>
    private PartitionRead ReadAsConsumer(Partition partition, FetchTarget target, int limitBytes, bool minOneBatch)
    {
        var position = new OffsetAndEpoch(target.FetchOffset, target.Wanted.LastFetchedEpoch);
        var diverged = partition.Reading.FindDivergence(position, target.CurrentEpoch, AlsoFromFollower);
        if (diverged is null && PreferredOver(partition, target) is { } preferred)
            return partition.Reading.Redirect(target.CurrentEpoch, preferred);
        var read = diverged
            ?? partition.Reading.Read(
                target.FetchOffset,
                target.CurrentEpoch,
                limitBytes,
                minOneBatch,
                options.IsReadCommitted,
                AlsoFromFollower,
                client.Caller.Principal
            );

        // The consumer gets no records yet, and no error: it asks for the same offset again. That also holds while the bucket fails,
        // because one error makes kafkajs drop the records of all other partitions.
        if (read.IsPending || (read is { IsRemote: true, Error: ErrorCode.KafkaStorageError } && !options.WantsBucketErrors))
            return read with { Error = ErrorCode.None };
        if (read is { Error: not ErrorCode.OffsetOutOfRange, Diverging: null } || target.FetchOffset < partition.Log.LogStartOffset)
            return read;
        var mayLag = (replicas.Gate.IsInDoubt && partition.LeadsOthers) || !partition.IsLeader;
        return mayLag ? PartitionRead.Failed(ErrorCode.NotLeaderOrFollower) : read;
    }

    private NodeId? PreferredOver(Partition partition, FetchTarget target) =>
        AlsoFromFollower && options.Rack.Length > 0 && partition.LeadsOthers
            ? replicas.Nearby?.Choose(options.Rack, partition.Reading.ReplicasWith(target.FetchOffset))
            : null;

    /// <summary>Wakes the target when the partition has more than was read, or another leader.</summary>
    public void WakeOnNews(FetchTarget target, Partition partition, in PartitionRead read)
    {
        // New records mean nothing to a reader in the bucket.
        if (read.IsRemote)
        {
            if (read.Loading is { } loading)
                target.WatchRecords(loading, 1);
            return;
        }

        var monitor = partition.Reading.MonitorFor(IsReplica);
        if (monitor is not null)
        {
            target.WatchRecords(monitor, (IsReplica ? read.LogEndOffset : read.HighWatermark) + 1);
            if (SendsHighWatermark)
                target.WatchHighWatermark(partition.HighWatermark, read.HighWatermark + 1);
        }

        // A change of the leader between the read and the watch has woken nobody.
        if (monitor is null || partition.Reading.Check(target.CurrentEpoch, AlsoFromFollower) != ErrorCode.None)
            target.Signal(WaitOutcome.Interrupted);
    }

    /// <summary>Lets the partitions of a session rest whose next read would tell neither side anything new.</summary>
    public void RestCaughtUpTargets(FetchRound round)
    {
        foreach (var (target, partition, read) in round.Reads)
        {
            target.IsResting =
                read is { Error: ErrorCode.None, LengthBytes: 0, Diverging: null, PreferredReplica: null }
                && target.FetchOffset == read.HighWatermark
                && (!IsReplica || (read.LogEndOffset == read.HighWatermark && partition!.Reading.IsInSync(options.Replica)));
            if (target.IsResting)
                WakeOnNews(target, partition!, read);
        }
    }

    /// <summary>True if a replica's fetch that found nothing would find nothing again.</summary>
    public bool IsUnchangedSince(FetchRound round) =>
        IsReplica && round.TotalBytes == 0 && round.Reads.TrueForAll(one => one.Partition!.Reading.IsUnchangedSince(one.Read));
}

/// <summary>One pass over the partitions of a fetch. Disposing it releases the slices that no response took.</summary>
public sealed class FetchRound(int targets) : IDisposable
{
    private bool _taken;

    public int Count => Reads.Count;

    /// <summary>The result for one partition.</summary>
    /// <returns>IsHere is false for a partition that this node does not have, or that the client may not read.</returns>
    public (FetchTarget Target, bool IsHere, PartitionRead Read) this[int index] =>
        (Reads[index].Target, Reads[index].Partition is not null, Reads[index].Read);

    internal List<(FetchTarget Target, Partition? Partition, PartitionRead Read)> Reads { get; } = new(targets);

    public long TotalBytes { get; private set; }

    /// <summary>A partition waits for a download.</summary>
    public bool IsLoading { get; private set; }

    /// <summary>
    /// What counts for fetch.min.bytes. A partition with more than was read counts with its whole limit, which whole batches rarely fill.
    /// </summary>
    public long AvailableBytes { get; private set; }

    /// <summary>
    /// The response must not wait: it has an error, a divergence, a preferred replica, a new high watermark, or a backlog in a sealed
    /// segment.
    /// </summary>
    public bool IsUrgent { get; private set; }

    /// <param name="isUrgent">The response must not wait, for a reason that is not in <paramref name="read"/>.</param>
    internal void Add(FetchTarget target, Partition? partition, PartitionRead read, bool isUrgent)
    {
        Reads.Add((target, partition, read));
        TotalBytes += read.LengthBytes;
        // Without any bytes, as under a throttle, an early response would only make the client spin.
        var hasBacklog = read.HasMore && TotalBytes > 0;
        AvailableBytes += hasBacklog ? Math.Max(read.LengthBytes, target.Wanted.BytesMax) : read.LengthBytes;
        IsUrgent |= hasBacklog && target.FetchOffset < partition!.Log.View.ActiveBaseOffset;
        IsLoading |= read.Loading is not null;

        // Nor must a consumer spin while the bucket is away.
        var hasFailed = read.Error != ErrorCode.None && read is not { IsRemote: true, Error: ErrorCode.KafkaStorageError };
        IsUrgent |= isUrgent || hasFailed || read.Diverging is not null || read.PreferredReplica is not null;
    }

    /// <summary>The slices now belong to the response.</summary>
    public void TakeSlices() => _taken = true;

    public void Dispose()
    {
        if (_taken)
            return;
        foreach (var (_, _, read) in Reads)
            read.Slice?.Dispose();
    }
}
