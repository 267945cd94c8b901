using System.Collections.Immutable;
using System.Globalization;

namespace LogCluster.Metadata.Configuration;

/// <summary>
/// The effective configuration of one group. A group override takes precedence over the broker key with the prefix <c>group.</c>, and then
/// the default. Immutable.
/// </summary>
/// <param name="overrides">The values that were set for the group.</param>
public sealed partial class GroupConfig(NodeConfig node, ImmutableSortedDictionary<string, string> overrides)
{
    /// <summary>Returns the effective value of a key; an empty string if it has none.</summary>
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
