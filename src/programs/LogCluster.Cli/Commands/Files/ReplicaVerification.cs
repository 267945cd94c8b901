using LogCluster.Admin.Health;
using LogCluster.Admin.Topics;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Files;

/// <summary>
/// <c>logctl log verify --cluster</c>: compares each partition's replicas, and shows the compared range and first difference. Exits with
/// code 1 if any replicas differ.
/// </summary>
internal static class ReplicaVerification
{
    private const string PolicyKey = "cleanup.policy";

    public static async Task<int> RunAsync(CommandContext context, string[] topics)
    {
        var selected = topics.Length == 0 ? null : await TopicSelection.ResolveAsync(context.Admin, TopicSelection.Parse(topics));
        var metadata = await context.Cluster.DescribeAsync(null);
        var places = metadata.Topics.Values.SelectMany(topic => topic.Places).Where(place => selected?.Contains(place.Id) ?? true).ToList();
        var names = places.Select(place => place.Id.Topic).Distinct(StringComparer.Ordinal).ToList();
        var settings = (await context.Admin.Configs.ReadTopicsAsync(names, PolicyKey)).ToDictionary(
            entry => (entry.Topic, entry.Key),
            entry => entry.Value
        );
        var classified = await context.Admin.Configs.ClassifyAsync(names);
        var ofQueues = classified.Where(topic => topic.Kind.IsOfQueue()).Select(topic => topic.Name).ToHashSet(StringComparer.Ordinal);
        var ids = places.Where(place => place.Info.Leader != NodeId.None).Select(place => place.Id).ToList();
        var starts = await context.Admin.Offsets.FindAsync(ids, OffsetClient.Earliest);
        var ends = await context.Admin.Offsets.FindAsync(ids, OffsetClient.Latest);
        var different = 0;
        using (var rows = context.List("No partitions.", "partition", "replicas", "from", "to", "compared", "result"))
        {
            foreach (var place in places)
            {
                // Each replica of a queue removes acknowledged messages at its own time, as in compaction.
                var isOfQueue = ofQueues.Contains(place.Id.Topic);
                var isCompacted =
                    isOfQueue || settings.GetValueOrDefault((place.Id.Topic, PolicyKey), "").Contains("compact", StringComparison.Ordinal);
                var (start, end) = (starts.GetValueOrDefault(place.Id).Offset, ends.GetValueOrDefault(place.Id).Offset);
                var comparison = new ReplicaComparison(context.Cluster, place, isCompacted) { IsOfQueue = isOfQueue };
                var fault =
                    place.Info.Leader == NodeId.None ? "has no leader" : await comparison.RunAsync(start, end, context.Cancellation);
                different += fault is null ? 0 : 1;
                rows.Write(
                    place.Id.ToString(),
                    place.Info.Replicas.ToList(),
                    start,
                    end,
                    Plural.Of(comparison.ComparedCount, isCompacted ? "record" : "batch"),
                    fault is null ? comparison.Range!.Identical : new Shown(fault, Tone: Tone.Bad)
                );
            }
        }

        if (different == 0)
            return ExitCode.Done;
        CommandContext.Errors.WriteLine($"The replicas of {different} of {Plural.Of(places.Count, "partition")} are not identical.");
        return ExitCode.Failed;
    }
}
