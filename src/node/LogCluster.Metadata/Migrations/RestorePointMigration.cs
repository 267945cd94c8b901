using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;

namespace LogCluster.Metadata.Migrations;

/// <summary>Converts a restore point that a cluster wrote at <c>logcluster.version</c> 0 or 1. The stored object is unchanged.</summary>
public static class RestorePointMigration
{
    /// <summary>Converts the permissions and the user list of a decoded restore point, in place.</summary>
    /// <param name="credentials">The restore point's decrypted credentials; empty without its key.</param>
    /// <param name="hashOf">Computes an entry of <see cref="RestorePoint.UserHashes"/>.</param>
    /// <param name="target">The metadata of the cluster that restores.</param>
    public static void Apply(
        RestorePoint point,
        IEnumerable<IMetadataRecord> credentials,
        Func<string, int> hashOf,
        MetadataImage target,
        NodeConfig config
    )
    {
        var records = point.Metadata.ConvertAll(MetadataRecordCodec.Read);
        var saved = credentials.Aggregate(CredentialsImage.Empty, (users, record) => users.With(record));
        var users = saved.Users.IsEmpty ? target.Credentials : saved;
        var acls = records.Aggregate(AclImage.Empty, (image, record) => image.With(record));
        acls = PermissionMigration.RecordsOf(acls, users, config).Aggregate(acls, (image, record) => image.With(record));
        point.Metadata =
        [
            .. records
                .Where(record => record is not (AccessControlEntryRecord or NoOpRecord))
                .Concat(acls.Records())
                .Select(record => (ReadOnlyMemory<byte>)MetadataRecordCodec.Write(record)),
        ];
        // Without the key, only the user count is known. Add one placeholder for each user beyond the target cluster's count.
        point.UserHashes = saved.Users.IsEmpty
            ? [.. Enumerable.Range(0, Math.Max(0, point.UserCount - target.Credentials.Users.Count))]
            : [.. saved.Users.Keys.Select(hashOf)];
    }
}
