using LogCluster.Standby.Following;
using LogCluster.Standby.Runtime;

namespace LogCluster.Standby.Promoting;

/// <summary>Reports whether a failover would succeed now, by assessing and planning as the promotion does. It changes nothing.</summary>
internal sealed class ReadinessCheck(StandbyContext node, StandbyState state, PointStore store)
{
    /// <summary>
    /// Describes the standby. Throws <see cref="RetryLaterException"/> if the sync point or the AMQP topology cannot be read.
    /// </summary>
    /// <param name="latest">The newest point from the source, which may not be stored yet.</param>
    public async Task<(StandbyReport Report, Assessment Assessment)> CheckAsync(IndexedPoint? latest = null)
    {
        var (assessment, report) = (await Assessment.TakeAsync(node, state, store), new StandbyReport { State = state });
        report.Topics = assessment.Topics.ConvertAll(topic => Describe(topic, latest?.Find(topic.Name) ?? topic.Entry, assessment));
        report.Topics.AddRange(
            from one in assessment.Problems
            where assessment.Image.FindTopic(one.Topic) is null
            select new StandbyReport.StandbyTopic
            {
                Name = one.Topic,
                Status = CopyStatus.Failing,
                Problem = one.Problem,
            }
        );
        if (assessment.Stored is { } stored)
            await AddPointAsync(report, assessment, stored);
        else
            report.Problems.Add("The standby has no sync point yet.");
        report.Problems.AddRange(
            from topic in SystemTopic
                .All.Where(kind => kind.IsInternal)
                .Select(kind => node.Image.FindTopic(kind.Name))
                .OfType<TopicImage>()
            where topic.Partitions.Values.Any(partition => !IsWritable(topic, partition))
            select $"{topic.Name} has a partition without a leader, or with too few in-sync replicas."
        );
        report.IsReady = report.Problems is [] && !assessment.Problems.Any();
        return (report, assessment);
    }

    /// <summary>Estimates the size of some offsets of a partition from its average record size.</summary>
    public static long SizeOf(long offsetCount, SavedPartition saved) =>
        (long)((double)saved.SizeBytes * Math.Max(0, offsetCount) / Math.Max(1, saved.EndOffset - saved.StartOffset));

    private bool IsWritable(TopicImage topic, PartitionImage partition) =>
        node.Image.LeaderForClients(partition) != NodeId.None
        && partition.InSyncReplicas.Length >= new MinInSync(node.Image, node.Config, topic.Name).RequiredOf(partition);

    private async Task AddPointAsync(StandbyReport report, Assessment assessment, IndexedPoint stored)
    {
        report.PointTimeMs = stored.TimeMs;
        (report.PointAgeMs, report.IsAgeExact) = store.AgeOf(stored.TimeMs);
        if (report.PointAgeMs > state.LagMs)
            report.Problems.Add("The sync point is older than the lag limit.");
        if ((state.WithUsers && !stored.Sync.HasUsers) || !HasSamePatterns(stored.Sync))
            report.Problems.Add("The sync point is older than the current options.");
        var checks = new SetupChecks(node, state, stored);
        report.Problems.AddRange(checks.FindProblems());
        report.Notes.AddRange(checks.FindNotes());
        if (stored.Sync.Point.Definitions is [])
            return;
        var topology = await Definitions.FindTopologyAsync(node);
        var definitions = new StaleTopology(node, state, PromotionPlanner.Plan(node, assessment), topology);
        report.Problems.AddRange(definitions.FindConflicts());
        if (!definitions.HasRoom())
            report.Problems.Add("The source's queues, exchanges and bindings require more memory than the nodes of this cluster have.");
    }

    private bool HasSamePatterns(SyncPoint point) =>
        point.Include.SequenceEqual(state.Include, StringComparer.Ordinal)
        && point.Exclude.SequenceEqual(state.Exclude, StringComparer.Ordinal);

    private StandbyReport.StandbyTopic Describe(AssessedTopic topic, SavedTopic? latest, Assessment assessment)
    {
        var described = new StandbyReport.StandbyTopic
        {
            Name = topic.Name,
            IsOfQueue = node.IsOfQueue(topic.Name),
            Status = topic.Status,
            Problem = topic.Problem,
        };
        foreach (var log in assessment.Logs.Of(topic.Image) ?? [])
        {
            var saved = latest?.Partitions.ElementAtOrDefault(log.Partition) ?? new();
            var copiedOffset = Math.Max(Math.Max(log.EndOffset, log.CopiedOffset), saved.StartOffset);
            var lag = Math.Max(0, Math.Max(log.SourceEndOffset, saved.EndOffset) - copiedOffset);
            // Kafka reports no sizes, so the copied part provides the estimate.
            var sample =
                saved.SizeBytes > 0
                    ? saved
                    : new()
                    {
                        SizeBytes = log.SizeBytes,
                        StartOffset = log.LocalStartOffset,
                        EndOffset = log.EndOffset,
                    };
            described.LagOffsets += lag;
            described.RemainingBytes += SizeOf(lag, sample);
            described.SizeBytes += log.SizeBytes;
        }

        return described;
    }
}
