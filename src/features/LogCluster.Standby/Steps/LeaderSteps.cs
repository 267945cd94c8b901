using LogCluster.Backup.Restoring;
using LogCluster.Backup.Steps;
using LogCluster.Coordinators.Transactions;
using LogCluster.Records;
using LogCluster.Replication.InSync;
using LogCluster.Rules;
using LogCluster.SchemaRegistry;
using LogCluster.Standby.Copying;
using LogCluster.Standby.Runtime;
using LogCluster.Storage;

namespace LogCluster.Standby.Steps;

/// <summary>
/// Serves the coordinator's steps on this broker's logs. All are idempotent, and throw <see cref="RetryLaterException"/>. Thread-safe.
/// </summary>
internal sealed class LeaderSteps(StandbyContext node, LogCopier? copier)
{
    /// <summary>The latest leader epochs in which to look for the offset gap of a failover. Each costs a read.</summary>
    private const int GapEpochsMax = 4;

    private const int GapSearchBytes = 4 << 10;

    /// <summary>The time after which a search returns its progress, so that a long log causes no RPC timeout.</summary>
    private const int SearchMsMax = 2_000;

    public StandbyLogList Describe(StandbyLogsRequest request) =>
        new()
        {
            Logs =
            [
                .. from asked in request.Logs.DistinctBy(one => (one.TopicId, one.Partition))
                let partition = node.Partitions.Find(asked.TopicId, asked.Partition)
                where partition is { CanAppend: true }
                select Describe(partition, asked, request.WithEpochs),
            ],
            IsShortOfSpace = request.Logs is [] && node.Partitions.Directories.Online.Any(directory => directory.IsShortOfSpace),
            HasProducers =
                request.Logs is []
                && (node.Services.Transactions.ProducerIds.HasAssigned || node.Partitions.All.Any(one => one.Log.CountProducers() > 0)),
        };

    /// <summary>Lets all replicas compact and upload up to the sync point, and lets leaders adopt its log start offsets.</summary>
    public void Release(StandbyLogsRequest request)
    {
        node.RequireEpoch(request.Epoch);
        foreach (var log in request.Logs)
        {
            if (node.Partitions.Find(log.TopicId, log.Partition) is not { Settings.Standby: not StandbyMode.None } replica)
                continue;
            if (replica.Standby.SyncedOffset != log.Offset)
            {
                replica.Standby.SyncedOffset = log.Offset;
                replica.SignalChange();
            }

            var startOffset = Math.Min(log.StartOffset, replica.HighWatermark.Current);
            if (replica is { IsLeader: true, Settings.Standby: StandbyMode.Copying } && startOffset > replica.Log.LogStartOffset)
                _ = replica.DeleteBelow(startOffset, RemovalCause.Leader);
        }
    }

    /// <summary>Searches each log for its first commit marker at or after an offset.</summary>
    public CommitMarkerList FindCommitMarkers(StandbyLogsRequest request)
    {
        var endMs = node.MonotonicMs + SearchMsMax;
        return new() { Logs = request.Logs.ConvertAll(log => Search(RequireStopped(request, log).Log, log.Offset, endMs)) };
    }

    public void Truncate(StandbyLogsRequest request)
    {
        foreach (var log in request.Logs)
        {
            var partition = RequireStopped(request, log);
            var (endOffset, offset) = (partition.Log.LogEndOffset, Math.Max(log.Offset, partition.Log.LocalStartOffset));
            partition.Standby.Truncate(new(log.LeaderEpoch), offset);
            if (offset < endOffset)
                node.Log.LogStandbyLogTruncated(
                    partition.TopicPartition,
                    endOffset,
                    offset,
                    Path.GetDirectoryName(partition.Log.Directory)
                );
        }
    }

    /// <summary>Completes logs as a restore does: aborts open transactions, rewinds exchanges, reserves schema ids, and flushes.</summary>
    public Task FinishAsync(StandbyLogsRequest request) => request.Logs.ForEachAsync(int.MaxValue, log =>
        {
            var partition = RequireStopped(request, log);
            if (
                node.State is not { Role: StandbyRole.Promoting or StandbyRole.Verifying } state
                || log.Offset - partition.Log.LogEndOffset > int.MaxValue
            )
                throw new PermanentFailureException("the log cannot be finished");
            var reservedId =
                partition.TopicPartition.Topic == RegistryCall.Topic && !state.Promotion!.IsSwitchover
                    ? FindReservedSchemaId(partition.Log)
                    : 0;
            return new LogRestorer(node, log.TopicId, new() { Index = log.Partition, StateOffset = log.StateOffset }).FinishAsync(
                reservedId,
                log.Offset
            );
        });

