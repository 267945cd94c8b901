using System.Text.Json;

namespace LogCluster.Interop.Nodes;

/// <summary>Reads the output of <c>logctl quorum</c>.</summary>
internal static class QuorumText
{
    public static Tool Logctl(BrokerCluster cluster, params string[] args) => Logctl(cluster.Bootstrap, args);

    public static Tool Logctl(string bootstrap, params string[] args) => new(Executables.Logctl, ["--bootstrap", bootstrap, .. args]);

    /// <summary>The node and role (leader, voter, observer) of each replica that the leader knows.</summary>
    public static async Task<SortedDictionary<int, string>> RolesAsync(BrokerCluster cluster) =>
        Roles(await Logctl(cluster, "quorum", "describe", "-o", "jsonl").OutputAsync());

    /// <summary>The same from printed JSON lines.</summary>
    public static SortedDictionary<int, string> Roles(string lines)
    {
        var roles = new SortedDictionary<int, string>();
        foreach (var line in lines.Split('\n', StringSplitOptions.RemoveEmptyEntries))
        {
            using var row = JsonDocument.Parse(line);
            // An old directory of a node remains an observer for a while.
            var (id, role) = (row.RootElement.GetProperty("node").GetInt32(), row.RootElement.GetProperty("role").GetString()!);
            if (role != "observer" || !roles.ContainsKey(id))
                roles[id] = role;
        }

        return roles;
    }

    public static async Task<long> HighWatermarkAsync(BrokerCluster cluster)
    {
        using var row = JsonDocument.Parse((await Logctl(cluster, "quorum", "describe", "-o", "jsonl").OutputAsync()).Split('\n')[0]);
        return row.RootElement.GetProperty("highWatermark").GetInt64();
    }

    public static async Task<int> LeaderAsync(BrokerCluster cluster) =>
        (await RolesAsync(cluster)).Single(replica => replica.Value == "leader").Key;

    /// <summary>Completes when the node votes with its current directory.</summary>
    public static Task VotesAsync(BrokerCluster cluster, int id) =>
        Wait.ForAsync(Logctl(cluster, "quorum", "describe", "-o", "csv").OutputAsync, said =>
            said.Split('\n')
                .Any(line =>
                    line.Contains(cluster.DirectoryIdOf(id), StringComparison.Ordinal)
                    && !line.Contains("observer", StringComparison.Ordinal)
                )
        );

    /// <summary>Completes when exactly these nodes are voters.</summary>
    public static Task VotersAsync(BrokerCluster cluster, params int[] expected) =>
        Wait.ForAsync(
            async () => string.Join(' ', (await RolesAsync(cluster)).Where(node => node.Value != "observer").Select(node => node.Key)),
            voters => voters == string.Join(' ', expected)
        );
}
