namespace LogCluster.Broker;

/// <summary>Explains why a node is not ready to serve, for its readiness probes. Thread-safe.</summary>
internal static class NodeReadiness
{
    /// <summary>Returns one sentence for each reason; none if the node is ready.</summary>
    /// <param name="stages">Null until startup begins.</param>
    public static IReadOnlyList<string> FindReasons(NodeLifecycle lifecycle, NodeStages? stages)
    {
        if (lifecycle.Failure is { } failure)
            return [$"The node cannot continue: {failure.Message}"];
        if (lifecycle.IsStopping)
            return ["The node is stopping."];
        if (!lifecycle.IsStarted || stages is not { Storage: { } storage, Replicas: { } replicas })
            return [$"The node is starting: {DescribeStartup(stages)}."];
        return
        [
            .. stages.Broker?.ReasonOutOfService is { } reason ? [reason] : Array.Empty<string>(),
            .. stages.Stalls?.Reasons ?? [],
            // The broker has resigned its leaderships. Continuing a rolling upgrade now could leave too few in-sync replicas.
            .. storage.Full.Select(directory => $"The disk of {directory} is full: its partitions reject writes."),
            // Other brokers lead the partitions of a directory that failed, and this node serves the rest.
            .. replicas
                .Partitions.All.Where(partition => partition.Log.IsFailed && !partition.IsOffline)
                .Select(partition => $"The log of {partition.TopicPartition} rejects writes."),
        ];
    }

    private static string DescribeStartup(NodeStages? stages) =>
        stages switch
        {
            { Discovery.WaitReason: { } reason } => reason.TrimEnd('.'),
            { Broker: { } broker } => broker.MissingForStart,
            { Discovery: not null, Quorum: not null } => "it is waiting for the new controllers to become voters",
            { Recovery: { } recovery } => $"it has recovered {recovery.OpenCount} of {recovery.Count} logs in {recovery.Directory}",
            _ => "it is opening its log directories",
        };
}
