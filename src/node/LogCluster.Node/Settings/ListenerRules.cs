using LogCluster.Metadata.Configuration;
using LogCluster.Security.Settings;

namespace LogCluster.Node.Settings;

/// <summary>Validates a node's roles, listeners and controller settings against each other, by Kafka's rules.</summary>
internal static class ListenerRules
{
    private const string MapKey = "listener.security.protocol.map";
    private const string InterBrokerKey = "inter.broker.listener.name";

    /// <summary>
    /// Parses the security protocol of each listener. Throws <see cref="BrokerConfigurationException"/> for a malformed or conflicting
    /// entry.
    /// </summary>
    public static SortedDictionary<string, SecurityProtocol> ReadProtocols(NodeConfig config)
    {
        var protocols = new SortedDictionary<string, SecurityProtocol>(StringComparer.Ordinal);
        foreach (var entry in ConfigDefinition.SplitList(config.ListenerSecurityProtocolMap ?? ""))
        {
            if (
                entry.Split(':', StringSplitOptions.TrimEntries) is not [var name, var value]
                || SecurityProtocol.Find(value) is not { } protocol
            )
                throw new BrokerConfigurationException(
                    $"{MapKey} has {entry}, but requires NAME:PROTOCOL with a protocol of {string.Join(", ", SecurityProtocol.All)}."
                );
            if (protocols.TryGetValue(name.ToUpperInvariant(), out var earlier) && earlier != protocol)
                throw new BrokerConfigurationException($"{MapKey} gives {name} two protocols, {earlier} and {protocol}.");
            protocols[name.ToUpperInvariant()] = protocol;
        }

        return protocols;
    }

    /// <summary>Validates the listener configuration. Returns the first error message, or null if it is valid.</summary>
    public static string? FaultOf(NodeSettings node, NodeConfig config) =>
        OfProtocols(node, config)
            .Concat(OfRoles(node))
            .Concat(OfQuorum(node, config))
            .Concat(OfPorts(node))
            .Concat(OfAdvertised(node))
            .Concat(OfInterBrokerListener(node, config))
            .Concat(OfClientAuth(node, config))
            .FirstOrDefault();

    private static IEnumerable<string> OfProtocols(NodeSettings node, NodeConfig config)
    {
        // A broker connects to the listeners of the controllers, so their protocol counts there, too.
        var used = node.AllListeners.Select(listener => listener.Name).Concat(node.Quorum.ListenerNames).ToList();
        var mentioned = node
            .Advertised.Select(spec => spec.Name)
            .Concat(node.IsBroker && config.IsGiven(InterBrokerKey) ? [node.InterBrokerListener] : []);
        foreach (var name in used.Concat(mentioned))
        {
            // Without a map the listeners of controllers are plain, as in Kafka, unless another listener is protected.
            var isImplied =
                !config.IsGiven(MapKey)
                && node.Quorum.ListenerNames.Contains(name, StringComparer.Ordinal)
                && used.TrueForAll(other => node.ProtocolOf(other) == SecurityProtocol.Plaintext);
            if (!isImplied && !node.Protocols.ContainsKey(name))
                yield return $"The listener {name} has no entry in {MapKey}.";
        }

        var own = node.AllListeners.Select(listener => listener.Name);
        foreach (var name in config.EarlyStartListeners.Except(own, StringComparer.OrdinalIgnoreCase))
            yield return $"early.start.listeners lists {name}, which is not among the listeners.";
    }

    /// <summary>
    /// Rejects <c>ssl.client.auth</c> with a misspelled listener prefix. Kafka ignores such a key, and then accepts clients without a
    /// certificate.
    /// </summary>
    private static IEnumerable<string> OfClientAuth(NodeSettings node, NodeConfig config)
    {
        var own = node.AllListeners.Select(listener => listener.Name.ToLowerInvariant()).ToList();
        if (config.IsGiven(HttpListenerAddress.Key))
            own.Add("http");
        var exact = own.Concat(node.Protocols.Keys.Select(name => name.ToLowerInvariant())).ToList();
        foreach (var (key, value) in config.OfListeners)
        {
            if (ForeignKeys.FindSecurityKey(key) is not { Name: "ssl.client.auth" } known)
                continue;
            var scope = ForeignKeys.ScopeOf(key, known);
            if (!exact.Contains(scope, StringComparer.Ordinal) && own.Find(name => Blurred(name) == Blurred(scope)) is { } meant)
            {
                yield return $"{key} ({value.Origin}) matches no listener. Use listener.name.{meant}.{known.Name}; in an environment "
                    + "variable, __ stands for an underscore and ___ for a hyphen.";
            }
        }

        static string Blurred(string name) => name.ToLowerInvariant().Replace('_', '.').Replace('-', '.');
    }

    private static IEnumerable<string> OfRoles(NodeSettings node)
    {
        if (!node.IsBroker && !node.IsController)
            yield return "process.roles must contain broker, controller, or both.";
        if (node.IsBroker && node.Listeners.Count == 0)
            yield return "listeners must contain at least one client listener.";
        if (!node.IsBroker && node.Listeners is [var forClients, ..])
        {
            yield return $"A controller-only node cannot have client listeners, but listeners contains {forClients.Name}, which is not in "
                + "controller.listener.names.";
        }

        if (!node.IsController && node.ControllerListeners is [var forControllers, ..])
            yield return $"A broker-only node cannot have controller listeners, but listeners contains {forControllers.Name}.";
        if (!node.IsController && node.Quorum.JoinsByItself)
            yield return "controller.quorum.auto.join.enable requires the controller role in process.roles.";
    }

