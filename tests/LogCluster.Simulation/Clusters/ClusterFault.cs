namespace LogCluster.Simulation.Clusters;

/// <summary>The faults that the nemesis injects into a cluster.</summary>
public enum ClusterFault
{
    KillOne,
    KillLeader,
    KillMinority,
    KillAll,
    PowerLossOfOne,

    /// <summary>The machine loses power without closing its connections. They hang until it is back.</summary>
    SilentPowerLoss,
    PowerLossOfMinority,
    PowerLossOfAll,

    /// <summary>The process dies, or power is lost, while the disk changes.</summary>
    CrashWhileWriting,
    CleanRestart,
    RollingRestart,

    /// <summary>Followers die one after the other, then the leader. They return in any order.</summary>
    DeathOfTheLastInSync,

    PauseLeader,
    PauseController,
    PauseOne,

    /// <summary>A node pauses several times for seconds. Its disk calls are synchronous, so a slow disk has the same effect.</summary>
    SlowDisk,

    LeaderToFollowersCut,

    /// <summary>Clients still reach the node.</summary>
    CutFromController,

    /// <summary>Clients still reach the node.</summary>
    CutFromNodes,
    OneDirectionCut,
    FlappingLink,
    BadNetwork,
    BrokenConnections,

    ClockJump,
    WriteError,
    FlushError,
    DiskFull,

    /// <summary>
    /// Partitions have no disk space for a while, but the metadata log does. The node keeps running, and must recover by itself.
    /// </summary>
    NoRoomForPartitions,

    /// <summary>In logs, indexes, checkpoints and the quorum state, while the node is down.</summary>
    BitFlips,
    TruncatedFiles,
    StaleDirectory,
    WipedDisk,

    /// <summary>All nodes die at once, and one of them returns with a new disk.</summary>
    NewDiskAfterDeathOfAll,

    /// <summary>The same with all replicas of a partition, while the controllers live. Needs brokers that are not controllers.</summary>
    NewDiskAfterDeathOfReplicas,

    /// <summary>The device of the second log directory fails. The node continues without it, and restarts later.</summary>
    BrokenDirectory,

    /// <summary>
    /// The follower of a partition dies, and later its leader. The follower returns first, and lacks what came meanwhile.
    /// </summary>
    UncleanElection,

    /// <summary>Many calls of the bucket, or all, fail, hang or take effect late. Often a leader dies or pauses meanwhile.</summary>
    BucketTrouble,
}
