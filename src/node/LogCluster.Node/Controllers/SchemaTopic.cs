using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Rules;

namespace LogCluster.Node.Controllers;

/// <summary>Guards <c>_schemas</c> while this node runs the registry. Pure.</summary>
public static class SchemaTopic
{
    /// <summary>The refusal of a deletion, of more partitions, or of another policy than compaction; null for any other topic.</summary>
    public static Fault? FaultOfChange(string? topic, NodeConfig config) =>
        topic == RegistryCall.Topic && config.SchemaRegistryListener is { Length: > 0 }
            ? new(
                ErrorCode.InvalidRequest,
                $"The registry needs {topic} with one partition and cleanup.policy=compact, or it would give its ids out again. "
                    + $"Remove {RegistryCall.ListenerKey} first."
            )
            : null;
}