    private static IEnumerable<string> OfQuorum(NodeSettings node, NodeConfig config)
    {
        const string Keys = "controller.quorum.voters or controller.quorum.bootstrap.servers";
        var quorum = node.Quorum;
        if (quorum.IsAlone)
        {
            if (!(node.IsBroker && node.IsController))
                yield return $"A broker-only or controller-only node requires {Keys}.";
            // Each node of such a cluster would otherwise start as a cluster of its own.
            if (quorum.JoinsByItself || config.IsGiven("controller.quorum.voters") || config.IsGiven("controller.quorum.bootstrap.servers"))
                yield return $"This node has cluster settings, but no controllers. List them in {Keys}.";
            if (ZooKeeperSettings.AreGiven(config) && !ZooKeeperSettings.DescribeSingleBroker(config))
            {
                yield return "zookeeper.connect is not supported: the nodes themselves are the controllers. For a single node, remove it, "
                    + "or set broker.id=1 and offsets.topic.replication.factor=1. "
                    + $"A cluster of several nodes requires {Keys} instead.";
            }

            yield break;
        }

        if (quorum.ListenerNames.Count == 0)
            yield return "controller.listener.names must list the controller listeners.";
        var own = node.ControllerListeners.Select(listener => listener.Name);
        if (node.IsController && quorum.ListenerNames.Except(own, StringComparer.Ordinal).FirstOrDefault() is { } missing)
            yield return $"listeners must contain {missing}, because it is in controller.listener.names.";
        if (quorum.StaticVoters.Count > 0 && node.IsController != quorum.StaticVoters.Any(voter => voter.Id == node.Self))
        {
            yield return node.IsController
                ? $"controller.quorum.voters does not list node {node.Self}, which is a controller."
                : $"controller.quorum.voters lists node {node.Self}, which is not a controller.";
        }

        foreach (var twice in quorum.StaticVoters.GroupBy(voter => voter.Id).Where(group => group.Skip(1).Any()))
            yield return $"controller.quorum.voters lists node {twice.Key} more than once.";
    }

    /// <summary>Reports port conflicts. Two listeners may share a port only if one uses IPv4 and the other IPv6 (KIP-797).</summary>
    private static IEnumerable<string> OfPorts(NodeSettings node) =>
        from listener in node.AllListeners
        where listener.Address.Port != 0
        group listener by listener.Address.Port into sharing
        where sharing.Skip(1).Any()
        where sharing.ToList() is not [{ Numeric: { } first }, { Numeric: { } second }] || first.AddressFamily == second.AddressFamily
        select $"The listeners {string.Join(" and ", sharing.Select(listener => listener.Name))} have the same port {sharing.Key}.";

    private static IEnumerable<string> OfAdvertised(NodeSettings node)
    {
        foreach (var spec in node.Advertised)
        {
            // One file often serves brokers and controllers, so a broker ignores an entry for controllers.
            var isForControllers = node.Quorum.ListenerNames.Contains(spec.Name, StringComparer.Ordinal);
            if (node.IsBroker && !isForControllers && node.Listeners.All(listener => listener.Name != spec.Name))
                yield return $"advertised.listeners lists {spec.Name}, which is not among the listeners.";
            if (spec.IsOnAnyAddress)
            {
                yield return $"advertised.listeners sends clients to {spec.Address}, which other machines cannot reach. Specify the host "
                    + $"name, such as {spec.Name}://node1:{spec.Address.Port}, or remove the setting.";
            }
        }

        // A lone node tells each client the address by which it connected.
        if (node.Quorum.IsAlone)
            yield break;
        foreach (var listener in node.Listeners.Where(listener => node.Advertised.Count == 0 && listener.Address.Host == "0.0.0.0"))
        {
            yield return $"The listener {listener.Name} is on 0.0.0.0, which cannot be advertised. Specify the host name in "
                + $"advertised.listeners, such as {listener.Name}://node1:{listener.Address.Port}.";
        }

        foreach (var listener in node.Listeners.Select(node.Configured).Where(spec => spec.Address.Port == 0 && !node.MakesItsOwnCluster))
            yield return $"The listener {listener.Name} has port 0, but the other nodes must know its port. Specify a fixed port.";
    }

    private static IEnumerable<string> OfInterBrokerListener(NodeSettings node, NodeConfig config)
    {
        var name = node.InterBrokerListener;
        if (config.IsGiven(InterBrokerKey) && config.IsGiven("security.inter.broker.protocol"))
            yield return $"Only one of {InterBrokerKey} and security.inter.broker.protocol can be set.";
        if (config.IsGiven(InterBrokerKey) && node.Quorum.ListenerNames.Contains(name, StringComparer.Ordinal))
            yield return $"{InterBrokerKey} is {name}, which is a controller listener.";
        if (
            !config.IsGiven(InterBrokerKey)
            && node.IsBroker
            && name != SecurityProtocol.Plaintext.Name
            && (node.ProtocolOf(name).Name != name || node.Listeners.All(listener => listener.Name != name))
        )
            yield return $"security.inter.broker.protocol is {name}, but no listener has this name and protocol.";
        if (!node.IsBroker || (node.Quorum.IsAlone && !config.IsGiven(InterBrokerKey)))
            yield break;
        var (offered, source) = node.Advertised.Count > 0 ? (node.Advertised, "advertised.listeners") : (node.Listeners, "listeners");
        if (offered.All(listener => listener.Name != name))
            yield return $"The inter-broker listener {name} is not among {source}. Set {InterBrokerKey}.";
    }
}
