using System.Collections.Immutable;
using System.Globalization;

namespace LogCluster.Metadata.Configuration;

/// <summary>
/// The configuration in force for one group: its own value, else the broker's key with the prefix <c>group.</c>, else the default.
/// Immutable.
/// </summary>
/// <param name="overrides">The values that were set for the group.</param>
public sealed partial class GroupConfig(NodeConfig node, ImmutableSortedDictionary<string, string> overrides)
{
    /// <param name="key">A key of groups, such as <c>consumer.session.timeout.ms</c>.</param>
    public string Text(string key)
    {
        if (overrides.TryGetValue(key, out var value))
            return value.Trim();
        return (GroupConfigs.SynonymOf(key) is { } synonym ? node.Text(synonym) : ConfigTable.Find(ConfigScope.Group, key)!.Default) ?? "";
    }

    public bool Flag(string key) => bool.Parse(Text(key));

    public string[] List(string key) => ConfigDefinition.SplitList(Text(key));

    public int Int(string key) => checked((int)Long(key));

    public long Long(string key)
    {
        var value = long.Parse(Text(key), CultureInfo.InvariantCulture);
        return overrides.ContainsKey(key) ? GroupConfigs.Clamp(node, key, value) : value;
    }
}
