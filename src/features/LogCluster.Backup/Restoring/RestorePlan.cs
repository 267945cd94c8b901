using LogCluster.Protocol.MetadataRecords;
using static LogCluster.Protocol.RestorePoint;

namespace LogCluster.Backup.Restoring;

/// <summary>The plan of one restore. Its report serves as the preview before execution, and tracks progress during execution.</summary>
/// <param name="Backup">The source of the records; null for a standby's promotion, whose records are already present.</param>
internal sealed record RestorePlan(
    RestoreRequest Request,
    string Address,
    BackupArchive? Backup,
    Selection Selection,
    BackupResponse.RestoreReport Report
)
{
    /// <summary>The topics that are missing or incomplete.</summary>
    public List<PlannedTopic> Topics { get; } = [];

    public List<PlannedQueue> Queues { get; } = [];

    public RestoreContents Contents { get; } = new(Request, Selection);

    /// <summary>The line in the report for each saved topic id and queue id, except for copies of delay queues.</summary>
    public Dictionary<Uuid, BackupResponse.RestoreItem> Items { get; } = [];

    /// <summary>The key that authenticates the restore point and decrypts its credentials; empty without one.</summary>
    public string Key { get; set; } = "";

    /// <summary>The schema id to reserve at the end of a restored registry topic; 0 for none.</summary>
    public int ReservedSchemaId { get; set; }

    /// <summary>The users, ACLs and quotas to restore.</summary>
    public List<IMetadataRecord> Access { get; } = [];

    /// <summary>The cluster-wide broker settings to restore.</summary>
    public List<(string Key, string? Value)> BrokerSettings { get; } = [];

    /// <summary>The schemas to restore; null if the registry already contains them all.</summary>
    public SchemaRestore? Schemas { get; set; }

    public BackupArchive Archive => Backup ?? throw new InvalidOperationException("A promotion has no backup.");

    public RestorePoint Point => Selection.Point;

    /// <summary>Returns whether the report already shows a failure or a name conflict for a saved topic or queue.</summary>
    public bool HasFailed(Uuid savedId) => Items.GetValueOrDefault(savedId) is { Problem.Length: > 0 };

    /// <summary>
    /// Adds differences between the cluster and the restore point to the report. The list is copied, because responses read it
    /// concurrently.
    /// </summary>
    public void AddDifferences(params IEnumerable<string> sentences)
    {
        lock (Report.Items)
            Report.Differences = [.. Report.Differences.Union(sentences, StringComparer.Ordinal)];
    }

    /// <summary>Adds operator notes to the report of a running restore.</summary>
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

    /// <summary>The lowest offset for new records in each partition; see <see cref="LogContinuity"/>.</summary>
    public Dictionary<int, long> NextOffsets { get; } = [];

    public bool IsPending => Item.State == RestoreState.Pending;
}

/// <summary>A queue that a restore declares.</summary>
/// <param name="Target">The queue with its new id and names.</param>
/// <param name="Topic">The topic to restore for the queue; null if its topic still exists in the cluster.</param>
internal sealed record PlannedQueue(QueueRecord Saved, QueueRecord Target, PlannedTopic? Topic, BackupResponse.RestoreItem Item)
{
    /// <summary>The hidden delay queue copies that deliver this queue's delayed messages.</summary>
    public List<PlannedQueue> Copies { get; } = [];

    /// <summary>Whether delayed messages may be missing, because a delay queue that feeds this queue cannot be copied.</summary>
    public bool HasDelayGaps { get; set; }
}
