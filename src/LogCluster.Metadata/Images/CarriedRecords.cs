using System.Collections.Immutable;
using System.Globalization;
using LogCluster.Protocol.MetadataRecords;

namespace LogCluster.Metadata.Images;

/// <summary>
/// Records of features that this node does not support: quotas. Snapshots must contain them, or
/// other kinds of nodes in the cluster would lose them. Immutable.
/// </summary>
public sealed class CarriedRecords
{
    private readonly ImmutableSortedDictionary<string, IMetadataRecord> _records;

    private CarriedRecords(ImmutableSortedDictionary<string, IMetadataRecord> records) => _records = records;

    public static CarriedRecords None { get; } = new(ImmutableSortedDictionary.Create<string, IMetadataRecord>(StringComparer.Ordinal));

    /// <summary>The current records, always in the same order.</summary>
    public IEnumerable<IMetadataRecord> All => _records.Values;

    /// <summary>Adds the record and drops what it replaces or removes. Returns itself for a record of another kind.</summary>
    public CarriedRecords With(IMetadataRecord record) =>
        record switch
        {
            ClientQuotaRecord quota => quota.Remove ? Without(KeyOf(quota)) : Set(KeyOf(quota), quota),
            _ => this,
        };

    private CarriedRecords Set(string key, IMetadataRecord record) => new(_records.SetItem(key, record));

    private CarriedRecords Without(string key) => new(_records.Remove(key));

    // Each name follows its length, so that no name can look like the end of another.
    private static string KeyOf(ClientQuotaRecord quota)
    {
        var entity = quota
            .Entity.OrderBy(part => part.EntityType, StringComparer.Ordinal)
            .Select(part =>
                string.Create(CultureInfo.InvariantCulture, $"{part.EntityType} {part.EntityName?.Length ?? -1} {part.EntityName}")
            );
        return $"quota {string.Join(' ', entity)} {quota.Key}";
    }
}
