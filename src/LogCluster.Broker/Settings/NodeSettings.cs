using System.Globalization;
using System.Net;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Networking;
using LogCluster.Replication.Voters;

namespace LogCluster.Broker.Settings;

/// <summary>The configuration of roles, directories and listeners, checked. Immutable.</summary>
/// <param name="LogDirectories">Absolute paths; the first directory has the metadata log.</param>
/// <param name="Listeners">For clients and other brokers; none on a node that is only a controller.</param>
/// <param name="ControllerListeners">For other controllers and for brokers.</param>
internal sealed record NodeSettings(
    NodeId Self,
    IReadOnlyList<string> LogDirectories,
    bool IsBroker,
    bool IsController,
    IReadOnlyList<ListenerSpec> Listeners,
    IReadOnlyList<ListenerSpec> ControllerListeners,
    IReadOnlyList<ListenerSpec> Advertised,
    QuorumSettings Quorum)
{
    private const short Plaintext = 0;

    private static readonly (string Key, string Promise)[] Protections =
    [
        ("authorizer.class.name", "authorizers are not supported: every client may do everything"),
        ("create.topic.policy.class.name", "policies are not supported: every client may create any topic"),
        ("alter.config.policy.class.name", "policies are not supported: every client may change any setting"),
        ("client.quota.callback.class", "quotas of clients are not supported"),
    ];

    /// <summary>The directory with the metadata log.</summary>
    public string DataDirectory => LogDirectories[0];

    /// <summary>The listener on which brokers reach each other.</summary>
    public string InterBrokerListener { get; private init; } = "";

    /// <summary><c>logcluster.journal.bytes.max</c></summary>
    public long JournalBytesMax { get; private init; }

    public int RecoveryThreads { get; private init; }

    /// <summary>Relative paths in the configuration are below it.</summary>
    public string BaseDirectory { get; private init; } = "/";

    /// <summary>The addresses that this broker registers.</summary>
    public IReadOnlyList<BrokerEndpoint> BrokerEndpoints =>
        [.. Listeners.Select(AdvertisedOf).Select(spec => new BrokerEndpoint(spec.Name, spec.Address.Host, spec.Address.Port, Plaintext))];

    /// <summary>The addresses of this node's controller. A node without controller listeners has only those for clients.</summary>
    public IReadOnlyList<VoterEndpoint> ControllerEndpoints =>
    [
        .. (ControllerListeners.Count > 0 ? ControllerListeners : Listeners).Select(AdvertisedOf)
            .Select(spec => new VoterEndpoint(spec.Name, spec.Address.Host, (ushort)spec.Address.Port)),
    ];

    /// <summary>False if a controller listener accepts any address and no advertised listener names one.</summary>
    public bool NamesControllerHosts => ControllerListeners.All(IsReachable);

    /// <summary>True if this node alone decides on the cluster id, so it may format an empty directory itself.</summary>
    public bool MakesItsOwnCluster => Quorum.IsAlone || (IsBroker && IsController && (Quorum.StaticVoters is [var only] ? only.Id == Self : IsItsOwnBootstrapServer));

    /// <summary>True if a blank node can ask the controllers for its cluster.</summary>
    public bool DiscoversItsCluster => Quorum is { StaticVoters: [], BootstrapServers: not [] } && !MakesItsOwnCluster;

    /// <summary>True if a blank node may create a cluster with the others. All others of the cluster must then become voters by themselves.</summary>
    public bool MayCreateCluster => IsController && Quorum.JoinsByItself;

    /// <summary>False if the listener accepts any address and no advertised listener names one.</summary>
    public bool IsReachable(ListenerSpec listener) =>
        (Advertised.FirstOrDefault(advertised => advertised.Name == listener.Name) ?? listener).Address.Host is var host && host.Length > 0 && !IsAnyAddress(host);

    /// <summary>
    /// True if the controllers are to be found only here, as in Kafka's own server.properties. It must be a loopback address: by any other, this node may have
    /// created a cluster whose other controllers still have its metadata.
    /// </summary>
    public bool IsItsOwnBootstrapServer => Quorum is { StaticVoters: [], BootstrapServers: [var server], JoinsByItself: false } &&
        (server.Host == "localhost" || (IPAddress.TryParse(server.Host, out var address) && IPAddress.IsLoopback(address))) &&
        ControllerListeners.Any(listener => listener.Address.Port == server.Port);

    /// <summary>The number of controllers on other nodes, by the configuration.</summary>
    public int OtherControllerCount => Quorum.StaticVoters.Count > 0
        ? Quorum.StaticVoters.Count(voter => voter.Id != Self)
        : Quorum.BootstrapServers.Count(address => !ControllerEndpoints.Any(own => own.Host == address.Host && own.Port == address.Port));

    /// <summary>True for the address that means all addresses: a node can listen on it, but no client can connect to it.</summary>
    private static bool IsAnyAddress(string host) => IPAddress.TryParse(host, out var address) && (address.Equals(IPAddress.Any) || address.Equals(IPAddress.IPv6Any));

    private ListenerSpec AdvertisedOf(ListenerSpec listener)
    {
        var spec = Advertised.FirstOrDefault(advertised => advertised.Name == listener.Name) ?? listener;
        return spec.Address.Host.Length > 0 ? spec : spec with { Address = spec.Address with { Host = "localhost" } };
    }

    /// <summary>The one spelling of a directory by which the node compares it with others.</summary>
    public static string FullPathOf(string directory, string baseDirectory) => Path.TrimEndingDirectorySeparator(Path.GetFullPath(directory, baseDirectory));

    /// <summary>Throws <see cref="BrokerConfigurationException"/> with one plain sentence.</summary>
    public static NodeSettings From(NodeConfig config, string baseDirectory)
    {
        var roles = config.List("process.roles");
        var (isBroker, isController) = (roles.Contains("broker", StringComparer.Ordinal), roles.Contains("controller", StringComparer.Ordinal));
        var directories = config.List(config.IsGiven("log.dirs") ? "log.dirs" : "log.dir").Select(path => FullPathOf(path, baseDirectory)).ToList();
        if (directories.Count == 0)
            throw new BrokerConfigurationException("log.dirs must name at least one directory.");
        if (directories.GroupBy(path => path, StringComparer.Ordinal).FirstOrDefault(group => group.Skip(1).Any()) is { } twice)
            throw new BrokerConfigurationException($"log.dirs names {twice.Key} more than once.");
        if (config.Text("metadata.log.dir") is { Length: > 0 } metadata)
            MoveToFront(directories, FullPathOf(metadata, baseDirectory));
        var quorum = QuorumSettings.From(config);
        var all = Parse(config, "listeners");
        var controllerListeners = all.Where(spec => quorum.ListenerNames.Contains(spec.Name, StringComparer.Ordinal)).ToList();
        var listeners = all.Except(controllerListeners).ToList();
        CheckProtocols(config, all);
        CheckProtection(config);
        if (CordonedDirectories.FaultOf(config.Text(CordonedDirectories.Key), config) is { } fault)
            throw new BrokerConfigurationException(fault);
        var advertised = Parse(config, "advertised.listeners");
        if (advertised.FirstOrDefault(spec => all.All(listener => listener.Name != spec.Name)) is { } unknown)
            throw new BrokerConfigurationException($"advertised.listeners names {unknown.Name}, which is not among the listeners.");
        if (advertised.FirstOrDefault(spec => IsAnyAddress(spec.Address.Host)) is { } anywhere)
        {
            throw new BrokerConfigurationException(
                $"advertised.listeners sends clients to {anywhere.Address}, where no other machine finds this node. Name its host, such as {anywhere.Name}://node1:{anywhere.Address.Port}, or remove the setting.");
        }

        var settings = new NodeSettings(
            config.NodeId, directories, isBroker, isController, listeners, controllerListeners, advertised, quorum)
        {
            InterBrokerListener = (config.Text("inter.broker.listener.name") ?? config.Text("security.inter.broker.protocol") ?? "PLAINTEXT").ToUpperInvariant(),
            JournalBytesMax = config.Long("logcluster.journal.bytes.max"),
            RecoveryThreads = config.Int("num.recovery.threads.per.data.dir"),
            BaseDirectory = baseDirectory,
        };
        settings.CheckRoles();
        return settings;
    }

    private static void MoveToFront(List<string> directories, string metadata)
    {
        if (!directories.Remove(metadata))
            throw new BrokerConfigurationException($"metadata.log.dir names {metadata}, which is not among log.dirs.");
        directories.Insert(0, metadata);
    }

    private void CheckRoles()
    {
        if (IsBroker && Listeners.Count == 0)
            throw new BrokerConfigurationException("listeners must name at least one listener for clients.");
        if (!IsBroker && Listeners.Count > 0)
            throw new BrokerConfigurationException($"A node that is only a controller has no listener for clients, but listeners names {Listeners[0].Name}, which is not in controller.listener.names.");
        if (!IsController && ControllerListeners.Count > 0)
            throw new BrokerConfigurationException($"A node that is only a broker has no listener for controllers, but listeners names {ControllerListeners[0].Name}.");
        if (!IsController && Quorum.JoinsByItself)
            throw new BrokerConfigurationException("controller.quorum.auto.join.enable is for a controller, and process.roles has none.");
        if (!(IsBroker && IsController) && Quorum.IsAlone)
            throw new BrokerConfigurationException("A node that is only a broker or only a controller needs controller.quorum.voters or controller.quorum.bootstrap.servers.");
        if (Quorum.IsAlone)
            return;
        if (Quorum.ListenerNames.Count == 0)
            throw new BrokerConfigurationException("controller.listener.names must name the listeners of the controllers.");
        if (IsController && ControllerListeners.Count == 0)
            throw new BrokerConfigurationException($"listeners must name {Quorum.ListenerNames[0]}, which controller.listener.names names.");
        if (Quorum.StaticVoters.Count > 0 && IsController != Quorum.StaticVoters.Any(voter => voter.Id == Self))
        {
            throw new BrokerConfigurationException(IsController
                ? $"controller.quorum.voters does not name node {Self}, which is a controller."
                : $"controller.quorum.voters names node {Self}, which is not a controller.");
        }
    }

    private static IReadOnlyList<ListenerSpec> Parse(NodeConfig config, string key) =>
        ListenerSpec.TryParseList(key, config.List(key), out var fault) ?? throw new BrokerConfigurationException(fault!);

    /// <summary>A setting that should protect the cluster must not be ignored: its operator relies on it.</summary>
    private static void CheckProtection(NodeConfig config)
    {
        foreach (var (key, promise) in Protections)
        {
            if (config.Text(key) is { Length: > 0 } value)
                throw new BrokerConfigurationException($"{key} is {value}, but {promise}. Remove the setting to run without this protection.");
        }

        if (config.Text("security.inter.broker.protocol") is { } protocol && !protocol.Equals("PLAINTEXT", StringComparison.OrdinalIgnoreCase))
            throw new BrokerConfigurationException($"security.inter.broker.protocol is {protocol}; only PLAINTEXT is supported.");
    }

    private static void CheckProtocols(NodeConfig config, IReadOnlyList<ListenerSpec> listeners)
    {
        var protocols = new SortedDictionary<string, string>(StringComparer.OrdinalIgnoreCase);
        foreach (var entry in config.List("listener.security.protocol.map"))
        {
            var colon = entry.IndexOf(':', StringComparison.Ordinal);
            if (colon > 0)
                protocols[entry[..colon]] = entry[(colon + 1)..];
        }

        foreach (var listener in listeners)
        {
            // CONTROLLER needs no entry, as in Kafka.
            var protocol = protocols.GetValueOrDefault(listener.Name) ?? (listener.Name == "CONTROLLER" ? "PLAINTEXT" : null);
            if (protocol is null)
                throw new BrokerConfigurationException($"The listener {listener.Name} has no entry in listener.security.protocol.map.");
            if (!protocol.Equals("PLAINTEXT", StringComparison.OrdinalIgnoreCase))
                throw new BrokerConfigurationException($"The listener {listener.Name} asks for {protocol}; only PLAINTEXT is supported.");
        }
    }
}

