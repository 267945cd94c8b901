using System.IO.Enumeration;
using LogCluster.Storage.Disk;

namespace LogCluster.Broker.Tests.FileFaults;

/// <summary>A kind of file in a data directory, and which one of them is damaged.</summary>
/// <param name="Name">As in the table.</param>
/// <param name="Directory">Below the log directory.</param>
/// <param name="Pattern">The names of this kind, with a * for what differs.</param>
/// <param name="FromEnd">0 for the last one, 1 for the one before.</param>
internal sealed record FileKind(string Name, string Directory, string Pattern, int FromEnd = 0)
{
    private const string Metadata = "__cluster_metadata-0";
    private const string Partition = "t-0";

    public static readonly IReadOnlyList<FileKind> All =
    [
        new("segment", Partition, "*.log", 2),
        new("last segment", Partition, "*.log"),
        new("offset index", Partition, "*.index", 1),
        new("time index", Partition, "*.timeindex", 1),
        new("transaction index", Partition, "*.txnindex"),
        new("txnindex-checksums", Partition, "txnindex-checksums"),
        new("producer snapshot", Partition, "*.snapshot"),
        new("leader-epoch-checkpoint", Partition, "leader-epoch-checkpoint"),
        new("partition.metadata", Partition, "partition.metadata"),
        new("journal", "", "journal-*") { Topic = "u" },
        new("recovery-point-offset-checkpoint", "", "recovery-point-offset-checkpoint"),
        new("replication-offset-checkpoint", "", "replication-offset-checkpoint"),
        new("log-start-offset-checkpoint", "", "log-start-offset-checkpoint"),
        new("cleaner-offset-checkpoint", "", "cleaner-offset-checkpoint"),
        new(".kafka_cleanshutdown", "", ".kafka_cleanshutdown"),
        new("meta.properties", "", "meta.properties"),
        new("bootstrap.checkpoint", "", "bootstrap.checkpoint"),
        new("quorum-state", Metadata, "quorum-state"),
        new("log-end", Metadata, "log-end"),
        new("metadata log", Metadata, "*.log"),
        new("metadata snapshot", Metadata, "*.checkpoint"),
    ];

    /// <summary>The only topic that may suffer.</summary>
    public string Topic { get; private init; } = "t";

    /// <summary>One that is not empty. Null where there is none, as of a marker of a clean stop after a crash.</summary>
    public string? Find(IDisk disk, string logDirectory)
    {
        var directory = Directory.Length == 0 ? logDirectory : $"{logDirectory}/{Directory}";
        var names = disk.ListFiles(directory)
            .Where(name => FileSystemName.MatchesSimpleExpression(Pattern, name) && disk.Stat($"{directory}/{name}").LengthBytes > 0)
            .ToList();
        return names.Count > FromEnd ? $"{directory}/{names[^(FromEnd + 1)]}" : null;
    }
}
