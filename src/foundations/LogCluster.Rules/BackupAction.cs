namespace LogCluster.Rules;

/// <summary>The calls of an operator about backups. The numbers travel. All but the first need ALTER on the cluster.</summary>
public enum BackupAction : sbyte
{
    Describe,

    /// <summary>Turns the backup on, or changes its settings.</summary>
    Start,
    Stop,

    /// <summary>Begins the next round at once.</summary>
    CopyNow,
    PreviewRestore,

    /// <summary>Begins a restore, or goes on with one that was interrupted.</summary>
    Restore,
    DescribeRestore,

    /// <summary>Stops the restore, and deletes the topics that are not complete.</summary>
    CancelRestore,

    /// <summary>Lets restored records expire.</summary>
    Release,
}

/// <summary>The part of a backup that a restore brings back. The numbers travel.</summary>
public enum RestoreScope : sbyte
{
    Topic,
    Queue,
    Tenant,
    All,
}

/// <summary>How far a restore has come with a topic or a queue. The numbers travel.</summary>
public enum RestoreState : sbyte
{
    Pending,
    Restored,

    /// <summary>The cluster has one of that name, which stays as it is.</summary>
    Exists,
    Failed,
}
