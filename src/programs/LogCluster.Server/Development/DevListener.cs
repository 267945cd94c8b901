using LogCluster.Node.Settings;

namespace LogCluster.Server.Development;

/// <summary>A module's listener in <c>logcluster dev</c>.</summary>
/// <param name="FirstPort">The port of node 1. The other nodes have the next ones.</param>
/// <param name="Ids">The nodes whose port is available.</param>
internal sealed record DevListener(ListenerKind Kind, int FirstPort, IReadOnlyList<int> Ids)
{
    public int PortOf(int id) => FirstPort + id - 1;

    /// <summary>
    /// Returns a node's setting as NAME=VALUE; null if its port is in use. For a cluster-wide feature, such a node gets any free port.
    /// </summary>
    public string? SettingOf(int id) =>
        Ids.Contains(id) ? SettingFor(PortOf(id))
        : Kind.IsClusterWide && Ids.Count > 0 ? SettingFor(port: 0)
        : null;

    /// <summary>Returns the line that shows the user how to connect; empty if no node listens.</summary>
    public string Advice(string credentials) =>
        Ids is [var first, ..]
            ? $"{Kind.Advice}\n"
                .Replace("{address}", $"localhost:{PortOf(first)}", StringComparison.Ordinal)
                .Replace("{credentials}", credentials, StringComparison.Ordinal)
            : "";

    private string SettingFor(int port) => $"{Kind.Key}={(Kind.IsHttp ? "" : "PLAINTEXT://")}localhost:{port}";
}
