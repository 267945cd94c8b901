using LogCluster.Metadata.Configuration;
using LogCluster.Networking;
using LogCluster.Node.Settings;
using LogCluster.Storage.Disk;

namespace LogCluster.Node.Quorum;

/// <summary>
/// A node's own addresses and those of its controllers, as <c>host:port</c>. The <c>addresses</c> file in the data directory stores the
/// values from the last start. Kafka ignores this file.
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

    /// <summary>
    /// Returns whether a host is that of the inter-broker listener. Any port counts, so that a broker can switch its inter-broker listener,
    /// for example during a migration to TLS.
    /// </summary>
    private static bool IsOnInterBrokerHost(NodeSettings settings, string host) =>
        settings.BrokerEndpoints.Any(own => own.Listener == settings.InterBrokerListener && own.Host == host);

    public static string Name(string host, int port) => new PeerAddress(host, port).ToString();

    /// <summary>Reads the addresses stored at the last startup; null if the file is missing or corrupt.</summary>
    public static KnownAddresses? Read(IDisk disk, string directory) =>
        disk.TryReadHint(Path.Combine(directory, FileName))?.Split('\n') is [var own, var controllers, ""]
            ? new KnownAddresses(ConfigDefinition.SplitList(own), ConfigDefinition.SplitList(controllers))
            : null;

    /// <summary>
    /// Returns whether all of the node's own addresses and all controller addresses differ. Moving only the node or only the controllers
    /// leaves the other list unchanged.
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
