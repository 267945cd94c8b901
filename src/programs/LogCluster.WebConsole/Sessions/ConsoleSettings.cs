namespace LogCluster.WebConsole.Sessions;

/// <summary>The settings that the hosting binary supplies to the web console. Immutable.</summary>
/// <param name="Name">The name of the cluster.</param>
/// <param name="Version">The name and version of the hosting binary.</param>
/// <param name="Hosts">The allowed host names, in addition to localhost and IP addresses.</param>
public sealed record ConsoleSettings(string Name, string Version, bool IsReadOnly, IReadOnlyList<string> Hosts)
{
    /// <summary>Whether the console accepts requests with any host name.</summary>
    public bool ServesAnyHost { get; init; }

    /// <summary>Returns a display name for an unnamed cluster, from the first four characters of its id.</summary>
    public static string NameFor(string clusterId) => $"Cluster {clusterId[..Math.Min(clusterId.Length, 4)]}";
}
