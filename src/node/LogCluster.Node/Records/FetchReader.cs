using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Core.Waiting;
using LogCluster.Node.Authorization;
using LogCluster.Node.Groups;
using LogCluster.Records;
using LogCluster.Replication.InSync;
using LogCluster.Rules;

namespace LogCluster.Node.Records;

/// <summary>
/// Reads partitions for one fetch, as a consumer or as a replica, within its limits. A consumer may be sent to a replica in its rack
/// (KIP-392). A replica outside the ISR gets no more than the throttle allows (KIP-73). Belongs to one request.
/// </summary>
internal sealed class FetchReader(RecordContext node, ReplicaPolicy replicas, Client client, FetchOptions options)
{
    /// <summary>The maximum bytes that one fetch reads from tiered storage, because remote records are copied into the response.</summary>
    private const int RemoteBytesMax = 8 << 20;

    /// <summary>
    /// Limits remote reads to 1/N of the user's free response memory, because a response is charged only after it is built.
    /// </summary>
    private const int RemoteRoomParts = 4;

    /// <summary>
    /// The size charged for a pending download, so that a fetch of many partitions starts only the downloads that it can return.
    /// </summary>
    private const int DownloadBytes = 1 << 20;

    /// <summary>
    /// The response size from which a follower fetches during its flush. That may cost an empty fetch, which is negligible beside this
    /// size.
    /// </summary>
    private static int FetchAheadBytesMin => Knob.Of(256 << 10);

    public bool IsReplica => options.Replica != NodeId.None;

    /// <summary>Whether the client is a Kafka consumer, which would keep its position if its topic were recreated.</summary>
    private bool KeepsPosition => !IsReplica && options is { IsStandby: false, WantsBucketErrors: false, DetectsRecreation: false };

    private bool AlsoFromFollower => options.MayReadFromFollower && !IsReplica;

    /// <summary>
    /// Whether a new high watermark completes this follower's fetch immediately. This applies when consumers may read from followers.
    /// </summary>
    private bool SendsHighWatermark => IsReplica && replicas.Nearby is not null;

    /// <summary>Reads all targets once. The first pass of a replica's fetch reports its progress to the leader.</summary>
    public FetchRound Read(List<FetchTarget> targets, bool isFirst, bool withRecords)
    {
        var round = new FetchRound(targets.Count);
        var bytesLeft = withRecords ? options.BytesMax : 0;
        var remoteBytesLeft = (int)Math.Min(RemoteBytesMax, client.Connection.ResponseRoomBytes / RemoteRoomParts);
        var access = node.Authorizer.AccessOf(client);
        var isStandby = options.IsStandby && access.Allows(AclOperation.Alter, Resource.Cluster);
        TopicKey? checkedTopic = null;
        var registeredTopic = Uuid.Zero;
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
            if (isFirst && KeepsPosition && partition is not null && partition.TopicId != registeredTopic)
            {
                registeredTopic = partition.TopicId;
                node.Readers.Add(client.Connection, partition.TopicPartition.Topic);
            }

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
            if (isStandby && read.Error == ErrorCode.None)
                partition!.Reading.StandbyHold.OnFetch(target.FetchOffset);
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

        round.AllowsFetchAhead = IsReplica && round.TotalBytes >= FetchAheadBytesMin && node.Partitions.IsFinalizedAt(ReleaseLevel.V013);
        return round;
    }

    /// <summary>
    /// Authorizes a read; returns null if it is allowed. A replica fetch without CLUSTER_ACTION gets a topic authorization error, as in
    /// Kafka.
    /// </summary>
    private Fault? Check(Access access, TopicKey topic)
    {
        if (!IsReplica)
            return node.CheckAccess(client, AclOperation.Read, topic);
        return access.Check(AclOperation.ClusterAction, Resource.Cluster) is null ? null : Resource.Topic(topic.Name).Denial;
    }

