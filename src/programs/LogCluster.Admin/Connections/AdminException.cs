namespace LogCluster.Admin.Connections;

/// <summary>Thrown when an admin operation fails. The message describes the failure, and the caller adds advice for its user.</summary>
public class AdminException(string message, AdminFault fault = AdminFault.Other) : Exception(message)
{
    public AdminFault Fault => fault;

    /// <summary>The error code of the broker that rejected a request; none for other failures.</summary>
    public ErrorCode Error { get; init; }

    /// <summary>After damaged records, the next offset that can be read; null if it is unknown.</summary>
    public (TopicPartition Partition, long Offset)? NextReadable { get; init; }
}

/// <summary>Classifies admin failures so that the CLI and the console can suggest a specific remedy.</summary>
public enum AdminFault
{
    Other,
    CredentialsMissing,
    NoController,
    NoTransactionCoordinator,
    NoProducerId,
    NoRegistry,
    InSyncReplicaLost,
    DamagedRecords,
    MovesUnfinished,
    MoveTargetLost,

    /// <summary>The group has active members, but the cluster supports pausing it.</summary>
    GroupNotHeld,

    /// <summary>The group cannot be paused, because it reads a nonempty partition without a committed offset.</summary>
    PositionUnknown,

    /// <summary>A fan-out cannot be completed.</summary>
    FanOutBroken,

    /// <summary>Some dead letters do not name their origin, so a redrive needs a target.</summary>
    OriginUnknown,
    OriginUnconfirmed,

    /// <summary>Some messages in a queue do not name their origin, so they can be moved but not redriven.</summary>
    LettersUnnamed,

    /// <summary>A record for a compacted topic requires an explicit partition, because its key's partition cannot be determined.</summary>
    KeyPartitionUnknown,
    UserExists,
    UserUnknown,

    /// <summary>A check has failed that an operator with more knowledge may override.</summary>
    ForceRequired,
    AclUnknown,
    QueueUnknown,
    QueuesUnavailable,

    /// <summary>The name matches queues in several virtual hosts, or both a queue and a share group.</summary>
    QueueAmbiguous,

    /// <summary>The input is invalid regardless of the cluster state.</summary>
    InvalidInput,
    FeatureUnknown,
    AccessKeyUnknown,

    /// <summary>Topics, subjects or ACLs already use the prefix of a new tenant.</summary>
    PrefixInUse,
}
