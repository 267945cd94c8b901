using LogCluster.Backup.Runtime;
using LogCluster.Backup.Steps;
using LogCluster.Metadata.Controllers;
using static LogCluster.Protocol.RestorePoint;

namespace LogCluster.Backup.Restoring;

/// <summary>
/// Restores the records of one topic through its leaders. It streams the extents in the order of their packs, so each leader reads a pack
/// once for all of its partitions. If a failover lowers a log end offset, it streams them again from there. An instance serves one topic.
/// </summary>
internal sealed class RecordRestore(
    BackupContext node,
    StepSender steps,
    RestorePlan plan,
    PlannedTopic topic,
    Retries retries,
    Pacer pacer
)
{
    private const int ListedGapsMax = 1_000;

    private readonly long[] _reached = [.. topic.Saved.Partitions.Select(saved => saved.StartOffset)];
    private int _gapCount;

    private static int StepBytes => Knob.Of(512 << 20);

    private TopicImage Target => node.Image.FindTopic(topic.Id) ?? throw new PermanentFailureException("it was deleted during its restore");

    public static long RateOf(BackupContext node, RestorePlan plan) =>
        plan.Request.BytesPerSecond > 0 ? plan.Request.BytesPerSecond : node.Config.BackupMaxBytesPerSecond;

    public async Task RunAsync()
    {
        Invariant.Check(!topic.Id.IsZero);
        if (topic.Saved.Partitions.Exists(saved => saved.CopiedOffset < saved.EndOffset))
            throw new PermanentFailureException("its copy is incomplete in this restore point");
        var unfinished = topic.Saved.Partitions.ToList();
        while (unfinished.Count > 0)
        {
            // An interrupted restore resumes at the log end offsets.
            await retries.ForEachAsync(unfinished, saved => SendAsync([saved], []));
            await retries.RunAsync(FillAsync);
            await retries.ForEachAsync(unfinished, async saved =>
            {
                await SendAsync([saved], []);
                if (_reached[saved.Index] < saved.EndOffset)
                    return;
                await steps.SendAsync(steps.LeaderOf(Target, saved.Index), RpcCalls.FinishLog, RequestOf(saved));
                lock (unfinished)
                    unfinished.Remove(saved);
            });
        }

        topic.FinishedCount = topic.Saved.Partitions.Count;
    }

    /// <summary>
    /// Makes one pass over the missing extents and restores them. Returns early if a log was truncated, or if a failure follows some
    /// progress.
    /// </summary>
    private async Task FillAsync()
    {
        var before = topic.Item.RestoredOffsets;
        try
        {
            await foreach (var page in new ExtentIndex(plan.Archive, topic.Saved).ReadWholeAsync(OnDamage))
            {
                var target = Target;
                await page.GroupBy(extent => steps.LeaderOf(target, extent.Partition))
                    .ForEachAsync(int.MaxValue, led => FillAsync([.. led]));
                if (page.Exists(IsMissing))
                    return;
            }
        }
        catch (Exception e) when (e.IsTransient() && topic.Item.RestoredOffsets > before)
        {
            // The next pass gets a new retry timeout.
        }
    }

    /// <summary>Sends extents to the broker that leads all of their partitions.</summary>
    private async Task FillAsync(List<Extent> extents)
    {
        while ((extents = extents.FindAll(IsMissing)) is [var first, ..] && first.FromOffset <= _reached[first.Partition])
        {
            retries.Stop.ThrowIfCancellationRequested();
            var roomBytes = Math.Min(StepBytes, RateOf(node, plan));
            var next = extents.TakeWhile(extent => (roomBytes -= extent.LengthBytes) + extent.LengthBytes > 0).ToList();
            // The topic is flagged before it gets a gap, so that a resumed or repeated restore cannot report success.
            if (next.Exists(extent => extent.Pack.Length == 0) && RestoreOrigin.Of(topic.Name, node.Image) is { HasGaps: false } origin)
                await node.ConfigureAsync([ConfigResource.Topic(topic.Name)], (BackupKeys.OriginKey, $"{origin with { HasGaps = true }}"));
            foreach (
                var damaged in await SendAsync(
                    [.. next.Select(one => one.Partition).Distinct().Select(index => topic.Saved.Partitions[index])],
                    next
                )
            )
            {
                var extent = next.First(one => (one.Partition, one.FromOffset) == (damaged.Partition, damaged.FromOffset));
                OnDamage(extent, damaged.Problem);
                (extent.Pack, extent.Position, extent.LengthBytes) = ("", 0, 0);
            }

            await pacer.PayAsync(next.Where(extent => !IsMissing(extent)).Sum(extent => (long)extent.LengthBytes), retries.Stop);
        }
    }

    private bool IsMissing(Extent extent) =>
        Math.Min(extent.EndOffset, topic.Saved.Partitions[extent.Partition].EndOffset) > _reached[extent.Partition];

    private void OnDamage(Extent extent, string cause)
    {
        if (!plan.Request.SkipsDamage)
            throw new PermanentFailureException($"{cause}; to restore the other records, add --skip-damaged");
        var fromOffset = Math.Max(extent.FromOffset, topic.Saved.Partitions[extent.Partition].StartOffset);
        plan.AddDifferences(
            Interlocked.Increment(ref _gapCount) <= ListedGapsMax
                ? $"{topic.Name}-{extent.Partition} lacks offsets {fromOffset} to {extent.EndOffset - 1}, because {cause}."
                : $"{topic.Name} has more gaps. To list all damaged objects, run: logctl backup verify"
        );
    }

    /// <summary>Sends one restore request to a leader, records the new log end offsets, and returns the corrupt extents.</summary>
    private async Task<List<RestoreExtentsResponse.DamagedExtent>> SendAsync(List<SavedPartition> partitions, List<Extent> extents)
    {
        var leader = steps.LeaderOf(Target, partitions[0].Index);
        var request = new RestoreExtentsRequest
        {
            Address = plan.Address,
            BackupId = plan.Archive.Id,
            SourceId = topic.Saved.Id,
            TargetId = topic.Id,
            Partitions = partitions,
            Extents = extents,
        };
        var response = await steps.SendAsync(leader, RpcCalls.RestoreExtents, request);
        lock (plan.Report.Items)
        {
            foreach (var (saved, logEndOffset) in partitions.Zip(response.LogEndOffsets))
            {
                var offset = Math.Clamp(logEndOffset, saved.StartOffset, saved.EndOffset);
                topic.Item.RestoredOffsets += offset - _reached[saved.Index];
                _reached[saved.Index] = offset;
            }
        }

        return response.Damaged;
    }

    private RestoreLogRequest RequestOf(SavedPartition saved) =>
        new()
        {
            Address = plan.Address,
            BackupId = plan.Archive.Id,
            SourceId = topic.Saved.Id,
            TargetId = topic.Id,
            Partition = saved,
            NextOffsetMin = topic.NextOffsets.GetValueOrDefault(saved.Index),
            ReservedSchemaId = topic.Saved == plan.Selection.Schemas ? plan.ReservedSchemaId : 0,
        };
}
