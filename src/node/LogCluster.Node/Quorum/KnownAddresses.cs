using LogCluster.Metadata.Configuration;
using LogCluster.Networking;
using LogCluster.Node.Settings;
using LogCluster.Storage.Disk;

namespace LogCluster.Node.Quorum;

/// <summary>
/// Where a node is reached and where it looks for its controllers, as <c>host:port</c>. The file <c>addresses</c> of the data directory has
/// those of the last start. Kafka ignores it.
/// </summary>
public sealed record KnownAddresses(IReadOnlyList<string> Own, IReadOnlyList<string> Controllers)
{
    public const string FileName = "addresses";

    public static KnownAddresses Of(NodeSettings settings) =>
        new(
            [
                .. settings.ControllerListeners.Count > 0 ? settings.ControllerEndpoints.Select(own => Name(own.Host, own.Port)) : [],
                .. settings.BrokerEndpoints.Where(own => IsOnInterBrokerHost(settings, own.Host)).Select(own => Name(own.Host, own.Port)),
            ],
            [
                .. settings.Quorum.BootstrapServers.Select(server => Name(server.Host, server.Port)),
                .. settings.Quorum.StaticVoters.Select(voter => Name(voter.Address.Host, voter.Address.Port)),
            ]
        );

    /// <summary>All ports there count, so that a broker may change its inter-broker listener, as it does on the way to TLS.</summary>
    private static bool IsOnInterBrokerHost(NodeSettings settings, string host) =>
        settings.BrokerEndpoints.Any(own => own.Listener == settings.InterBrokerListener && own.Host == host);

    public static string Name(string host, int port) => new PeerAddress(host, port).ToString();

    /// <summary>Reads the addresses that this node last knew; null if the file is missing or damaged.</summary>
    public static KnownAddresses? Read(IDisk disk, string directory) =>
        disk.TryReadHint(Path.Combine(directory, FileName))?.Split('\n') is [var own, var controllers, ""]
            ? new KnownAddresses(ConfigDefinition.SplitList(own), ConfigDefinition.SplitList(controllers))
            : null;

    /// <summary>
    /// True when no address of either kind is the same. A node that only moves keeps its controllers, and the other way round.
    /// </summary>
    public bool HasNothingInCommonWith(KnownAddresses other) =>
        !HasOwnAddressOf(other) && !Controllers.Intersect(other.Controllers, StringComparer.OrdinalIgnoreCase).Any();

    public bool HasOwnAddressOf(KnownAddresses other) => Own.Intersect(other.Own, StringComparer.OrdinalIgnoreCase).Any();

    /// <summary>Replaces the file with these addresses. Throws <see cref="IOException"/>.</summary>
    public void Write(IDisk disk, string directory)
    {
        var (path, text) = (Path.Combine(directory, FileName), $"{string.Join(',', Own)}\n{string.Join(',', Controllers)}\n");
        if (disk.TryReadHint(path) != text)
            disk.ReplaceText(path, text);
    }
}