    /// <summary>Aborts the open transactions of this coordinator that include a selected topic.</summary>
    public async Task AbortTransactionsAsync(StandbyLogsRequest request)
    {
        var transactions = node.Services.Transactions.Coordinator;
        var open = await transactions.ListAsync(new() { StateFilters = ["Ongoing"] });
        Failures.Check(open.ErrorCode);
        var described = await transactions.DescribeAsync(
            new() { TransactionalIds = open.TransactionStates.ConvertAll(one => one.TransactionalId) }
        );
        await described.TransactionStates.ForEachAsync(int.MaxValue, async one =>
        {
            node.RequireEpoch(request.Epoch);
            Failures.Check(one.ErrorCode);
            if (!one.Topics.Exists(topic => node.State.Selects(QueueParticipants.TopicOf(new(topic.Topic, 0)))))
                return;
            var fence = new InitProducerIdRequest
            {
                TransactionalId = one.TransactionalId,
                TransactionTimeoutMs = one.TransactionTimeoutMs,
            };
            if ((await transactions.InitProducerAsync(fence)).ErrorCode is not ErrorCode.None and var error)
                throw new RetryLaterException($"the transaction of {Excerpt.Of(one.TransactionalId)} cannot be aborted ({error})");
        });
    }

    private static int FindReservedSchemaId(PartitionLog log)
    {
        var schemas = new SavedSchemas(_ => false);
        using var cursor = new LogCursor(log, log.LogStartOffset);
        while (cursor.MoveNext())
            schemas.Add(cursor.Batch.Span);
        Failures.Check(cursor.Error);
        return SchemaRestore.ReservedIdOf(schemas);
    }

    private static bool IsCommitMarker(LogCursor cursor)
    {
        if (cursor.Header is not { IsControl: true, IsTransactional: true })
            return false;
        using var records = new RecordReader(cursor.View);
        return records.MoveNext() && EndTransactionMarker.TryRead(records.Current, out var marker) && marker.IsCommit;
    }

    private CommitMarkerList.MarkerSearch Search(PartitionLog log, long offset, long endMs)
    {
        using var cursor = new LogCursor(log, Math.Clamp(offset, log.LocalStartOffset, log.LogEndOffset));
        while (cursor.MoveNext())
        {
            if (IsCommitMarker(cursor))
                return new() { Offset = cursor.Header.BaseOffset, IsComplete = true };
            if (node.MonotonicMs > endMs)
                return new() { Offset = cursor.NextOffset };
        }

        // A corrupt batch may be a commit marker.
        if (cursor.Error != ErrorCode.CorruptMessage)
            Failures.Check(cursor.Error);
        return new() { Offset = cursor.NextOffset, IsComplete = true };
    }

    private StandbyLog Describe(Partition partition, LogOffset asked, bool withEpochs)
    {
        var (log, described) = (partition.Log, new StandbyLog { TopicId = asked.TopicId, Partition = asked.Partition });
        // The progress comes first, so that the offsets below include everything that it reports.
        if (partition.Settings.Standby == StandbyMode.Copying)
            copier?.Describe(partition, described);
        (described.IsCommitted, described.IsReplicated) = (partition.Standby.IsCommitted, partition.Standby.IsReplicated);
        (described.StartOffset, described.LocalStartOffset, described.EndOffset) = (
            log.LogStartOffset,
            log.LocalStartOffset,
            log.LogEndOffset
        );
        (described.LastStableOffset, described.SizeBytes) = (partition.LastStableOffset, log.SizeBytes);
        described.LastEpoch = log.LeaderEpochs.EpochAt(asked.Offset - 1).Value;
        described.SealedOffset = new[]
        {
            log.LocalStartOffset,
            log.Tier.CopiedEndOffset,
            log.CompactedOffset ?? 0,
            log.Marks.Current.EndOffset,
        }.Max();
        if (withEpochs)
            described.Epochs =
            [
                .. log.LeaderEpochs.Entries.Select(one => new LogEpoch { Epoch = one.Epoch.Value, StartOffset = one.StartOffset }),
            ];
        foreach (var epoch in described.Epochs.TakeLast(GapEpochsMax).Where(epoch => epoch.StartOffset >= log.LocalStartOffset))
            epoch.GapOffsets = MeasureGap(log, epoch);
        (described.IsWritable, described.AwaitsEpoch) = (partition.Producing.HasEnoughInSync, partition.Standby.AwaitsEpoch);
        if (!described.IsWritable && !described.IsBlocked)
            described.Problem = $"partition {asked.Partition} has fewer in-sync replicas than min.insync.replicas";
        return described;
    }

    /// <summary>Returns the offsets of the empty batch that begins an epoch, after any abort markers; 0 without such a batch.</summary>
    private static long MeasureGap(PartitionLog log, LogEpoch epoch)
    {
        using var cursor = new LogCursor(log, epoch.StartOffset, bytesMax: GapSearchBytes);
        while (cursor.MoveNext() && cursor.Header.LeaderEpoch.Value == epoch.Epoch)
        {
            if (!cursor.Header.IsControl)
                return cursor.Header.RecordCount == 0 ? cursor.NextOffset - Math.Max(cursor.Header.BaseOffset, epoch.StartOffset) : 0;
        }

        return 0;
    }

    private Partition RequireStopped(StandbyLogsRequest request, LogOffset log)
    {
        node.RequireEpoch(request.Epoch);
        return node.Partitions.Find(log.TopicId, log.Partition) is { IsLeader: true, Settings.Standby: StandbyMode.Stopped } partition
            ? partition
            : throw new RetryLaterException($"broker {node.Self} no longer leads a partition");
    }
}
