using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Protocol.Rpc;
using LogCluster.Rules;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Selects the metadata records of a backup that the controller appends during a restore. No client API can set them, for example a
/// credential without its password, or a setting with its original owner. A restore only adds missing records, so it is repeatable and
/// preserves newer values. Pure.
/// </summary>
public static class RestoredRecords
{
    internal static MetadataDecision<RpcResult<EmptyMessage>> Decide(ControllerState state, RestoreMetadataRequest request) =>
        state.StaleEpoch(request.BrokerId, request.BrokerEpoch) is { } stale ? new(new Fault(stale, null), [])
        : state.Image.FindObstacle(ReleaseLevel.V011) is { } obstacle ? new(new Fault(ErrorCode.InvalidRequest, obstacle), [])
        : new(new EmptyMessage(), Select(state, request.Records.ConvertAll(MetadataRecordCodec.Read)));

    private static List<IMetadataRecord> Select(ControllerState state, List<IMetadataRecord> records) =>
        [.. MissingIn(state.Image, records), .. records.OfType<PartitionRecord>().SelectMany(wanted => RaiseEpoch(state, wanted))];

    /// <summary>Raises the leader epoch of a hidden partition to the requested one, and above those of its deleted predecessors.</summary>
    private static IEnumerable<PartitionRecord> RaiseEpoch(ControllerState state, PartitionRecord wanted) =>
        state.Image.FindTopic(wanted.TopicId) is { } topic && state.Image.IsRestoring(topic.Name)
            ? RaiseEpoch(topic, wanted.PartitionId, new(Math.Max(wanted.LeaderEpoch, TopicContinuity.NextEpochOf(state, topic.Name))))
            : [];

    /// <summary>Returns the record that raises a partition's leader epoch; none if it is high enough.</summary>
    internal static IEnumerable<PartitionRecord> RaiseEpoch(TopicImage topic, int index, LeaderEpoch epoch)
    {
        if (topic.Partitions.GetValueOrDefault(index) is not { } current || current.LeaderEpoch >= epoch)
            return [];
        var raised = current with { LeaderEpoch = epoch, PartitionEpoch = current.PartitionEpoch + 1 };
        return [MetadataImageRecords.Partition(topic.Id, index, raised)];
    }

    /// <summary>Returns the settings of a topic or group as records, with their owners.</summary>
    public static List<ConfigRecord> SettingsOf(ConfigResource resource, MetadataImage image) =>
        [.. image.ConfigsOf(resource).Select(setting => image.Owners.RecordOf(resource, setting.Key, setting.Value))];

    /// <summary>Returns the records that give a topic or group exactly these settings. Only a standby replaces settings.</summary>
    public static List<ConfigRecord> ChangesTo(List<ConfigRecord> settings, ConfigResource resource, MetadataImage image)
    {
        var current = SettingsOf(resource, image);
        return
        [
            .. settings.Where(wanted => !current.Exists(known => Satisfies(known, wanted))),
            .. from known in current where !settings.Exists(wanted => wanted.Name == known.Name) select resource.ToRecord(known.Name, null),
        ];

        static bool Satisfies(ConfigRecord known, ConfigRecord wanted) =>
            (known.Name, known.Value) == (wanted.Name, wanted.Value) && !OwnersOf(wanted).Except(OwnersOf(known)).Any();

        static IEnumerable<(string, string)> OwnersOf(ConfigRecord setting) =>
            setting.Owners.SelectMany(claim => claim.Topics, (claim, topic) => (claim.Owner, topic));
    }

    /// <summary>Returns the settings, credentials, permissions and quotas that a restore would add to this image.</summary>
    public static List<IMetadataRecord> MissingIn(MetadataImage image, List<IMetadataRecord> records)
    {
        var acls = image.Acls.ById.Values.ToHashSet();
        return records.FindAll(IsMissing);

        bool IsMissing(IMetadataRecord record) =>
            record switch
            {
                ConfigRecord { ResourceType: ConfigResource.TopicType } owned => image.IsRestoring(owned.ResourceName)
                    && ValueOf(owned) == owned.Value,
                ConfigRecord { ResourceType: ConfigResource.GroupType } setting => ValueOf(setting) is null,
                UserScramCredentialRecord user => !image.Credentials.Users.ContainsKey(user.Name),
                AccessControlEntryRecord acl => !acls.Contains(AclImage.AclOf(acl)),
                NoOpRecord => CatalogEntry.In(record).All(entry => image.Acls.Catalog.Find(entry.Key) is null),
                ClientQuotaRecord quota => image.Quotas.Find(QuotaImage.EntityOf(quota), quota.Key) is null,
                _ => false,
            };

        string? ValueOf(ConfigRecord setting) =>
            image.ConfigsOf(new(setting.ResourceType, setting.ResourceName)).GetValueOrDefault(setting.Name);
    }
}
