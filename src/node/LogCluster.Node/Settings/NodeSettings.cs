using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Networking;
using LogCluster.Replication.Voters;
using LogCluster.Security.Settings;

namespace LogCluster.Node.Settings;

/// <summary>A node's validated roles, directories and listeners. Immutable.</summary>
/// <param name="LogDirectories">Absolute paths; the first directory has the metadata log.</param>
/// <param name="Listeners">For clients and other brokers; none on a node that is only a controller.</param>
/// <param name="ControllerListeners">For other controllers and for brokers.</param>
public sealed record NodeSettings(
    NodeId Self,
    IReadOnlyList<string> LogDirectories,
    bool IsBroker,
    bool IsController,
    IReadOnlyList<ListenerSpec> Listeners,
    IReadOnlyList<ListenerSpec> ControllerListeners,
    IReadOnlyList<ListenerSpec> Advertised,
    QuorumSettings Quorum
)
{
    private static readonly (string Key, string Promise)[] Protections =
    [
        ("create.topic.policy.class.name", "policies are not supported: every client may create any topic"),
        ("alter.config.policy.class.name", "policies are not supported: every client may change any setting"),
        ("client.quota.callback.class", "quota plugins are not supported"),
    ];

    /// <summary>The directory with the metadata log.</summary>
    public string DataDirectory => LogDirectories[0];

    /// <summary>The listener on which brokers reach each other.</summary>
    public string InterBrokerListener { get; private init; } = "";

    /// <summary>The listeners of other protocols. Each is named after a Kafka listener, whose TLS settings and users it shares.</summary>
    public IReadOnlyList<(ListenerKind Kind, ListenerSpec Spec)> ProtocolListeners { get; private init; } = [];

    public GatewaySettings Gateway { get; private init; } = GatewaySettings.None;

    /// <summary>The journal size limit in bytes (<c>logcluster.journal.bytes.max</c>).</summary>
    public long JournalBytesMax { get; private init; }

    public bool UsesDirectIo { get; private init; }

    /// <summary>The tiered storage location; null if this node does not serve tiered logs.</summary>
    public BucketSettings? Bucket { get; private init; }

    public int RecoveryThreads { get; private init; }

    /// <summary>The directory against which relative paths in the configuration are resolved.</summary>
    public string BaseDirectory { get; private init; } = "/";

    /// <summary>
    /// True if <c>metadata.log.dir</c> is not among <c>log.dirs</c>: <see cref="DataDirectory"/> then gets no partitions.
    /// </summary>
    public bool KeepsMetadataApart { get; private init; }

    /// <inheritdoc cref="NodeConfig.HostName"/>
    private Lazy<string> HostName { get; init; } = NodeConfig.Defaults.HostName;

    /// <inheritdoc cref="NodeConfig.PortForwarders"/>
    public IReadOnlyList<string> PortForwarders { get; private init; } = [];

    /// <summary>The security protocol of each listener (<c>listener.security.protocol.map</c>).</summary>
    public required IReadOnlyDictionary<string, SecurityProtocol> Protocols { get; init; }

    /// <summary>Returns a listener's security protocol. A listener in use lacks a map entry only where Kafka implies PLAINTEXT.</summary>
    public SecurityProtocol ProtocolOf(string listener) => Protocols.GetValueOrDefault(listener, SecurityProtocol.Plaintext);

    public IEnumerable<ListenerSpec> AllListeners => Listeners.Concat(ControllerListeners);

    /// <summary>Returns the configured listeners of one protocol; none on a controller-only node.</summary>
    public IEnumerable<ListenerSpec> ListenersOf(ListenerKind kind) =>
        from listener in ProtocolListeners
        where listener.Kind == kind
        select listener.Spec;

    /// <summary>The addresses that this broker registers.</summary>
    public IReadOnlyList<BrokerEndpoint> BrokerEndpoints =>
        [
            .. Listeners
                .Select(AdvertisedOf)
                .Select(spec => new BrokerEndpoint(spec.Name, spec.Address.Host, spec.Address.Port, ProtocolOf(spec.Name).Code)),
        ];

    /// <summary>The endpoints of this node's controller. A node without controller listeners uses its client listeners.</summary>
    public IReadOnlyList<VoterEndpoint> ControllerEndpoints =>
        [
            .. (ControllerListeners.Count > 0 ? ControllerListeners : Listeners)
                .Select(AdvertisedOf)
                .Select(spec => new VoterEndpoint(spec.Name, spec.Address.Host, (ushort)spec.Address.Port)),
        ];

    /// <summary>
    /// Whether every controller listener has a host to advertise. False if one binds a wildcard address and has no advertised host.
    /// </summary>
    public bool NamesControllerHosts => ControllerListeners.All(listener => Configured(listener).NamesHost);

    /// <summary>True if this node alone decides on the cluster id, so it may format an empty directory itself.</summary>
    public bool MakesItsOwnCluster =>
        Quorum.IsAlone || (IsBroker && IsController && (Quorum.StaticVoters is [var only] ? only.Id == Self : IsItsOwnBootstrapServer));

    /// <summary>Whether an unformatted node can discover its cluster from the bootstrap controllers.</summary>
    public bool DiscoversItsCluster => Quorum is { StaticVoters: [], BootstrapServers: not [] } && !IsItsOwnBootstrapServer;

    /// <summary>
    /// Whether an unformatted node may create a cluster with its peers. The other controllers must then join the voter set automatically.
    /// </summary>
    public bool MayCreateCluster => IsController && Quorum.JoinsByItself;

    /// <summary>
    /// Whether this node is its own sole bootstrap server, as in Kafka's default server.properties. Only a loopback address counts. With
    /// any other address, this node may have created a cluster whose other controllers still have its metadata.
    /// </summary>
    public bool IsItsOwnBootstrapServer =>
        Quorum is { StaticVoters: [], BootstrapServers: [var server] }
        && ListenerSpec.IsLoopback(server.Host)
        && ControllerListeners.Any(listener => listener.Address.Port == server.Port);

    /// <summary>The number of controllers on other nodes, by the configuration.</summary>
    public int OtherControllerCount =>
        Quorum.StaticVoters.Count > 0
            ? Quorum.StaticVoters.Count(voter => voter.Id != Self)
            : Quorum.BootstrapServers.Count(address =>
                !ControllerEndpoints.Any(own => own.Host == address.Host && own.Port == address.Port)
            );

    /// <summary>Returns a listener's entry in <c>advertised.listeners</c>, or the listener itself if it has no entry.</summary>
    public ListenerSpec Configured(ListenerSpec listener) =>
        Advertised.FirstOrDefault(advertised => advertised.Name == listener.Name) ?? listener;

    /// <summary>
    /// Returns a listener's advertised address. A missing host defaults to this controller's host in <c>controller.quorum.voters</c>, then
    /// to the machine name, as in Kafka. A standalone node uses localhost.
    /// </summary>
    private ListenerSpec AdvertisedOf(ListenerSpec listener)
    {
        var spec = Configured(listener);
        if (spec.NamesHost)
            return spec;
        var asVoter = ControllerListeners.Contains(listener)
            ? Quorum.StaticVoters.FirstOrDefault(voter => voter.Id == Self).Address.Host
            : null;
        return spec with { Address = spec.Address with { Host = asVoter ?? (Quorum.IsAlone ? "localhost" : HostName.Value) } };
    }

    /// <summary>
    /// Returns the host name that a listener's certificate must contain for a client that connected to this local address.
    /// </summary>
    public string CertifiedHostOf(string listener, PeerAddress local) =>
        Configured(AllListeners.First(spec => spec.Name == listener)) is { NamesHost: true } named ? named.Address.Host
        : ListenerSpec.IsLoopback(local.Host) ? "localhost"
        : HostName.Value;

    /// <summary>
    /// Disables the initial rebalance delay by default for a standalone node on loopback. On a developer's machine, no other group member
    /// is about to join.
    /// </summary>
    public NodeConfig WithOwnDefaults(NodeConfig config) =>
        MakesItsOwnCluster && Listeners.All(own => ListenerSpec.IsLoopback(own.Address.Host))
            ? config.WithDefault("group.initial.rebalance.delay.ms", "0", "default of a standalone node on loopback")
            : config;

    /// <summary>Returns the normalized absolute path by which directories are compared.</summary>
    public static string FullPathOf(string directory, string baseDirectory) =>
        Path.TrimEndingDirectorySeparator(Path.GetFullPath(directory, baseDirectory));

    /// <summary>Parses and validates a node's settings. Throws <see cref="BrokerConfigurationException"/> if they are invalid.</summary>
    /// <param name="kinds">The listener kinds of the node's modules.</param>
    public static NodeSettings From(NodeConfig config, string baseDirectory, params IEnumerable<ListenerKind> kinds)
    {
        var roles = config.ProcessRoles;
        var (isBroker, isController) = (
            roles.Contains("broker", StringComparer.Ordinal),
            roles.Contains("controller", StringComparer.Ordinal)
        );
        var directories = config.LogDirectories.Select(path => FullPathOf(path, baseDirectory)).ToList();
        if (directories.Count == 0)
            throw new BrokerConfigurationException("log.dirs must list at least one directory.");
        if (directories.GroupBy(path => path, StringComparer.Ordinal).FirstOrDefault(group => group.Skip(1).Any()) is { } twice)
            throw new BrokerConfigurationException($"log.dirs lists {twice.Key} more than once.");
        var metadata = config.MetadataLogDir is { Length: > 0 } named ? FullPathOf(named, baseDirectory) : directories[0];
        var isApart = !directories.Remove(metadata);
        // A controller has no partitions, so it needs no default directory for them.
        if (!isBroker && !config.IsGiven("log.dirs") && !config.IsGiven("log.dir"))
            directories.Clear();
        var quorum = QuorumSettings.From(config);
        var all = Parse(config, "listeners");
        var controllerListeners = all.Where(spec => quorum.ListenerNames.Contains(spec.Name, StringComparer.Ordinal)).ToList();
        var listeners = all.Except(controllerListeners).ToList();
        CheckProtection(config);
        _ = AuthorizerSettings.PolicyOf(config);
        if (isBroker && CordonedDirectories.FaultOf(config.Text(CordonedDirectories.Key), config) is { } fault)
            throw new BrokerConfigurationException(fault);
        var advertised = Parse(config, "advertised.listeners");
        var settings = new NodeSettings(
            config.NodeId,
            [metadata, .. directories],
            isBroker,
            isController,
            listeners,
            controllerListeners,
            advertised,
            quorum
        )
        {
            KeepsMetadataApart = isApart,
            ProtocolListeners =
            [
                .. from kind in kinds where isBroker && !kind.IsHttp from spec in Parse(config, kind, listeners) select (kind, spec),
            ],
            Protocols = ListenerRules.ReadProtocols(config),
            HostName = config.HostName,
            PortForwarders = config.PortForwarders,
            InterBrokerListener = (config.InterBrokerListenerName ?? config.SecurityInterBrokerProtocol ?? "PLAINTEXT").ToUpperInvariant(),
            JournalBytesMax = config.JournalBytesMax,
            UsesDirectIo = config.JournalDirectIoEnable,
            RecoveryThreads = config.NumRecoveryThreadsPerDataDir,
            Bucket = isBroker ? BucketSettings.From(config, baseDirectory) : null,
            BaseDirectory = baseDirectory,
        };
        if (ListenerRules.FaultOf(settings, config) is { } misfit)
            throw new BrokerConfigurationException(misfit);
        return isBroker ? settings with { Gateway = GatewaySettings.From(config, settings) } : settings;
    }

    private static IReadOnlyList<ListenerSpec> Parse(NodeConfig config, ListenerKind kind, List<ListenerSpec> listeners)
    {
        var names = listeners.ConvertAll(listener => listener.Name);
        var specs = Parse(config, kind.Key);
        if (specs.FirstOrDefault(spec => !names.Contains(spec.Name)) is { } unknown)
            throw new BrokerConfigurationException(
                $"{kind.Key} has the name {unknown.Name}, but must name the listener whose TLS and users it shares: "
                    + $"{string.Join(" or ", names)}."
            );
        return specs;
    }

    private static IReadOnlyList<ListenerSpec> Parse(NodeConfig config, string key) =>
        ListenerSpec.TryParseList(key, config.List(key), out var fault) ?? throw new BrokerConfigurationException(fault!);

    /// <summary>
    /// Rejects unsupported policy and quota plugins instead of ignoring them, because the operator relies on their protection.
    /// </summary>
    private static void CheckProtection(NodeConfig config)
    {
        foreach (var (key, promise) in Protections)
        {
            if (config.Text(key) is { Length: > 0 } value)
                throw new BrokerConfigurationException(
                    $"{key} is {value}, but {promise}. Remove the setting to run without this protection."
                );
        }
    }
}

/// <summary>Thrown for an invalid configuration. The message is a plain sentence intended for the operator.</summary>
public sealed class BrokerConfigurationException(string message) : Exception(message);
