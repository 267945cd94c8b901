using LogCluster.Coordinators.Groups;
using LogCluster.Coordinators.Groups.Classic;
using LogCluster.Coordinators.Groups.Consumer;
using LogCluster.Coordinators.Groups.Modern;
using LogCluster.Coordinators.Groups.Share;
using LogCluster.Coordinators.Transactions;
using LogCluster.Storage;
using LogCluster.Storage.Producers;

namespace LogCluster.Simulation.Reloads;

/// <summary>Says which parts of each state the files must hold. Everything that is not excused here is compared.</summary>
internal static class LoggedState
{
    /// <summary>Sessions and waiting requests end with a leadership.</summary>
    private static readonly string[] DerivedOfGroups =
    [
        nameof(ClassicGroup.PreviousState),
        nameof(ClassicGroup.MemberJoinedInitially),
        nameof(ClassicGroup.RebalanceStart),
        nameof(ClassicGroup.RocketMq),
        nameof(ClassicGroup.IsEmptied),
        nameof(ClassicGroup.WithheldTopics),
        nameof(ClassicGroup.SyncedAtMs),
        nameof(ClassicGroup.JoinTimer),
        nameof(ClassicGroup.SyncTimer),
        nameof(ClassicMember.IsNew),
        nameof(ClassicMember.IsSyncPending),
        nameof(ClassicMember.PendingJoin),
        nameof(ClassicMember.PendingSync),
        nameof(ClassicMember.Session),
        "PendingMembers",
        nameof(Group.RecentResets),
        nameof(Group.LostTopics),
        nameof(Group.FirstFetch),
        nameof(ModernGroup.Activity),
        nameof(ConsumerGroup.Resolver),
        nameof(ShareGroup.Changes),
    ];

    /// <param name="live">Says which groups are in a rebalance, which the log gets only when it ends.</param>
    public static StateFields OfGroups(GroupTable table, GroupTable live)
    {
        var fields = new StateFields(DerivedOfGroups)
            .Add("changes of offsets", table.Resets)
            .Add("unflushed transactions", table.Unflushed.All.ToList());
        foreach (var entry in table.All)
        {
            // An entry without offsets says no more than a missing one.
            if (entry.Offsets.SizeBytes != 0 || entry.Offsets.Topics.Any())
                fields.Add($"offsets of {entry.Id}", entry.Offsets);
            foreach (var (topic, read) in entry.FirstReads)
                fields.Add(
                    $"first read of {topic} by {entry.Id}",
                    $"{read.TopicId} {read.RecordOffset} {read.IsInferred} {read.Holes.Length} {string.Join(' ', read.Partitions)}"
                );
            fields.Add($"pending offsets of {entry.Id}", table.Pending.Of(entry.Id));
            var liveState = (live.Find(entry.Id)?.Group as ClassicGroup)?.State;
            var isRebalancing = liveState is ClassicGroupState.PreparingRebalance or ClassicGroupState.CompletingRebalance;
            if (!isRebalancing && entry.Group is { GroupEndOffset: > 0 } recorded)
                fields.Add($"group {entry.Id}", recorded);
        }

        return fields;
    }

    public static StateFields OfTransactions(TransactionTable table)
    {
        var fields = new StateFields("Waiting", "SeenOpenAtMs", nameof(TransactionEntry.Unmarked));
        foreach (var entry in table.All)
            fields.Add($"transactional id {entry.Transaction.Id}", entry);
        return fields;
    }

    /// <param name="live">A loaded log may know producers again that have expired there, but none with an open transaction.</param>
    /// <param name="fromOffset">Batches below do not matter.</param>
    public static StateFields OfLog(PartitionLog log, PartitionLog live, long fromOffset, long nowMs)
    {
        var fields = new StateFields().Add("log end offset", log.LogEndOffset);
        foreach (var producer in log.GetProducers())
        {
            var known = live.FindProducer(producer.ProducerId);
            var isActive = known is not null && nowMs - known.LastSeenMs < live.Config.ProducerIdExpirationMs;
            if (isActive || producer.TransactionFirstOffset is not null)
                AddProducer(fields, producer, known, isCompacted: live.CompactedOffset is not null, nowMs);
        }

        AddBatches(fields, log, fromOffset);
        return fields;
    }

    /// <summary>
    /// What a read_committed consumer learns about each batch. The index may also name transactions that compaction has removed.
    /// </summary>
    private static void AddBatches(StateFields fields, PartitionLog log, long fromOffset)
    {
        using var cursor = new LogCursor(log, fromOffset);
        while (cursor.MoveNext())
        {
            var (batch, offset) = (cursor.Header, Math.Max(cursor.Header.BaseOffset, fromOffset));
            fields.Add($"leader epoch at offset {offset}", log.LeaderEpochs.EpochAt(offset).Value);
            if (!batch.IsTransactional || batch.IsControl)
                continue;
            var read = log.Read(offset, maxBytes: 1, committedOnly: true);
            read.Slice?.Dispose();
            var isAborted = read.AbortedTransactions?.Any(aborted => aborted.ProducerId == batch.ProducerId);
            fields.Add($"abort of the batch at offset {offset}", isAborted);
        }

        fields.Add("error of a read", cursor.Error);
    }

    /// <summary>A snapshot has only the last batch; the log finds the others when it needs them. Compaction removes markers.</summary>
    private static void AddProducer(StateFields fields, ProducerState producer, ProducerState? live, bool isCompacted, long nowMs)
    {
        var name = $"of producer {producer.ProducerId}";
        fields.Add($"epoch {name}", producer.Epoch).Add($"open transaction {name}", producer.TransactionFirstOffset);
        fields.Add($"last sequence {name}", producer.LastSequence).Add($"last offset {name}", producer.LastOffset);
        if (isCompacted)
            return;
        var isExcused =
            live is not null
            && DiffersByArrival((producer.LastTimestampMs, producer.LastSeenMs), (live.LastTimestampMs, live.LastSeenMs), nowMs);
        fields.Add($"last timestamp {name}", (isExcused ? live! : producer).LastTimestampMs);
    }

    /// <summary>
    /// A snapshot has the time of arrival for a batch that was old by then, as after a step of the clock. So the loaded state may have the
    /// time at which the live one saw the batch. Or the live state is from such a snapshot, and the loaded one has just read the batch.
    /// </summary>
    public static bool DiffersByArrival((long TimestampMs, long SeenMs) loaded, (long TimestampMs, long SeenMs) live, long nowMs) =>
        Math.Abs(loaded.TimestampMs - live.TimestampMs) > ProducerSnapshot.TimestampAgeMsMax
        && (loaded.TimestampMs > live.TimestampMs ? loaded.TimestampMs == live.SeenMs : loaded.SeenMs == nowMs);
}
