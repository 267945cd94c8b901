namespace LogCluster.Metadata.Controllers;

/// <summary>Switches that inject bugs into the controller. Only tests change them, to prove that their checks detect each bug.</summary>
public sealed record ControllerFailpoints
{
    public static readonly ControllerFailpoints None = new();

    /// <summary>Adds replicas when brokers join. Otherwise a topic that was created on one broker keeps a single copy.</summary>
    public bool GrowsReplicas { get; init; } = true;

    /// <summary>Updates the stored <c>min.insync.replicas</c>. Otherwise a raised value in the configuration files is ignored.</summary>
    public bool FollowsFile { get; init; } = true;

    /// <summary>Defers that update while a partition has no leader. Otherwise the partition loses its eligible leader replicas.</summary>
    public bool WaitsForLeaders { get; init; } = true;
}
