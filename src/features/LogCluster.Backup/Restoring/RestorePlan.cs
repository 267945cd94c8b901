using LogCluster.Protocol.MetadataRecords;
using static LogCluster.Protocol.RestorePoint;

namespace LogCluster.Backup.Restoring;

/// <summary>The plan of one restore. Its report is first the preview, and then shows the progress.</summary>
internal sealed record RestorePlan(
    RestoreRequest Request,
    string Address,
    BackupArchive Archive,
    Selection Selection,
    BackupResponse.RestoreReport Report
)
{
    /// <summary>The topics that are missing or incomplete.</summary>
    public List<PlannedTopic> Topics { get; } = [];

    public List<PlannedQueue> Queues { get; } = [];

    /// <summary>The selected topics that the cluster already has, each with its name there.</summary>
    public List<(SavedTopic Saved, string Name)> PresentTopics { get; } = [];

    /// <summary>Maps the saved ids of the selected queues that the cluster already has to their current ids.</summary>
    public Dictionary<Uuid, Uuid> PresentQueues { get; } = [];

    /// <summary>The key that authenticates the restore point and decrypts its credentials; empty without one.</summary>
    public string Key { get; set; } = "";

    /// <summary>The schema id to reserve at the end of a restored registry topic; 0 for none.</summary>
    public int ReservedSchemaId { get; set; }

    /// <summary>Users, ACLs and quotas.</summary>
    public List<IMetadataRecord> Access { get; } = [];

    /// <summary>The settings for all brokers.</summary>
    public List<(string Key, string? Value)> BrokerSettings { get; } = [];

    /// <summary>The schemas to restore; null if the registry lacks none.</summary>
    public SchemaRestore? Schemas { get; set; }

    public RestorePoint Point => Selection.Point;

    /// <summary>Reports what the cluster lacks. It replaces the list, which responses read concurrently.</summary>
    public void AddDifferences(params IEnumerable<string> sentences)
    {
        lock (Report.Items)
            Report.Differences = [.. Report.Differences.Union(sentences, StringComparer.Ordinal)];
    }

    /// <summary>Adds sentences for the operator to a running restore.</summary>
    public void AddNotes(params IEnumerable<string> sentences)
    {
        lock (Report.Items)
            Report.Notes = [.. Report.Notes.Union(sentences, StringComparer.Ordinal)];
    }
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
