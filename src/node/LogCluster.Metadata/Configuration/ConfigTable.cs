using LogCluster.Core;

namespace LogCluster.Metadata.Configuration;

/// <summary>Every configuration key of Kafka 4.4 and LogCluster. Immutable; loaded once from the embedded table.</summary>
public static class ConfigTable
{
    private static readonly Dictionary<(ConfigScope Scope, string Name), ConfigDefinition> ByName = Load();

    /// <summary>All keys, by scope and then by name.</summary>
    public static IReadOnlyList<ConfigDefinition> All { get; } =
    [.. ByName.Values.OrderBy(definition => definition.Scope).ThenBy(definition => definition.Name, StringComparer.Ordinal)];

    public static ConfigDefinition? Find(ConfigScope scope, string name) => ByName.GetValueOrDefault((scope, name));

    public static IEnumerable<ConfigDefinition> Of(ConfigScope scope) => All.Where(definition => definition.Scope == scope);

    /// <summary>The known key that is most similar to <paramref name="name"/>.</summary>
    public static string Nearest(ConfigScope scope, string name) =>
        Of(scope).MinBy(definition => EditDistance.Between(definition.Name, name))!.Name;

    private static Dictionary<(ConfigScope Scope, string Name), ConfigDefinition> Load()
    {
        using var stream = typeof(ConfigTable).Assembly.GetManifestResourceStream("ConfigTable.tsv");
        Invariant.Check(stream is not null);
        using var reader = new StreamReader(stream);
        var table = new Dictionary<(ConfigScope Scope, string Name), ConfigDefinition>();
        while (reader.ReadLine() is { } line)
        {
            if (line.StartsWith('#'))
                continue;
            var definition = ParseRow(line.Split('\t'));
            table.Add((definition.Scope, definition.Name), definition);
        }

        return table;
    }

    private static ConfigDefinition ParseRow(string[] cells) =>
        new(
            Enum.Parse<ConfigScope>(cells[0], ignoreCase: true),
            cells[1],
            Enum.Parse<ConfigType>(cells[2], ignoreCase: true),
            cells[3] == "\\N" ? null : cells[3],
            cells[4],
            cells[5],
            cells[6],
            cells[7].Contains("internal", StringComparison.Ordinal),
            ConfigDefinition.SplitList(cells[8]),
            cells[9]
        );
}
