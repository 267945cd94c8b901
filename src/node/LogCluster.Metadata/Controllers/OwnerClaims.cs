using LogCluster.Core.Security;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Protocol.MetadataRecords;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Makes a request's sender the owner of the <see cref="RoutePermissions"/> that the request adds. Existing entries retain their owners, so
/// a tenant's bindings never gain the permissions of an operator who edits the list.
/// </summary>
/// <param name="owner">Null claims nothing.</param>
internal sealed class OwnerClaims(Caller? owner)
{
    /// <summary>
    /// Builds the record for a setting that changes from <paramref name="old"/>, and claims ownership of the topics that it adds. Either
    /// value may be null.
    /// </summary>
    public ConfigRecord Change(ConfigResource resource, string key, string? old, string? value)
    {
        var added =
            key == ExchangeSettings.BindingsKey
                ? string.Join(
                    ',',
                    ConfigDefinition.SplitList(value ?? "").Except(ConfigDefinition.SplitList(old ?? ""), StringComparer.Ordinal)
                )
                : value;
        return Claim(resource.ToRecord(key, value), RoutePermissions.TopicsOf(key, added));
    }

    /// <summary>
    /// Builds the record that transfers ownership to a caller that repeats an existing value; null if no ownership changes.
    /// </summary>
    /// <param name="named">The value that the caller set or appended without changing the setting.</param>
    public ConfigRecord? TakeOver(MetadataImage image, ConfigResource resource, string key, string? named)
    {
        var owners = image.Owners.Of(resource);
        var foreign = RoutePermissions.TopicsOf(key, named).Where(topic => $"{owners.GetValueOrDefault(topic)}" != $"{owner}");
        var record = Claim(resource.ToRecord(key, image.ConfigsOf(resource).GetValueOrDefault(key)), foreign);
        return record.Owners.Count > 0 ? record : null;
    }

    private ConfigRecord Claim(ConfigRecord record, IEnumerable<string> topics)
    {
        if (owner is not null && topics.Distinct(StringComparer.Ordinal).ToList() is [_, ..] claimed)
            record.Owners = [new() { Owner = $"{owner}", Topics = claimed }];
        return record;
    }
}