/// <summary>An entry of <c>listeners</c> or <c>advertised.listeners</c>: NAME://host:port.</summary>
internal sealed record ListenerSpec(string Name, PeerAddress Address)
{
    /// <summary>Null if the list is invalid; <paramref name="fault"/> is then one plain sentence.</summary>
    public static IReadOnlyList<ListenerSpec>? TryParseList(string key, string[] entries, out string? fault)
    {
        var specs = new List<ListenerSpec>();
        foreach (var entry in entries)
        {
            if (TryParse(entry) is not { } spec)
            {
                fault = $"Invalid value {entry} for configuration {key}: expected NAME://host:port, with a port up to 65535.";
                return null;
            }

            if (specs.Any(other => other.Name == spec.Name))
            {
                fault = $"Invalid value for configuration {key}: it has the listener name {spec.Name} twice.";
                return null;
            }

            specs.Add(spec);
        }

        fault = null;
        return specs;
    }

    private static ListenerSpec? TryParse(string entry)
    {
        var scheme = entry.IndexOf("://", StringComparison.Ordinal);
        var colon = entry.LastIndexOf(':');
        if (scheme <= 0 || colon < scheme + 3)
            return null;
        var host = entry[(scheme + 3)..colon].Trim('[', ']');
        return int.TryParse(entry.AsSpan(colon + 1), NumberStyles.None, CultureInfo.InvariantCulture, out var port) && port <= ushort.MaxValue
            ? new ListenerSpec(entry[..scheme].ToUpperInvariant(), new PeerAddress(host, port))
            : null;
    }
}

/// <summary>The configuration is invalid. The message is one plain sentence for the operator.</summary>
public sealed class BrokerConfigurationException(string message) : Exception(message);
