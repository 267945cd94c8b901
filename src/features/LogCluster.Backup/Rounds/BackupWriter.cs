using LogCluster.Backup.Runtime;
using LogCluster.Metadata.Controllers;
using LogCluster.Storage.Objects;

namespace LogCluster.Backup.Rounds;

/// <summary>
/// Identifies this process as a restore point writer, and registers it in the cluster metadata before it writes. An unknown writer
/// therefore indicates a cloned cluster, or a rollback of this cluster's disks. Only the backup loop uses this class.
/// </summary>
internal sealed class BackupWriter(BackupContext node)
{
    /// <summary>The number of recent writers to remember, so that their delayed restore points are still recognized.</summary>
    private const int WriterCountMax = 16;

    private string _lastKey = "";

    public Uuid Id { get; } = node.NewId();

    public string CopyId => node.Config.RemoteLogStorageCopyId ?? "";

    /// <summary>
    /// Returns whether a clone of this cluster wrote the restore point. This node's metadata must be newer than the restore point.
    /// </summary>
    public bool IsForeign(RestorePoint point) =>
        point.Writer.Length > 0
        && (!node.Config.BackupWriters.Contains(point.Writer, StringComparer.Ordinal) || (CopyId.Length > 0 && CopyId != point.CopyId));

    /// <summary>
    /// Registers this process as a backup writer in the cluster metadata. The list operations are atomic, so competing coordinators lose no
    /// entry.
    /// </summary>
    public async Task RegisterAsync(RestorePoint newest)
    {
        if (!node.Config.BackupWriters.Contains($"{Id}", StringComparer.Ordinal))
            await ChangeAsync(ConfigOperation.Append, [$"{Id}"]);
        if (
            node.Config.BackupWriters.SkipLast(WriterCountMax).Except([$"{Id}", newest.Writer], StringComparer.Ordinal).ToList()
            is [_, ..] old
        )
            await ChangeAsync(ConfigOperation.Subtract, old);
    }

    /// <summary>Records in the cluster metadata which key has signed the newest restore point; empty for none.</summary>
    public async Task MarkSignedAsync(BackupArchive archive, string key)
    {
        if (archive.FingerprintOf(key) is var fingerprint && fingerprint != (node.Config.BackupFingerprint ?? ""))
            await node.ConfigureAsync([ConfigResource.AllBrokers], (BackupKeys.FingerprintKey, fingerprint));
        _lastKey = key;
    }

    /// <summary>
    /// Returns the key that has signed this cluster's newest restore point. Null if that restore point is unsigned, or if its key
    /// was replaced before this process used it.
    /// </summary>
    public string? FindSigningKey(BackupArchive archive) =>
        Array.Find([node.Config.BackupKey ?? "", _lastKey], key =>
            key.Length > 0 && archive.FingerprintOf(key) == node.Config.BackupFingerprint
        );

    /// <summary>Records that a directory contains restore points. A bucket needs no such record, because it cannot be unmounted.</summary>
    public Task MarkInitializedAsync(string address, BackupArchive archive) =>
        BucketAddress.Parse(address, "").Cloud is not null || IsInitialized(address, archive)
            ? Task.CompletedTask
            : node.ConfigureAsync([ConfigResource.AllBrokers], (BackupKeys.InitializedKey, $"{address}/{archive.Id}"));

    public bool IsInitialized(string address, BackupArchive archive) => node.Config.BackupInitialized == $"{address}/{archive.Id}";

    private Task ChangeAsync(ConfigOperation operation, List<string> writers) =>
        node.ConfigureAsync([ConfigResource.AllBrokers], operation, (BackupKeys.WritersKey, string.Join(',', writers)));
}
