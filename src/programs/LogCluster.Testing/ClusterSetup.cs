using LogCluster.Metadata.Configuration;
using LogCluster.Networking;
using LogCluster.Networking.Tcp;
using LogCluster.Rules;
using LogCluster.Security.Sasl;
using LogCluster.Security.Tls;
using LogCluster.Testing.Machines;

namespace LogCluster.Testing;

/// <summary>
/// Turns <see cref="TestClusterOptions"/> into the settings of nodes and clients. Wrong options throw <see cref="ArgumentException"/>.
/// </summary>
internal sealed class ClusterSetup
{
    private const int NodeCountMax = 9;

    /// <summary>
    /// The group heartbeat interval. It cannot be shorter, because librdkafka also uses it as the timeout of its next heartbeat.
    /// </summary>
    private const int HeartbeatIntervalMs = 1_000;

    private readonly TestClusterOptions _options;

    /// <summary>The settings of all nodes that a test cannot override.</summary>
    private readonly Dictionary<string, string> _fixed = new(StringComparer.Ordinal);

    public ClusterSetup(TestClusterOptions options)
    {
        if (FaultOf(options) is { } fault)
            throw new ArgumentException(fault, nameof(options));
        _options = options;
        _fixed["process.roles"] = "broker,controller";
        _fixed["logcluster.cluster.id"] = Uuid.Random(Random.Shared).ToString();
        _fixed["listener.security.protocol.map"] = $"CLIENT:{Protocol},CONTAINER:{Protocol},BROKER:PLAINTEXT,CONTROLLER:PLAINTEXT";
        _fixed["socket.request.max.bytes"] = $"{new TcpNetworkOptions().FrameBytesMax}";
        _fixed["inter.broker.listener.name"] = "BROKER";
        _fixed["controller.listener.names"] = "CONTROLLER";
        // This only turns the registry on: the cluster has one port for all its nodes.
        if (options.UseSchemaRegistry)
            _fixed[RegistryCall.ListenerKey] = "127.0.0.1:0";
        if (options.Users.Count > 0)
        {
            _fixed["sasl.enabled.mechanisms"] = "SCRAM-SHA-256,SCRAM-SHA-512,PLAIN";
            var passwords = options.Users.Select(user => $"{Quoted($"user_{user.Key}")}={Quoted(user.Value)}");
            foreach (var listener in options.HostForContainers is null ? ["client"] : new[] { "client", "container" })
                _fixed[$"listener.name.{listener}.plain.sasl.jaas.config"] =
                    $"org.apache.kafka.common.security.plain.PlainLoginModule required {string.Join(' ', passwords)};";
            _fixed["logcluster.initial.scram.users"] = string.Join(
                ';',
                options.Users.Select(user => ScramNotation.Of(user.Key, user.Value))
            );
        }

        if (options.SuperUser is { } superUser)
        {
            _fixed["authorizer.class.name"] = AccessPolicy.ClassName;
            // Only the listeners between the nodes have anonymous callers.
            _fixed["super.users"] = $"User:ANONYMOUS;User:{superUser}";
        }

        if (options.UseTls)
        {
            using var authority = new CertificateAuthority();
            CaCertificatePem = authority.CertificatePem;
            _fixed["ssl.keystore.type"] = "PEM";
            _fixed["ssl.keystore.key"] = authority.Issue("localhost");
            if (options.HostForContainers is { } host)
                _fixed["listener.name.container.ssl.keystore.key"] = authority.Issue(host);
        }
    }

    public string? CaCertificatePem { get; }

    private string Protocol => (_options.Users.Count > 0 ? "SASL_" : "") + (_options.UseTls ? "SSL" : "PLAINTEXT");

