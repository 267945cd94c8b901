namespace LogCluster.WebConsole.Sessions;

/// <summary>The choices of the program that serves a console. Immutable.</summary>
/// <param name="Name">The name of the cluster.</param>
/// <param name="Version">The name and version of that program.</param>
/// <param name="Hosts">The names that browsers may use, besides localhost and numeric addresses.</param>
public sealed record ConsoleSettings(string Name, string Version, bool IsReadOnly, IReadOnlyList<string> Hosts)
{
    /// <summary>Browsers may use any name.</summary>
    public bool ServesAnyHost { get; init; }

    /// <summary>The name of a cluster that has none. The start of its id is enough to tell it from others.</summary>
    public static string NameFor(string clusterId) => $"Cluster {clusterId[..Math.Min(clusterId.Length, 4)]}";
}
