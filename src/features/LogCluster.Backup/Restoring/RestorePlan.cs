using LogCluster.Protocol.MetadataRecords;
using static LogCluster.Protocol.RestorePoint;

namespace LogCluster.Backup.Restoring;

/// <summary>The plan of one restore. Its report is first the preview, and then shows the progress.</summary>
internal sealed record RestorePlan(
    BackupRequest Request,
    string Address,
    BackupArchive Archive,
    Selection Selection,
    BackupResponse.RestoreReport Report
)
{
    /// <summary>The topics that are missing or incomplete.</summary>
    public List<PlannedTopic> Topics { get; } = [];

    public List<PlannedQueue> Queues { get; } = [];

    /// <summary>Users, ACLs and quotas.</summary>
    public List<IMetadataRecord> Access { get; } = [];

    /// <summary>The settings for all brokers.</summary>
    public List<(string Key, string? Value)> BrokerSettings { get; } = [];

    /// <summary>The schemas to restore; null if the registry lacks none.</summary>
    public SchemaRestore? Schemas { get; set; }

    public RestorePoint Point => Selection.Point;
}

/// <summary>A topic that a restore creates and fills.</summary>
/// <param name="Source">The value of its <c>restore.source</c>.</param>
/// <param name="Item">Its line in the report.</param>
internal sealed record PlannedTopic(
    SavedTopic Saved,
    string Name,
    string Source,
    List<ConfigRecord> Settings,
    BackupResponse.RestoreItem Item
)
{
    /// <summary>The new topic id; zero until the topic is created.</summary>
    public Uuid Id { get; set; }

    /// <summary>The number of partitions whose records are completely restored.</summary>
    public int FinishedCount { get; set; }

    public List<SavedPosition> Positions { get; } = [];

    public List<SavedShare> Shares { get; } = [];

    public bool IsPending => Item.State == RestoreState.Pending;
}

/// <summary>A queue that a restore declares.</summary>
/// <param name="Target">The queue with its new id and names.</param>
/// <param name="Topic">Null if the queue reads a topic that the cluster still has.</param>
internal sealed record PlannedQueue(QueueRecord Saved, QueueRecord Target, PlannedTopic? Topic, BackupResponse.RestoreItem Item);
