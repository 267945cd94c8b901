using LogCluster.Coordinators.ShareStates;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Images;
using LogCluster.Node.Authorization;
using LogCluster.Node.Records;
using LogCluster.Protocol;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// Leases the records of a share group without a session, for protocols with a visibility timeout. A <em>lease</em> is the lock of one
/// acquisition: the caller chooses its id and duration, and any connection that knows the id may settle its records. A lease names only
/// offsets, so the caller reads the records itself. Every call checks READ on the group and the topic. Thread-safe.
/// </summary>
public sealed class ShareLeases(RecordContext node, SharePartitionTable queues, QueueServices services)
{
    /// <summary>The stored size of the batches that one lease may cover.</summary>
    private const int LeaseBytesMax = 4 << 20;

    /// <summary>How often a wait checks for changes that nothing signals, such as a resumed group.</summary>
    private static readonly TimeSpan PollInterval = TimeSpan.FromSeconds(1);

    /// <summary>Returns the id of a member's lease with the given sequence number.</summary>
    public static string IdOf(string memberId, long number) => $"{memberId}.{number}";

    public static string MemberOf(string leaseId) => leaseId.Split('.')[0];

    /// <summary>Leases records from the partitions, in the given order. Returns only records whose delivery is stored.</summary>
    public async Task<List<LeasedRecords>> AcquireAsync(LeaseScope scope, string leaseId, int countMax, int leaseMs)
    {
        var taken = new List<(SharePartition Queue, Acquisition Lease, Task<ErrorCode> Storing)>();
        var limits = new AcquireLimits(countMax, LeaseBytesMax, CompletesBatch: false) { LockMs = leaseMs };
        foreach (var queue in OpenActive(scope))
        {
            if (queue.Group.Rate.Acquire(queue, leaseId, limits, out _).Taken is not { } lease)
                continue;
            taken.Add((queue, lease, queue.StoreAsync()));
            limits = limits with { Records = limits.Records - lease.Records.Count, Bytes = limits.Bytes - lease.SizeBytes };
            if (limits.Records <= 0 || limits.Bytes <= 0)
                break;
        }

        var leased = new List<LeasedRecords>();
        foreach (var (queue, lease, storing) in taken)
        {
            if (await storing == ErrorCode.None)
                leased.Add(new(queue.Key.Partition, lease.Ranges));
            else
                queue.Undo(lease);
        }

        return leased;
    }

    /// <summary>Waits until a partition has an available record, or until the timeout. It acquires nothing.</summary>
    public async Task WaitAsync(LeaseScope scope, TimeSpan timeout)
    {
        var (wakes, startedAt) = (new AsyncSignal(node.Time), node.Time.GetTimestamp());
        for (var left = timeout; left > TimeSpan.Zero; left = timeout - node.Time.GetElapsedTime(startedAt))
        {
            var (seen, active) = (wakes.Version, OpenActive(scope).ToList());
            var watches = active.ConvertAll(queue => queue.Offers.Register(queue.Offers.Version, wakes));
            watches.AddRange(active.Select(queue => queue.Source.HighWatermark.Register(queue.Source.HighWatermark.Current + 1, wakes)));
            var ready = active.Find(queue => queue.CanAcquire());
            if (ready is null)
                await wakes.WaitAsync(seen, left < PollInterval ? left : PollInterval);
            watches.ForEach(watch => watch?.Dispose());
            // Nothing signals new tokens.
            if (ready?.Group.Settings.RecordsPerSecond > 0)
                await wakes.DelayAsync(GroupRate.Pause);
            if (ready is not null)
                return;
        }
    }

    /// <summary>Settles leased records of one partition, and waits until the changes are stored. Returns one outcome per record.</summary>
    /// <param name="delayMs">The time until a postponed or returned record is available again.</param>
    public async Task<(ErrorCode Error, List<LeaseOutcome> Outcomes)> SettleAsync(
        Sender sender,
        ShareKey key,
        List<(string LeaseId, long Offset)> records,
        LeaseAction action,
        int delayMs
    )
    {
        var (error, queue) = Open(sender, key);
        if (queue is null)
            return (error, []);
        var outcomes = queue.UseLocks(locks => records.ConvertAll(one => locks.Settle(one.LeaseId, one.Offset, action, delayMs)));
        return outcomes is null ? (ErrorCode.CoordinatorLoadInProgress, []) : (await queue.StoreAsync(), outcomes);
    }

    /// <summary>Restarts leases on one partition. Returns the ids that still hold a record; null if the queue is unavailable.</summary>
    public List<string>? Renew(Sender sender, ShareKey key, IEnumerable<string> leaseIds, int leaseMs) =>
        Open(sender, key).Queue?.UseLocks(locks => locks.Renew(leaseIds.ToHashSet(StringComparer.Ordinal), leaseMs));

    private IEnumerable<SharePartition> OpenActive(LeaseScope scope) =>
        scope
            .Partitions.Select(id => Open(scope.Sender, new(scope.GroupId, id)).Queue)
            .OfType<SharePartition>()
            .Where(queue => !queue.Group.Settings.IsHeld);

    private (ErrorCode Error, SharePartition? Queue) Open(Sender sender, ShareKey key)
    {
        var access = node.Authorizer.AccessOf(sender);
        if ((access.CheckGroupMember(key.GroupId) ?? access.CheckTopic(AclOperation.Read, true, key.Partition.TopicId, null)) is { } denial)
            return (denial.Code, null);
        // A queue that is loaded before its group's settings arrive would start at the wrong offset.
        if (!services.Image.ConfigsOf(new(ConfigResource.GroupType, key.GroupId)).ContainsKey(QueueSettings.LeasedKey))
            return (ErrorCode.CoordinatorLoadInProgress, null);
        return queues.Open(key) is { Group.Settings.IsLeased: true } queue
            ? (ErrorCode.None, queue)
            : (ErrorCode.NotLeaderOrFollower, null);
    }
}

/// <summary>The partitions from which a consumer leases. A node skips those that it does not lead, or the sender may not read.</summary>
public sealed record LeaseScope(Sender Sender, string GroupId, IReadOnlyList<TopicIdPartition> Partitions);

/// <summary>The offsets and delivery counts that one lease holds in one partition.</summary>
public sealed record LeasedRecords(TopicIdPartition Partition, List<ShareFetchResponse.AcquiredRecords> Ranges);

/// <summary>A consumer's decision about a leased record.</summary>
public enum LeaseAction : sbyte
{
    Accept,

    /// <summary>Keeps the record leased for a new duration. The attempt has failed unless the record is accepted by then.</summary>
    Postpone,

    /// <summary>Releases a record that no consumer has seen, without counting an attempt.</summary>
    Return,
}

/// <summary>The result of a <see cref="LeaseAction"/>.</summary>
public enum LeaseOutcome : sbyte
{
    Applied,

    /// <summary>The record was already acknowledged or discarded.</summary>
    Finished,

    /// <summary>The lease no longer holds the record, which will be delivered again.</summary>
    Expired,
}
