using LogCluster.Protocol.MetadataRecords;
using static LogCluster.Protocol.BackupPoint;

namespace LogCluster.Backup.Restoring;

/// <summary>All that a restore will do. Its report is the preview, and later shows the progress.</summary>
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

    /// <summary>Null if the registry needs nothing.</summary>
    public SchemaRestore? Schemas { get; set; }

    public BackupPoint Point => Selection.Point;
}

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
    /// <summary>Zero until it is created.</summary>
    public Uuid Id { get; set; }

    public List<SavedPosition> Positions { get; } = [];

    public List<SavedShare> Shares { get; } = [];

    public bool IsPending => Item.State == RestoreState.Pending;
}

/// <param name="Target">The queue with its new id and names.</param>
/// <param name="Topic">Null if the queue reads a topic that the cluster still has.</param>
internal sealed record PlannedQueue(QueueRecord Saved, QueueRecord Target, PlannedTopic? Topic, BackupResponse.RestoreItem Item);
