namespace LogCluster.Core;

/// <summary>The record headers that nodes and tools agree on. Their values are UTF-8 text.</summary>
public static class QueueHeaders
{
    /// <summary>Names the dead letter of a record that was sent back, as TOPIC:PARTITION:OFFSET.</summary>
    public const string RedriveOf = "x-redrive-of";
}
