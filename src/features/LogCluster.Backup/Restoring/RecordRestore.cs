using LogCluster.Backup.Runtime;
using LogCluster.Backup.Steps;
using static LogCluster.Protocol.RestorePoint;

namespace LogCluster.Backup.Restoring;

/// <summary>Restores the records of partitions through their leaders, within the throughput limit of the restore. Thread-safe.</summary>
internal sealed class RecordRestore(BackupContext node, StepSender steps, RestorePlan plan, Retries retries)
{
    private readonly Pacer _pacer = new(() => RateOf(node, plan), node.Time);

    private static int StepBytes => Knob.Of(64 << 20);

    private static int ExtentsPerStep => Knob.Of(64);

    /// <summary>Fills and completes one partition. Each step resumes at the reported log end offset, which a failover may lower.</summary>
    public async Task FillAsync(PlannedTopic topic, SavedPartition saved, List<Extent> extents)
    {
        Invariant.Check(!topic.Id.IsZero);
        var (reached, isFinished) = (saved.StartOffset, false);
        while (!isFinished)
        {
            await retries.RunAsync(async () =>
            {
                var next = NextOf(extents, reached);
                var endOffset = Math.Clamp(
                    (await SendAsync(topic, saved, RpcCalls.AppendRestoredBatches, next)).LogEndOffset,
                    saved.StartOffset,
                    saved.EndOffset
                );
                lock (plan.Report.Items)
                    topic.Item.RestoredOffsets += endOffset - reached;
                reached = endOffset;
                await _pacer.PayAsync(next.Sum(extent => (long)extent.LengthBytes), retries.Stop);
                if (reached < saved.EndOffset)
                    return;
                await SendAsync(topic, saved, RpcCalls.FinishLog, []);
                isFinished = true;
            });
        }

        lock (plan.Report.Items)
            topic.FinishedCount++;
    }

    private static long RateOf(BackupContext node, RestorePlan plan) =>
        plan.Request.BytesPerSecond > 0 ? plan.Request.BytesPerSecond : node.Config.BackupMaxBytesPerSecond;

    private List<Extent> NextOf(List<Extent> extents, long offset)
    {
        var (next, roomBytes) = (new List<Extent>(), Math.Min(StepBytes, RateOf(node, plan)));
        foreach (var extent in extents.SkipWhile(extent => extent.EndOffset <= offset).Take(ExtentsPerStep).TakeWhile(_ => roomBytes > 0))
        {
            next.Add(extent);
            roomBytes -= extent.LengthBytes;
        }

        return next;
    }

    private Task<RestoreLogResponse> SendAsync(
        PlannedTopic topic,
        SavedPartition saved,
        RpcCall<RestoreLogRequest, RestoreLogResponse> call,
        List<Extent> extents
    )
    {
        var target = node.Image.FindTopic(topic.Id) ?? throw new InvalidDataException("it was deleted during its restore");
        var request = new RestoreLogRequest
        {
            Address = plan.Address,
            BackupId = plan.Archive.Id,
            SourceId = topic.Saved.Id,
            TargetId = topic.Id,
            Partition = saved,
            Extents = extents,
        };
        return steps.SendAsync(StepSender.LeaderOf(target, saved.Index), call, request);
    }
}
