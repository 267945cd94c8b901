namespace LogCluster.Coordinators.Groups.Streams;

/// <summary>One partition of a subtopology, in one role (KIP-1071).</summary>
internal readonly record struct StreamsTask(string Subtopology, int Partition, TaskRole Role = TaskRole.Active) : IComparable<StreamsTask>
{
    public StreamsTask Active => this with { Role = TaskRole.Active };

    /// <summary>Orders tasks by role, partition and subtopology, so that adjacent tasks belong to different subtopologies.</summary>
    public int CompareTo(StreamsTask other) =>
        (Role, Partition).CompareTo((other.Role, other.Partition)) is var order and not 0
            ? order
            : string.CompareOrdinal(Subtopology, other.Subtopology);
}

internal enum TaskRole
{
    Active,

    /// <summary>Keeps a copy of the state, to take over quickly.</summary>
    Standby,

    /// <summary>Part of the protocol; the sticky assignor does not use it.</summary>
    Warmup,
}

/// <summary>Converts between tasks and the per-role task lists in messages and records.</summary>
internal static class TaskLists
{
    public static IEnumerable<StreamsTask> Of(string subtopology, List<int> partitions, TaskRole role) =>
        partitions.Select(partition => new StreamsTask(subtopology, partition, role));

    /// <summary>Flattens the per-role task lists of a message or record.</summary>
    /// <param name="byRole">The active, the standby and the warm-up list.</param>
    public static IEnumerable<TResult> Read<T, TResult>(List<T>[] byRole, Func<T, TaskRole, IEnumerable<TResult>> read) =>
        byRole.SelectMany((list, role) => list.SelectMany(ids => read(ids, (TaskRole)role)));

    public static (List<T> Active, List<T> Standby, List<T> Warmup) ByRole<T>(
        this IEnumerable<StreamsTask> tasks,
        Func<string, List<int>, T> create
    )
    {
        return (ListOf(TaskRole.Active), ListOf(TaskRole.Standby), ListOf(TaskRole.Warmup));

        List<T> ListOf(TaskRole role) =>
            [
                .. tasks
                    .Where(task => task.Role == role)
                    .GroupBy(task => task.Subtopology, task => task.Partition, StringComparer.Ordinal)
                    .Select(partitions => create(partitions.Key, [.. partitions])),
            ];
    }
}
