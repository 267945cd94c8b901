using System.Text;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Security;

namespace LogCluster.Backup.Runtime;

/// <summary>
/// Saves settings, ACLs, quotas and users in a restore point, and reads them back. Only the backup loop uses an instance.
/// </summary>
internal sealed class SavedMetadata(BackupContext node)
{
    /// <summary>The last encrypted credentials, cached because key derivation is slow.</summary>
    private (object? Users, string? Key, byte[] Box) _sealed = (null, null, []);

    /// <summary>
    /// Decodes a restore point's unencrypted metadata records. Drops records that backups never store unencrypted, such as forged
    /// credentials.
    /// </summary>
    public static List<IMetadataRecord> RecordsOf(RestorePoint point) =>
        point.Metadata.ConvertAll(MetadataRecordCodec.Read).FindAll(IsSaved);

    public static int HashOf(string user) => (int)Crc32C.Compute(Encoding.UTF8.GetBytes(user));

    /// <summary>Decrypts the credential records of a restore point; null if the key is wrong.</summary>
    public static List<IMetadataRecord>? CredentialsOf(RestorePoint point, string key) =>
        SecretBox.Open(point.Credentials.Span, key) is { } plain
            ? VersionPrefix.DecodeRecord<RestorePoint>(plain, out _).Metadata.ConvertAll(MetadataRecordCodec.Read)
            : null;

    public static List<ReadOnlyMemory<byte>> Encode(IEnumerable<IMetadataRecord> records) =>
        [.. records.Select(record => (ReadOnlyMemory<byte>)MetadataRecordCodec.Write(record))];

    /// <summary>Adds everything except the credentials to a restore point.</summary>
    public void AddPlainTo(RestorePoint point, MetadataImage image)
    {
        point.NextProducerId = image.NextProducerId;
        point.Metadata = Encode(MetadataImageRecords.Of(image).Where(IsSaved));
        point.UserCount = image.Credentials.Users.Count;
        point.UserHashes = [.. image.Credentials.Users.Keys.Select(HashOf).Order()];
        var defaults = new TopicConfigs(node.Config, TopicConfigs.NoOverrides);
        point.TopicDefaults =
        [
            .. InheritedDefaults.Keys.Select(name => new RestorePoint.TopicDefault { Name = name, Value = defaults.Text(name)! }),
        ];
    }

    public void AddTo(RestorePoint point, MetadataImage image)
    {
        AddPlainTo(point, image);
        if (point.UserCount == 0 || node.Config.BackupKey is not { Length: > 0 } key)
            return;
        if (!ReferenceEquals(_sealed.Users, image.Credentials.Users) || _sealed.Key != key)
        {
            var users = new RestorePoint { Metadata = Encode(image.Credentials.Records().OfType<UserScramCredentialRecord>()) };
            _sealed = (image.Credentials.Users, key, SecretBox.Seal(VersionPrefix.Encode(users), key, salt: node.NewId()));
        }

        point.Credentials = _sealed.Box;
    }

    /// <summary>
    /// Returns whether a record belongs in a backup. Unknown broker settings do not, because they may be plugin passwords.
    /// </summary>
    private static bool IsSaved(IMetadataRecord record) =>
        record switch
        {
            ConfigRecord { ResourceType: ConfigResource.TopicType or ConfigResource.GroupType } own => !BackupKeys.IsLocal(own.Name),
            ConfigRecord { ResourceType: ConfigResource.BrokerType, ResourceName: "", Name: var key } => ConfigTable.Find(
                ConfigScope.Broker,
                key
            )
                is { IsSensitive: false }
                && !BackupKeys.IsLocal(key)
                && key is not (MetadataImageRecords.CopyIdKey or Rules.StoreIdSetting.Key),
            _ => record is AccessControlEntryRecord or ClientQuotaRecord or NoOpRecord,
        };
}
