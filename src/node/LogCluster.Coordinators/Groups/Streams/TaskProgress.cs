using LogCluster.Protocol;
using TaskOffsets = System.Collections.Immutable.ImmutableSortedDictionary<LogCluster.Coordinators.Groups.Streams.StreamsTask, long>;

namespace LogCluster.Coordinators.Groups.Streams;

/// <summary>
/// The progress of a member's local state stores, including those of tasks that it does not own. Keys use the active role. Immutable.
/// </summary>
/// <param name="Offsets">For each task, the sum of the changelog offsets that its stores have reached.</param>
/// <param name="EndOffsets">The sum of the end offsets of those changelogs.</param>
internal sealed record TaskProgress(TaskOffsets Offsets, TaskOffsets EndOffsets)
{
    public static readonly TaskProgress None = new(TaskOffsets.Empty, TaskOffsets.Empty);

    /// <summary>Returns the progress updated from a heartbeat. An omitted list is unchanged.</summary>
    public TaskProgress After(StreamsGroupHeartbeatRequest request) =>
        new(Read(request.TaskOffsets) ?? Offsets, Read(request.TaskEndOffsets) ?? EndOffsets);

    private static TaskOffsets? Read(List<StreamsGroupHeartbeatRequest.TaskOffset>? tasks) =>
        tasks is null
            ? null
            : TaskOffsets.Empty.SetItems(
                tasks.Select(task => KeyValuePair.Create(new StreamsTask(task.SubtopologyId, task.Partition), task.Offset))
            );
}
