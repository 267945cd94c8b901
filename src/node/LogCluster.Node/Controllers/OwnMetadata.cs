using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;

namespace LogCluster.Node.Controllers;

/// <summary>Summarizes the metadata that only LogCluster uses, so that tools can check a rollback to Apache Kafka.</summary>
public static class OwnMetadata
{
    /// <summary>Counts the entries of an image that Kafka would ignore.</summary>
    public static MetadataExtensions Describe(MetadataImage image, NodeConfig config) =>
        new()
        {
            Level = image.OwnLevel,
            CatalogEntryCount = image.Acls.Catalog.Entries.Count(),
            PasswordHashCount = image.Credentials.Users.Keys.Count(user => image.Credentials.RabbitHashOf(user) is not null),
            OwnedResourceCount = image.Configs.Keys.Count(resource => !image.Owners.Of(resource).IsEmpty),
            AccessKeyCount = image.Credentials.AccessKeys.Count(),
            HasStandbyRole = image.Standby.Role != StandbyRole.None,
            HasBackup = config.BackupUrl is { Length: > 0 },
        };
}
