using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Rules;

namespace LogCluster.Metadata.Images;

/// <summary>
/// Reads and writes the record values of the metadata log. The partitioner of a topic is a setting, but is stored in a tagged field of a
/// NoOpRecord. Nodes set it automatically, and after a rollback Kafka would reject every change to a topic with an unknown setting.
/// </summary>
public static class MetadataRecordCodec
{
    public static byte[] Write(IMetadataRecord record) => Write(record, MetadataVersions.Newest);

    /// <summary>
    /// Encodes a record in the version that a <c>metadata.version</c> requires, after clearing the fields that this version lacks.
    /// </summary>
    public static byte[] Write(IMetadataRecord record, short level)
    {
        if (record is ConfigRecord { Name: TopicPartitioners.SettingKey or TopicPartitioners.DetectedKey } setting)
            record = Hide(setting);
        Trim(record, level);
        using var writer = new WireWriter(128);
        MetadataRecordFrame.Write(writer, record, VersionOf(record, level));
        return writer.WrittenMemory.ToArray();
    }

    /// <summary>
    /// Decodes a metadata record. An unreadable record violates an invariant, because the node's state would be wrong from then on.
    /// </summary>
    public static IMetadataRecord Read(ReadOnlyMemory<byte> value)
    {
        var record = MetadataRecordFrame.Read(value, out var version, out var error);
        if (record is null)
            Invariant.Fail($"a metadata record of version {version} cannot be read: {error}");
        return Reveal(record);
    }

    /// <summary>Returns the setting that a NoOpRecord hides from Kafka, or else the record itself.</summary>
    public static IMetadataRecord Reveal(IMetadataRecord record) =>
        record is NoOpRecord { TopicSettings: [var setting] }
            ? ConfigResource.Topic(setting.Topic).ToRecord(setting.Name, setting.Value)
            : record;

    private static IMetadataRecord Hide(ConfigRecord setting) =>
        setting.ResourceType == ConfigResource.TopicType
            ? new NoOpRecord
            {
                TopicSettings =
                [
                    new()
                    {
                        Topic = setting.ResourceName,
                        Name = setting.Name,
                        Value = setting.Value,
                    },
                ],
            }
            : setting;

    private static void Trim(IMetadataRecord record, short level)
    {
        var (hasDirectories, hasEligible) = (level >= MetadataVersions.DirectoryAssignment, level >= MetadataVersions.EligibleLeaders);
        switch (record)
        {
            case RegisterBrokerRecord broker when level < MetadataVersions.CordonedDirectories:
                (broker.CordonedLogDirs, broker.LogDirs) = (null, hasDirectories ? broker.LogDirs : []);
                break;
            case PartitionRecord partition when !hasEligible:
                (partition.EligibleLeaderReplicas, partition.LastKnownElr) = (null, null);
                partition.Directories = hasDirectories ? partition.Directories : [];
                break;
            case PartitionChangeRecord change when !hasEligible:
                (change.EligibleLeaderReplicas, change.LastKnownElr) = (null, null);
                change.Directories = hasDirectories ? change.Directories : null;
                break;
        }
    }

    private static short VersionOf(IMetadataRecord record, short level) =>
        record switch
        {
            RegisterBrokerRecord when level >= MetadataVersions.CordonedDirectories => 4,
            RegisterBrokerRecord when level >= MetadataVersions.DirectoryAssignment => 3,
            RegisterBrokerRecord when level >= MetadataVersions.ZooKeeperMigration => 2,
            RegisterBrokerRecord => 1,
            PartitionRecord or PartitionChangeRecord when level >= MetadataVersions.EligibleLeaders => 2,
            PartitionRecord or PartitionChangeRecord when level >= MetadataVersions.DirectoryAssignment => 1,
            BrokerRegistrationChangeRecord change => VersionOf(change),
            _ => 0,
        };

    /// <summary>Returns the lowest record version that contains the fields that are set, as in Kafka.</summary>
    private static short VersionOf(BrokerRegistrationChangeRecord change) =>
        change.CordonedLogDirs is not null ? (short)3
        : change.LogDirs.Count > 0 ? (short)2
        : change.InControlledShutdown != 0 ? (short)1
        : (short)0;
}
