using System.Collections.Immutable;
using System.Globalization;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;

namespace LogCluster.Coordinators.Groups;

/// <summary>
/// The configuration in force for one group: its own value, else the broker's key with the prefix <c>group.</c>, else the default.
/// Immutable.
/// </summary>
public sealed class GroupConfig(string groupId, NodeConfig node, MetadataImage image)
{
    private readonly ImmutableSortedDictionary<string, string> _own = image.ConfigsOf(
        new ConfigResource(ConfigResource.GroupType, groupId)
    );

    /// <param name="key">A key of groups, such as <c>consumer.session.timeout.ms</c>.</param>
    public string Text(string key)
    {
        if (_own.TryGetValue(key, out var value))
            return value.Trim();
        return (GroupConfigs.SynonymOf(key) is { } synonym ? node.Text(synonym) : ConfigTable.Find(ConfigScope.Group, key)!.Default) ?? "";
    }

    public bool Flag(string key) => bool.Parse(Text(key));

    public int Int(string key) => checked((int)Long(key));

    public long Long(string key)
    {
        var value = long.Parse(Text(key), CultureInfo.InvariantCulture);
        return _own.ContainsKey(key) ? GroupConfigs.Clamp(node, key, value) : value;
    }
}