    private PartitionRead Read(Partition partition, FetchTarget target, int limitBytes, bool minOneBatch, bool isFirst)
    {
        if (isFirst && KeepsPosition)
            ResetLookups.OnFetch(partition, client, target.FetchOffset);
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
        )
        {
            DurableOffset = target.Wanted.DurableOffset,
            DurableStartOffset = target.Wanted.DurableStartOffset,
        };
        var throttle =
            partition.Settings.IsGrowing ? replicas.Throttles.Growth
            : partition.Settings.ThrottledAsLeader.Contains(partition.TopicPartition.Partition) ? replicas.Throttles.Leader
            : null;
        if (throttle is { IsExceeded: true } && !partition.Reading.IsInSync(options.Replica))
            (limitBytes, minOneBatch) = (0, false);
        var read = partition.Reading.ReadAsReplica(fetch, limitBytes, minOneBatch, noteProgress: isFirst);
        throttle?.Record(read.LengthBytes);
        return read;
    }

    /// <summary>
    /// Reads one partition for a consumer. OFFSET_OUT_OF_RANGE makes a consumer reset its position, so only a leader that is sure of its
    /// role reports an offset beyond the log or a divergence. Any other replica may merely lack a new leader's records, and returns
    /// NOT_LEADER_OR_FOLLOWER.
    /// </summary>
    private PartitionRead ReadAsConsumer(Partition partition, FetchTarget target, int limitBytes, bool minOneBatch)
    {
        var position = new OffsetAndEpoch(target.FetchOffset, target.Wanted.LastFetchedEpoch);
        var diverged = node.Failpoints.ReportsDivergence
            ? partition.Reading.FindDivergence(position, target.CurrentEpoch, AlsoFromFollower)
            : null;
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
        if (!node.Readers.Allows(partition.TopicId, partition.TopicPartition.Partition, read.HighWatermark))
        {
            read.Slice?.Dispose();
            return PartitionRead.Failed(ErrorCode.NotLeaderOrFollower);
        }

        // Return no records and no error, so that the consumer retries the same offset. This also applies while the object store fails,
        // because one error makes kafkajs drop the records of all other partitions.
        if (read.IsPending || (read is { IsRemote: true, Error: ErrorCode.KafkaStorageError } && !options.WantsBucketErrors))
            return read with { Error = ErrorCode.None };
        if (read.Error == ErrorCode.OffsetOutOfRange && target.FetchOffset < partition.Log.LogStartOffset)
            ResetLookups.OnOutOfRange(partition, client, node.Time.MonotonicMs());
        if (read is { Error: not ErrorCode.OffsetOutOfRange, Diverging: null } || target.FetchOffset < partition.Log.LogStartOffset)
            return read;
        var mayLag = (replicas.Gate.IsInDoubt && partition.LeadsOthers) || !partition.IsLeader;
        return mayLag ? PartitionRead.Failed(ErrorCode.NotLeaderOrFollower) : read;
    }

    private NodeId? PreferredOver(Partition partition, FetchTarget target) =>
        AlsoFromFollower && options.Rack.Length > 0 && partition.LeadsOthers
            ? replicas.Nearby?.Choose(options.Rack, partition.Reading.ReplicasWith(target.FetchOffset))
            : null;

    /// <summary>Registers watches that wake the target when the partition has new records or a new leader.</summary>
    public void WakeOnNews(FetchTarget target, Partition partition, in PartitionRead read)
    {
        // New records are irrelevant to a reader of tiered storage.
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

        // A leader change between the read and the watch has not triggered the watch.
        if (monitor is null || partition.Reading.Check(target.CurrentEpoch, AlsoFromFollower) != ErrorCode.None)
            target.Signal(WaitOutcome.Interrupted);
    }

    /// <summary>Marks the caught-up partitions of a session as resting, so that later fetches skip them until they change.</summary>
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

    /// <summary>Returns whether repeating a follower's empty fetch would still return no data.</summary>
    public bool IsUnchangedSince(FetchRound round) =>
        IsReplica && round.TotalBytes == 0 && round.Reads.TrueForAll(one => one.Partition!.Reading.IsUnchangedSince(one.Read));
}

/// <summary>
/// The results of one read pass over a fetch's partitions. Disposing releases any log slices that were not transferred to a response.
/// </summary>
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

    /// <summary>Whether the response tells the follower of each <see cref="PartitionRead.MayFetchAhead"/>.</summary>
    public bool AllowsFetchAhead { get; internal set; }

    /// <summary>Whether any partition is waiting for a download from tiered storage.</summary>
    public bool IsLoading { get; private set; }

    /// <summary>
    /// The bytes that count toward <c>fetch.min.bytes</c>. A partition with more records counts as its full byte limit, because whole
    /// batches rarely fill that limit exactly.
    /// </summary>
    public long AvailableBytes { get; private set; }

    /// <summary>
    /// Whether to respond immediately: after an error, a divergence, a preferred replica, a new high watermark, or a backlog in a sealed
    /// segment.
    /// </summary>
    public bool IsUrgent { get; private set; }

    /// <summary>Adds the result for one partition, and updates the totals that decide whether the fetch waits.</summary>
    /// <param name="isUrgent">The response must not wait, for a reason that is not in <paramref name="read"/>.</param>
    internal void Add(FetchTarget target, Partition? partition, PartitionRead read, bool isUrgent)
    {
        Reads.Add((target, partition, read));
        TotalBytes += read.LengthBytes;
        // Without any bytes, as under a throttle, an early response would only make the client spin.
        var hasBacklog = read.HasMore && TotalBytes > 0;
        // kafkajs does not advance past an offset gap at the end of a log, so it would refetch that empty batch without a pause.
        var isGap = read is { LengthBytes: RecordBatchLayout.HeaderSizeBytes, HasMore: false } && target.FetchOffset < read.HighWatermark;
        if (!isGap)
            AvailableBytes += hasBacklog ? Math.Max(read.LengthBytes, target.Wanted.BytesMax) : read.LengthBytes;
        IsUrgent |= hasBacklog && target.FetchOffset < partition!.Log.View.ActiveBaseOffset;
        IsLoading |= read.Loading is not null;

        // A consumer must not spin while the object store is unavailable either.
        var hasFailed = read.Error != ErrorCode.None && read is not { IsRemote: true, Error: ErrorCode.KafkaStorageError };
        IsUrgent |= isUrgent || hasFailed || read.Diverging is not null || read.PreferredReplica is not null;
    }

    /// <summary>Transfers ownership of the log slices to the response, so that disposing this round does not release them.</summary>
    public void TakeSlices() => _taken = true;

    public void Dispose()
    {
        if (_taken)
            return;
        foreach (var (_, _, read) in Reads)
            read.Slice?.Dispose();
    }
}
