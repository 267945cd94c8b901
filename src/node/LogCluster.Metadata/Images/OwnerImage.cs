using System.Collections.Immutable;
using LogCluster.Core.Security;
using LogCluster.Protocol.MetadataRecords;

namespace LogCluster.Metadata.Images;

/// <summary>
/// The principals that own <see cref="RoutePermissions"/>, such as bindings and dead-lettering. Each owner is stored in a tagged field of
/// the setting's record, which Kafka ignores. Immutable.
/// </summary>
public sealed class OwnerImage
{
    private readonly ImmutableDictionary<ConfigResource, ImmutableDictionary<string, Caller>> _owners;

    private OwnerImage(ImmutableDictionary<ConfigResource, ImmutableDictionary<string, Caller>> owners) => _owners = owners;

    public static OwnerImage Empty { get; } = new([]);

    /// <summary>Returns the owner for each topic that an exchange's or group's settings refer to. A topic may have no owner.</summary>
    public ImmutableDictionary<string, Caller> Of(ConfigResource resource) => _owners.GetValueOrDefault(resource, []);

    /// <summary>
    /// Returns the image with a record's owners added. It drops the owners of topics that no setting refers to any longer.
    /// </summary>
    /// <param name="values">All settings of the resource, after the record.</param>
    internal OwnerImage With(ConfigResource resource, ConfigRecord record, IReadOnlyDictionary<string, string> values)
    {
        var owners = Of(resource);
        foreach (var claim in record.Owners)
        {
            if (Caller.TryParse(claim.Owner) is { } owner)
                owners = owners.SetItems(claim.Topics.Select(topic => KeyValuePair.Create(topic, owner)));
        }

        if (owners.IsEmpty)
            return this;
        var named = values.SelectMany(setting => RoutePermissions.TopicsOf(setting.Key, setting.Value));
        owners = owners.RemoveRange(owners.Keys.Except(named, StringComparer.Ordinal));
        return owners.IsEmpty ? Without(resource) : new(_owners.SetItem(resource, owners));
    }

    internal OwnerImage Without(ConfigResource resource) => _owners.ContainsKey(resource) ? new(_owners.Remove(resource)) : this;

    /// <summary>Builds a setting's snapshot record, including the owner of each topic that the setting refers to.</summary>
    internal ConfigRecord RecordOf(ConfigResource resource, string key, string value)
    {
        var record = resource.ToRecord(key, value);
        if (_owners.TryGetValue(resource, out var owners))
            record.Owners =
            [
                .. from topic in RoutePermissions.TopicsOf(key, value).Distinct(StringComparer.Ordinal)
                where owners.ContainsKey(topic)
                group topic by owners[topic] into owned
                select new ConfigRecord.Ownership { Owner = $"{owned.Key}", Topics = [.. owned] },
            ];
        return record;
    }
}
