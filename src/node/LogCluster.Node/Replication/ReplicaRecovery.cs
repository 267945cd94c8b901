using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Images;
using LogCluster.Node.Partitions;
using LogCluster.Node.Runtime;
using LogCluster.Replication.InSync;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Replication;

/// <summary>
/// Recovers replicas whose log has failed, is corrupt, could not be created, or is on a full disk. If other replicas are in sync, the
/// replica <em>withdraws</em>: this broker reports its directory as lost (KIP-858). The controller then moves the leadership and removes
/// the replica from the ISR. Corrupt segments, or the whole log if necessary, are recopied from the leader. Other replicas resume as
/// followers when their disk accepts writes. The last in-sync replica does not withdraw, and returns errors. Any thread may call
/// <see cref="ReportFailure"/>; started and stopped once.
/// </summary>
internal sealed partial class ReplicaRecovery(
    NodeId self,
    DirectoryAssignments assignments,
    DamageRepair repair,
    ReplicaRefetches refetches,
    NodeFailures failures,
    TimeProvider time,
    ILogger logger
)
{
    private static readonly TimeSpan CheckInterval = TimeSpan.FromSeconds(1);

    /// <summary>
    /// The minimum interval between a leader's withdrawals. Otherwise leadership would rotate endlessly when every disk is full.
    /// </summary>
    private static readonly TimeSpan WithdrawalInterval = TimeSpan.FromSeconds(10);

    /// <summary>
    /// How long a leader with a full disk keeps leading after it was last seen alone in the ISR. Meanwhile its successor learns the new
    /// high watermark. The successor may be unable to advance it alone, and a trim frees only the records below it.
    /// </summary>
    private static readonly TimeSpan HandoverDelay = TimeSpan.FromSeconds(3);

    /// <summary>The maximum backoff before a postponed repair restarts from its first record.</summary>
    private static readonly TimeSpan PostponedMax = TimeSpan.FromMinutes(5);

    /// <summary>How long a replica must run without a failure to count as recovered.</summary>
    private static readonly TimeSpan Recovered = TimeSpan.FromSeconds(5);

    private readonly Lock _lock = new();
    private readonly SortedDictionary<(Uuid TopicId, int Partition), (Partition Partition, long FailedAt)> _failed = [];
    private readonly SortedDictionary<(Uuid TopicId, int Partition), long> _withdrawnAt = [];
    private readonly AsyncSignal _wakes = new(time);

    /// <summary>
    /// The corrupt replicas that are waiting for disk space before they can be recopied. Only <see cref="RepairAsync(PartitionTable)"/>
    /// uses it.
    /// </summary>
    private readonly HashSet<(Uuid TopicId, int Partition)> _withoutRoom = [];

    /// <summary>
    /// The full leaders that were alone in the ISR within the <see cref="HandoverDelay"/>. Only <see cref="RunAsync"/> uses it.
    /// </summary>
    private readonly Dictionary<(Uuid TopicId, int Partition), long> _aloneAt = [];

    public void ReportFailure(Partition partition, Exception reason)
    {
        if (partition.IsClosed || partition.IsOffline)
            return;
        bool isKnown,
            wasQuiet;
        lock (_lock)
        {
            isKnown = _failed.TryGetValue(KeyOf(partition), out var known);
            wasQuiet = isKnown && time.GetElapsedTime(known.FailedAt) > Recovered;
            _failed[KeyOf(partition)] = (partition, time.GetTimestamp());
        }

        // Each damaged file is reported once.
        if (reason is InvalidDataException)
            ReportDamage(partition, reason);
        else if (!isKnown)
            failures.Report(FailureDomain.Partition, partition.TopicPartition.ToString(), reason);
        if (!isKnown || wasQuiet)
            _wakes.Set();
    }

    /// <summary>Schedules the next step of a partition's refetch. May be called from any thread.</summary>
    public void OnRefetchChanged(Partition partition)
    {
        refetches.Add(partition);
        _wakes.Set();
    }

    private void ReportDamage(Partition partition, Exception reason)
    {
        failures.Count(FailureDomain.Partition, partition.TopicPartition.ToString(), reason);
        if (partition.HasOtherInSync)
            LogDamageFound(partition.TopicPartition, reason.Message);
        else if (partition.Leadership.Replicas.Length > 1)
            LogDamageAwaitsReplica(partition.TopicPartition, reason.Message);
        else
            LogOnlyReplicaDamaged(partition.TopicPartition, reason.Message);
    }

    /// <summary>Withdraws failed replicas from the ISR and retries missing logs, until <see cref="Stop"/> is called.</summary>
    /// <param name="recovered">Called after a log was created that could not be created before.</param>
    public async Task RunAsync(PartitionTable partitions, Action recovered)
    {
        var missing = 0;
        while (!_wakes.IsClosed)
        {
            var wakes = _wakes.Version;
            foreach (var (partition, failedAt) in Failed())
            {
                if (TryFinish(partition, failedAt, partitions))
                    Remove(partition);
            }

            foreach (var (old, _) in _aloneAt.Where(entry => time.GetElapsedTime(entry.Value) >= HandoverDelay).ToList())
                _aloneAt.Remove(old);
            var left = partitions.RetryMissing();
            if (left.Count < missing)
                recovered();
            missing = left.Count;
            foreach (var (topicId, partition, placed) in left)
                Withdraw((topicId, partition), placed.InSyncReplicas.Length, placed.InSyncReplicas.Contains(self), WithdrawalInterval);
            await _wakes.WaitAsync(wakes, CheckInterval);
        }
    }

    /// <summary>
    /// Repairs corrupt replicas one at a time and drives refetches, until <see cref="Stop"/> is called. It is separate from
    /// <see cref="RunAsync"/>, because other replicas must be able to withdraw while a repair waits for a leader.
    /// </summary>
    public async Task RepairAsync(PartitionTable partitions)
    {
        // The leader's copy may be damaged, too. The next leader gets a request at once.
        var pauses = new Dictionary<(Partition Partition, LeaderEpoch Epoch), RetryTimer>();
        while (!_wakes.IsClosed)
        {
            var wakes = _wakes.Version;
            refetches.Advance(partitions);
            var failed = Failed();
            if (failed.Count == 0)
                pauses.Clear();
            foreach (var (partition, _) in failed)
            {
                if (_wakes.IsClosed || !MayRepair(partition))
                    continue;
                var key = (partition, partition.Leadership.Epoch);
                if (!pauses.TryGetValue(key, out var pause))
                    pauses[key] = pause = new RetryTimer(time, PostponedMax);
                if (pause.Left == TimeSpan.Zero && await RepairAsync(partition, partitions) == RepairOutcome.Postponed)
                    pause.OnFailure();
            }

            await _wakes.WaitAsync(wakes, CheckInterval);
        }

        refetches.DiscardAll(partitions);
    }

    public void Stop()
    {
        _wakes.Close();
        repair.Dispose();
    }

    /// <summary>
    /// Removes a replica from the failed set, unless it requires repair again or the entry belongs to a newer instance of the partition.
    /// </summary>
    private void Remove(Partition partition)
    {
        lock (_lock)
        {
            var isOver = partition.IsClosed || partition.IsOffline || !partition.Faults.NeedsRepair;
            if (isOver && _failed.TryGetValue(KeyOf(partition), out var known) && known.Partition == partition)
                _failed.Remove(KeyOf(partition));
        }
    }

    /// <summary>Returns whether a corrupt replica can be repaired now: it has left the ISR and follows another broker.</summary>
    private bool MayRepair(Partition partition) =>
        partition is { Faults.Damage: not null, IsClosed: false, IsOffline: false, Log.IsFailed: false }
        && partition.Leadership is var leadership
        && !leadership.InSyncReplicas.Contains(self)
        && leadership.Leader != self
        && leadership.Leader != NodeId.None;

    private async Task<RepairOutcome> RepairAsync(Partition partition, PartitionTable partitions)
    {
        partitions.RefreshRole(partition);
        var leader = partition.Leadership.Leader;
        var outcome = await repair.RunAsync(partition);
        if (outcome == RepairOutcome.Impossible)
        {
            var hasRoom = TryChooseDirectoryForCopy(partition, partitions);
            if (!hasRoom)
            {
                if (_withoutRoom.Add(KeyOf(partition)))
                    LogCopyLacksSpace(partition.TopicPartition, partition.Log.SizeBytes);
                return RepairOutcome.Postponed;
            }
        }

        _withoutRoom.Remove(KeyOf(partition));
        switch (outcome)
        {
            case RepairOutcome.Done:
                Remove(partition);
                partitions.RefreshRole(partition);
                LogDamageRepaired(partition.TopicPartition, leader);
                break;
            case RepairOutcome.Impossible when partitions.TryCopyAgain(partition):
                LogReplicaCopied(partition.TopicPartition, leader);
                break;
        }

        return outcome;
    }

    /// <summary>
    /// Selects a directory with space for a full copy of the log; returns false if there is none. The corrupt log is retained until the
    /// replica rejoins the ISR, and a full disk would harm all other partitions.
    /// </summary>
    private static bool TryChooseDirectoryForCopy(Partition partition, PartitionTable partitions)
    {
        try
        {
            var present = partitions.Directories.Of(partition.Log);
            var target = partitions
                .Directories.OnlineForPartitions.OrderBy(directory => directory.IsCordoned)
                .ThenBy(directory => directory != present)
                .FirstOrDefault(directory => directory.Capacity.UsableBytes > partition.Log.SizeBytes);
            if (target is null)
                return false;
            partitions.PreferDirectory(partition.TopicPartition, target.Id);
            return true;
        }
        catch (IOException)
        {
            return false;
        }
    }

    private static (Uuid TopicId, int Partition) KeyOf(Partition partition) => (partition.TopicId, partition.TopicPartition.Partition);

    private List<(Partition Partition, long FailedAt)> Failed()
    {
        lock (_lock)
            return [.. _failed.Values];
    }

    private bool TryFinish(Partition partition, long failedAt, PartitionTable partitions)
    {
        if (partition.IsClosed || partition.IsOffline)
            return true;
        if (!partition.Faults.NeedsRepair && time.GetElapsedTime(failedAt) > Recovered)
        {
            if (partition.Faults.LacksSpace && partitions.Directories.Of(partition.Log).HasFreeSpace)
                partition.Faults.OnSpaceFreed();
            if (!partition.Faults.LacksSpace)
                return true;
        }

        var leadership = partition.Leadership;
        if (leadership.InSyncReplicas.Contains(self))
        {
            if (AwaitsHandover(partition, leadership))
                return false;
            // A failed follower that remains in the ISR blocks every producer with acks=all.
            var interval = leadership.Leader == self ? WithdrawalInterval : CheckInterval;
            Withdraw(KeyOf(partition), leadership.InSyncReplicas.Length, isInSync: true, interval);
            return false;
        }

        if (leadership.Leader == self || leadership.Leader == NodeId.None)
            return false;
        if (!partition.Faults.NeedsRepair)
            return !partition.Faults.LacksSpace;
        if (MayRepair(partition))
            return false;
        // Keep it for the next round: a replica that needs repair does not fetch, so it would not fail and be reported again.
        if (!partitions.TryCopyAgain(partition))
            return false;
        LogReplicaCopied(partition.TopicPartition, leadership.Leader);
        return true;
    }

    /// <summary>Tracks when a full leader is alone in the ISR, and returns whether it is within the <see cref="HandoverDelay"/>.</summary>
    private bool AwaitsHandover(Partition partition, PartitionLeadership leadership)
    {
        if (leadership.Leader != self || !partition.Faults.LacksSpace || partition.Faults.NeedsRepair)
            return false;
        if (leadership.InSyncReplicas.Length == 1)
            _aloneAt[KeyOf(partition)] = time.GetTimestamp();
        return _aloneAt.ContainsKey(KeyOf(partition));
    }

    private void Withdraw((Uuid TopicId, int Partition) key, int inSyncCount, bool isInSync, TimeSpan interval)
    {
        if (!isInSync || inSyncCount < 2 || (_withdrawnAt.TryGetValue(key, out var before) && time.GetElapsedTime(before) < interval))
            return;
        foreach (var (old, _) in _withdrawnAt.Where(entry => time.GetElapsedTime(entry.Value) >= WithdrawalInterval).ToList())
            _withdrawnAt.Remove(old);
        _withdrawnAt[key] = time.GetTimestamp();
        assignments.Assign(key.TopicId, key.Partition, DirectoryIds.Lost);
    }

    [LoggerMessage(
        EventId = EventIds.DamageFound,
        Level = LogLevel.Error,
        Message = "The log of {Partition} is damaged. Another replica takes over, and this one copies the damaged records from it: {Reason}"
    )]
    private partial void LogDamageFound(TopicPartition partition, string reason);

    [LoggerMessage(
        EventId = EventIds.OnlyReplicaDamaged,
        Level = LogLevel.Error,
        Message = "The log of {Partition} is damaged, and it has no other replica. Consumers get CORRUPT_MESSAGE there; "
            + "restore the file from a backup, or run \"logctl log repair\" on the stopped node: {Reason}"
    )]
    private partial void LogOnlyReplicaDamaged(TopicPartition partition, string reason);

    [LoggerMessage(
        EventId = EventIds.DamageAwaitsReplica,
        Level = LogLevel.Error,
        Message = "The log of {Partition} is damaged, and no other replica is in sync. Consumers get CORRUPT_MESSAGE there until one "
            + "is: start the other brokers, which may still have the damaged records: {Reason}"
    )]
    private partial void LogDamageAwaitsReplica(TopicPartition partition, string reason);

    [LoggerMessage(
        EventId = EventIds.CopyLacksSpace,
        Level = LogLevel.Error,
        Message = "The log of {Partition} is damaged and must be replicated again in full. "
            + "Its replica here stays out of the ISR until a log directory has {Bytes} bytes of free space"
    )]
    private partial void LogCopyLacksSpace(TopicPartition partition, long bytes);

    [LoggerMessage(
        EventId = EventIds.DamageRepaired,
        Level = LogLevel.Information,
        Message = "Recovered the damaged records of {Partition} from leader {Leader}"
    )]
    private partial void LogDamageRepaired(TopicPartition partition, NodeId leader);

    [LoggerMessage(
        EventId = EventIds.ReplicaCopied,
        Level = LogLevel.Warning,
        Message = "The log of {Partition} was set aside and is copied again from leader {Leader}"
    )]
    private partial void LogReplicaCopied(TopicPartition partition, NodeId leader);
}
