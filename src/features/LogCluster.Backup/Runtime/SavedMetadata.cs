using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Security;

namespace LogCluster.Backup.Runtime;

/// <summary>
/// Puts settings, ACLs, quotas and users into a point, and reads them from one. An instance belongs to the loop of rounds.
/// </summary>
internal sealed class SavedMetadata(BackupContext node)
{
    /// <summary>Deriving a key is slow on purpose, and users seldom change.</summary>
    private (object? Users, string? Key, byte[] Box) _sealed = (null, null, []);

    public static List<IMetadataRecord> RecordsOf(BackupPoint point) => point.Metadata.ConvertAll(MetadataRecordCodec.Read);

    /// <summary>The records of the users; null if the key is wrong.</summary>
    public static List<IMetadataRecord>? CredentialsOf(BackupPoint point, string key) =>
        SecretBox.Open(point.Credentials.Span, key) is { } plain ? RecordsOf(VersionPrefix.DecodeRecord<BackupPoint>(plain, out _)) : null;

    public static List<ReadOnlyMemory<byte>> Encode(IEnumerable<IMetadataRecord> records) =>
        [.. records.Select(record => (ReadOnlyMemory<byte>)MetadataRecordCodec.Write(record))];

    public void AddTo(BackupPoint point, MetadataImage image)
    {
        point.NextProducerId = image.NextProducerId;
        point.Metadata = Encode(MetadataImageRecords.Of(image).Where(IsSaved));
        point.UserCount = image.Credentials.Users.Count;
        if (point.UserCount == 0 || node.Config.BackupKey is not { Length: > 0 } key)
            return;
        if (!ReferenceEquals(_sealed.Users, image.Credentials.Users) || _sealed.Key != key)
        {
            var users = new BackupPoint { Metadata = Encode(image.Credentials.Records().OfType<UserScramCredentialRecord>()) };
            _sealed = (image.Credentials.Users, key, SecretBox.Seal(VersionPrefix.Encode(users), key, salt: node.NewId()));
        }

        point.Credentials = _sealed.Box;
    }

    /// <summary>A key of the brokers that the table lacks is one of a plug-in, and may be a password.</summary>
    private static bool IsSaved(IMetadataRecord record) =>
        record switch
        {
            ConfigRecord { ResourceType: ConfigResource.TopicType or ConfigResource.GroupType } own => !BackupKeys.OfRestore.Contains(
                own.Name,
                StringComparer.Ordinal
            ),
            ConfigRecord { ResourceType: ConfigResource.BrokerType, ResourceName: "", Name: var key } => ConfigTable.Find(
                ConfigScope.Broker,
                key
            )
                is { IsSensitive: false }
                && !BackupKeys.IsOfBackup(key)
                && key != MetadataImageRecords.CopyIdKey,
            _ => record is AccessControlEntryRecord or ClientQuotaRecord,
        };
}
