namespace LogCluster.Admin.Connections;

/// <summary>A call failed. The message says what happened; the caller adds what its user can do about it.</summary>
public class AdminException(string message, AdminFault fault = AdminFault.Other) : Exception(message)
{
    public AdminFault Fault => fault;

    /// <summary>The error code of the broker that rejected a request; none for other failures.</summary>
    public ErrorCode Error { get; init; }

    /// <summary>After damaged records, the next offset that can be read; null if it is unknown.</summary>
    public (TopicPartition Partition, long Offset)? NextReadable { get; init; }
}

/// <summary>The failures that have a remedy of their own.</summary>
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

    /// <summary>A group that is to be paused reads a partition that has records and no commit.</summary>
    PositionUnknown,

    /// <summary>A fan-out cannot be completed.</summary>
    FanOutBroken,

    /// <summary>Some dead letters do not name their origin, so a redrive needs a target.</summary>
    OriginUnknown,
    OriginUnconfirmed,

    /// <summary>Some messages of a queue name no origin, so only a move can send them on.</summary>
    LettersUnnamed,

    /// <summary>A record for a compacted topic needs a partition, because that of its key is not known.</summary>
    KeyPartitionUnknown,
    UserExists,
    UserUnknown,
    AclUnknown,
    QueueUnknown,
    QueuesUnavailable,

    /// <summary>The name matches queues in several virtual hosts, or both a queue and a share group.</summary>
    QueueAmbiguous,

    /// <summary>The input is wrong in any state of the cluster.</summary>
    InvalidInput,
}