    private static string Quoted(string text) =>
        $"\"{text.Replace(@"\", @"\\", StringComparison.Ordinal).Replace("\"", "\\\"", StringComparison.Ordinal)}\"";

    private static string? FaultOf(TestClusterOptions options) =>
        options switch
        {
            { NodeCount: < 1 or > NodeCountMax } => $"NodeCount is {options.NodeCount}, but must be between 1 and {NodeCountMax}.",
            { RocketMqPort: < 0 or > ushort.MaxValue } => $"RocketMqPort is {options.RocketMqPort}, but must be between 0 and 65535.",
            { SuperUser: { } name } when !options.Users.ContainsKey(name) => $"The super user {name} is not among the users.",
            { HostForContainers: { } host } when Uri.CheckHostName(host) is not (UriHostNameType.Dns or UriHostNameType.IPv4) =>
                $"HostForContainers is \"{host}\", but must be a name or an IPv4 address, without a port.",
            _ when options.Users.Keys.Any(name => name.Length == 0 || name.Any(",;= \"]".Contains)) =>
                "A user name cannot be empty, or contain a space or one of , ; = \" ]",
            _ => null,
        };

    public NodeConfig OfNode(Machine node, IReadOnlyList<Machine> all)
    {
        var listeners = $"CLIENT://{node.ForClients.Address},BROKER://{node.ForBrokers.Address},CONTROLLER://{node.ForControllers.Address}";
        var settings = new Dictionary<string, string>(_fixed, StringComparer.Ordinal)
        {
            ["node.id"] = $"{node.Id}",
            ["listeners"] = listeners,
            ["advertised.listeners"] = listeners,
            ["controller.quorum.voters"] = string.Join(',', all.Select(voter => $"{voter.Id}@{voter.ForControllers.Address}")),
        };
        foreach (var (kind, (local, forContainers)) in node.Protocols)
            settings[kind.Key] = $"CLIENT://{local.Address}" + (forContainers is null ? "" : $",CONTAINER://{forContainers.Address}");
        if (node.ForContainers is { } kafka)
        {
            settings["listeners"] += $",CONTAINER://{kafka.Address}";
            settings["advertised.listeners"] += $",CONTAINER://{AddressForContainers(kafka)}";
        }

        foreach (var (key, value) in _options.Settings)
        {
            if (!settings.TryAdd(key, value))
                throw new ArgumentException($"A test cluster sets {key} itself.");
        }

        foreach (var (key, value) in Defaults())
            settings.TryAdd(key, $"{value}");
        // The data of a test does not outlive the machine, so flushes would only slow it down.
        settings.TryAdd("log.flush.policy", "async");
        // AdvanceClock steps the wall clock, and expects time to pass.
        settings.TryAdd("logcluster.clock.trusted", "true");
        return NodeConfig.TryCreate(
            settings.Select(setting => new ConfigValue(
                setting.Key,
                setting.Value,
                ConfigSource.StaticBroker,
                "TestClusterOptions.Settings"
            )),
            out var fault
        ) ?? throw new ArgumentException(fault);
    }

    /// <summary>Returns the default settings of test nodes, which docs/develop/testing.md lists.</summary>
    private IEnumerable<(string Key, int Value)> Defaults()
    {
        var (replicas, inSync) = (Math.Min(_options.NodeCount, 3), _options.NodeCount < 3 ? 1 : 2);
        yield return ("default.replication.factor", replicas);
        yield return ("min.insync.replicas", inSync);
        yield return ("transaction.state.log.min.isr", inSync);
        yield return ("share.coordinator.state.topic.min.isr", inSync);
        foreach (var topic in (string[])["offsets.topic", "transaction.state.log", "share.coordinator.state.topic"])
        {
            yield return ($"{topic}.replication.factor", replicas);
            yield return ($"{topic}.num.partitions", replicas);
        }

        yield return ("group.initial.rebalance.delay.ms", 0);
        yield return ("group.streams.initial.rebalance.delay.ms", 0);
        foreach (var protocol in (string[])["consumer", "share", "streams"])
        {
            // A partition needs two heartbeats to change its owner.
            yield return ($"group.{protocol}.heartbeat.interval.ms", HeartbeatIntervalMs);
            yield return ($"group.{protocol}.min.heartbeat.interval.ms", HeartbeatIntervalMs);
            yield return ($"group.{protocol}.assignment.interval.ms", 0);
        }

        // A clock step of a week should not delete the records of topics that set no retention.
        yield return ("log.retention.hours", -1);
        yield return ("log.initial.task.delay.ms", 0);
        yield return ("log.retention.check.interval.ms", 1_000);
        yield return ("log.cleaner.backoff.ms", 1_000);
        yield return ("offsets.retention.check.interval.ms", 1_000);
        yield return ("transaction.abort.timed.out.transaction.cleanup.interval.ms", 1_000);
        if (_options.NodeCount == 1)
            yield break;
        yield return ("controller.quorum.election.timeout.ms", 300);
        yield return ("broker.heartbeat.interval.ms", 500);
        yield return ("broker.session.timeout.ms", 3_000);
    }

    /// <summary>Returns the settings for a client, with the keys of librdkafka.</summary>
    public Dictionary<string, string> OfClient(string bootstrapServers, string? user)
    {
        var settings = new Dictionary<string, string>(StringComparer.Ordinal)
        {
            ["bootstrap.servers"] = bootstrapServers,
            ["security.protocol"] = Protocol,
            // Not heartbeat.interval.ms: with it, librdkafka refuses group.protocol=consumer.
            ["auto.commit.interval.ms"] = "100",
        };
        if (CaCertificatePem is not null)
            settings["ssl.ca.pem"] = CaCertificatePem;
        if (LoginOf(user) is not var (name, password))
            return settings;
        settings["sasl.mechanism"] = "SCRAM-SHA-512";
        settings["sasl.username"] = name;
        settings["sasl.password"] = password;
        return settings;
    }

    public PeerAddress AddressForContainers(ReservedPort? port) =>
        _options.HostForContainers is { } host && port is not null
            ? new(host, port.Address.Port)
            : throw new InvalidOperationException("Set TestClusterOptions.HostForContainers, so that containers can reach the cluster.");

    public Uri AmqpUriOf(PeerAddress address, string? user)
    {
        var (name, password) = LoginOf(user) ?? ("guest", "guest");
        return new($"{(_options.UseTls ? "amqps" : "amqp")}://{Uri.EscapeDataString(name)}:{Uri.EscapeDataString(password)}@{address}");
    }

    private (string Name, string Password)? LoginOf(string? user) =>
        (user ?? _options.SuperUser ?? _options.Users.Keys.FirstOrDefault()) is not { } name ? null
        : _options.Users.TryGetValue(name, out var password) ? (name, password)
        : throw new ArgumentException($"{name} is not in TestClusterOptions.Users.", nameof(user));
}
