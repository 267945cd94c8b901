using System.Collections;
using System.Text;
using LogCluster.Amqp.Management;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Node.Logging;
using LogCluster.Node.Settings;
using LogCluster.Rules;
using LogCluster.Security.Sasl;
using Microsoft.Extensions.Logging;

namespace LogCluster.Server.Configuration;

/// <summary>
/// Applies <see cref="RabbitSettings"/> to a node with an AMQP listener. It reports unsupported settings, and rejects those that affect
/// security. Its methods throw <see cref="BrokerConfigurationException"/>.
/// </summary>
internal sealed partial class RabbitImage
{
    public const string ListenersKey = "amqp.listeners";

    private const string Guest = "guest";
    private const string AuthorizerKey = "authorizer.class.name";
    private const string LoginsOrigin = NodeConfig.RabbitSecurityOrigin;
    private const string OwnFolder = "logcluster";

    private static readonly string[] QuorumKeys = ["controller.quorum.voters", "controller.quorum.bootstrap.servers"];

    /// <summary>The settings which show that the operator has configured access control, or that other nodes must connect.</summary>
    private static readonly string[] SecurityKeys =
    [
        AuthorizerKey,
        "listener.security.protocol.map",
        "sasl.enabled.mechanisms",
        .. QuorumKeys,
    ];

    private static readonly (string Theirs, string Ours)[] Equivalents =
    [
        ("default_vhost", "amqp.virtual.hosts"),
        ("cluster_name", "logcluster.console.name"),
        ("default_queue_type", "amqp.default.queue.type"),
        ("prometheus.return_per_object_metrics", "amqp.prometheus.per.object"),
        ("consumer_timeout", "amqp.consumer.timeout.ms"),
    ];

    /// <summary>The supported RabbitMQ settings, by canonical key.</summary>
    private readonly Dictionary<string, RabbitSetting> _served = new(StringComparer.Ordinal);
    private readonly List<RabbitSetting> _unserved = [];

    private RabbitImage(List<RabbitSetting> settings)
    {
        foreach (var setting in settings.Select(RabbitKeys.Normalized))
        {
            var effect = RabbitKeys.EffectOf(setting);
            if (effect == RabbitEffect.Applied)
                _served[setting.Key] = setting;
            else if (effect != RabbitEffect.Default)
                _unserved.Add(setting);
        }

        if (_unserved.Exists(ProtectsMetrics))
            _unserved.AddRange(_served.Remove("plugin", out var plugin) ? [plugin] : []);
    }

    private bool IsImage => _served.ContainsKey("data_dir");

    /// <summary>The RabbitMQ data directory. Users mount their volume here or at its parent.</summary>
    private string DataFolder => ValueOf("mnesia_base") ?? Path.Combine(ValueOf("data_dir")!, "mnesia");

    private RabbitSetting? NamedUser => _served.GetValueOrDefault("default_user") ?? _served.GetValueOrDefault("default_pass");

    /// <summary>
    /// Reads the RabbitMQ settings. Returns null if the node has no AMQP listener and is not in the RabbitMQ replacement image. Any
    /// RabbitMQ environment variables then belong to another application.
    /// </summary>
    public static RabbitImage? Find(IDictionary environment, bool hasAmqp) =>
        hasAmqp || environment[RabbitSettings.DataVariable] is string { Length: > 0 }
            ? Explained(() => new RabbitImage(RabbitSettings.Read(environment)))
            : null;

    /// <summary>Returns the node settings derived from the RabbitMQ settings. Values in <paramref name="given"/> override them.</summary>
    public List<ConfigValue> Complete(List<ConfigValue> given)
    {
        bool IsGiven(string key) => given.Exists(value => value.Key == key);

        var listeners = new RabbitListeners(_served);
        var translatesSecurity = IsImage && !Array.Exists(SecurityKeys, IsGiven) && !IsGiven(ListenersKey);
        if (_unserved.Find(Protects) is { } protection)
            throw new BrokerConfigurationException(
                $"The security setting {protection.Origin} is not supported with this value. "
                    + "Remove it, and see docs/getting-started/containers.md."
            );
        if (!translatesSecurity && listeners.SecuritySetting is { } overridden)
            throw new BrokerConfigurationException(
                $"{overridden.Origin} cannot be combined with LogCluster's own listener or security settings. Use only one of the two."
            );
        if (_unserved.Find(setting => setting.IsFromConf && RabbitKeys.EffectOf(setting) == RabbitEffect.Unknown) is { } unknown)
            throw new BrokerConfigurationException(
                $"{unknown.Origin} is not a known RabbitMQ setting. Correct its spelling, or remove it."
            );
        if (_unserved.Find(setting => setting is { IsFromConf: true, Key: "default_queue_type" }) is { } type)
            throw new BrokerConfigurationException($"{type.Origin} must be classic or quorum.");
        var discovery = _unserved.FindAll(setting => RabbitKeys.EffectOf(setting) == RabbitEffect.Clusters);
        if (discovery.Count > 0 && !Array.Exists(QuorumKeys, IsGiven))
            throw new BrokerConfigurationException(RabbitClusterAdvice.For(discovery));
        List<ConfigValue> added = listeners.Prometheus is { } metrics ? [OfImage("amqp.prometheus.listener", metrics)] : [];
        foreach (var (theirs, ours) in Equivalents)
        {
            if (_served.GetValueOrDefault(theirs) is { } setting)
                added.Add(new(ours, setting.Value, ConfigSource.StaticBroker, setting.Origin));
        }
        if ((IsImage || NamedUser is not null || _served.ContainsKey("load_definitions")) && !Array.Exists(SecurityKeys, IsGiven))
            added.AddRange([
                new("listener.security.protocol.map", listeners.ProtocolMap, ConfigSource.StaticBroker, LoginsOrigin),
                new("sasl.enabled.mechanisms", "SCRAM-SHA-256,SCRAM-SHA-512,PLAIN", ConfigSource.StaticBroker, LoginsOrigin),
                new(
                    "sasl.jaas.config",
                    $"org.apache.kafka.common.security.plain.PlainLoginModule required {PlainServer.ScramUsersOption}=\"true\";",
                    ConfigSource.StaticBroker,
                    LoginsOrigin
                ),
                new("amqp.administrator.manages.cluster", "true", ConfigSource.StaticBroker, LoginsOrigin),
                new(AuthorizerKey, AccessPolicy.ClassName, ConfigSource.StaticBroker, LoginsOrigin),
            ]);
        if (!IsImage)
            return added;
        added.AddRange(
            listeners
                .Settings(opensKafka: Array.Exists(ConfigSources.NetworkKeys, IsGiven))
                .Where(setting => setting.Value is { Length: > 0 })
                .Select(setting => OfImage(setting.Key, setting.Value!))
        );
        var own = given.FindLast(value => value.Key is "log.dirs" or "log.dir")?.Value;
        if (own is null)
            added.Add(OfImage("log.dirs", Path.Combine(DataFolder, OwnFolder)));
        if (own is null || own.Contains(ValueOf("mnesia_base") ?? ValueOf("data_dir")!, StringComparison.Ordinal))
            RefuseDataOfRabbit();
        return added;
    }

    /// <summary>Returns the resources that the node creates at startup; null if there are none.</summary>
    public Installation? InstallationFor(NodeConfig config)
    {
        var hasOurLogins = config.UsesRabbitSecurityDefaults;
        var user =
            NamedUser is null && !hasOurLogins
                ? null
                : new DefaultUser(
                    ValueOf("default_user") ?? Guest,
                    ValueOf("default_pass") ?? Guest,
                    ValueOf("default_vhost") ?? "/",
                    NamedUser?.Origin ?? "The user guest"
                )
                {
                    IsImplied = NamedUser is null,
                    Tags = DefaultTags(),
                    Patterns =
                    [
                        .. Enum.GetValues<PermissionKind>()
                            .Select(kind => ValueOf($"default_permissions.{AclWords.Of(kind)}") ?? CatalogEntry.AnyName),
                    ],
                    OwnsCluster = hasOurLogins,
                };
        var files = _served.GetValueOrDefault("load_definitions") is { } setting ? Explained(() => DefinitionsAt(setting)) : [];
        // An empty definitions directory may be an unmounted volume, which must not admit guest.
        if (NamedUser is null && files is [] && _served.ContainsKey("load_definitions"))
            return null;
        return user is null && files is [] ? null : new(files, user);
    }

    public void LogUnserved(NodeConfig config, ILoggerFactory logging)
    {
        List<string> ofImage =
        [
            "mnesia_base",
            "node_port",
            "node_ip_address",
            "management.tcp.port",
            "management.tcp.ip",
            .. _served.Keys.Where(key => key.StartsWith("listeners.", StringComparison.Ordinal)),
        ];
        if (config.AmqpListeners.Any(listener => listener.EndsWith($":{ValueOf("node_port")}", StringComparison.Ordinal)))
            ofImage.Remove("node_port");
        var names = _unserved
            .Concat(IsImage ? new RabbitListeners(_served).Unused : ofImage.Select(_served.GetValueOrDefault).OfType<RabbitSetting>())
            .Select(setting => setting.Origin);
        var log = logging.CreateLogger(LogLevels.NameOf(LogArea.Node));
        if (string.Join(", ", names.Distinct(StringComparer.Ordinal)) is { Length: > 0 } text)
            LogRabbitSettingsUnserved(log, text);
        if (config.UsesRabbitSecurityDefaults)
            LogRabbitLoginsRequired(log);
    }

    private static ConfigValue OfImage(string key, string value) =>
        new(key, value, ConfigSource.StaticBroker, "default for RabbitMQ image compatibility");

    private List<string> DefaultTags()
    {
        const string Prefix = "default_user_tags.";
        var given = _served.Values.Where(setting => setting.Key.StartsWith(Prefix, StringComparison.Ordinal)).ToList();
        return given is []
            ? [AmqpCatalog.AdministratorTag]
            : [.. given.Where(tag => tag.Value == "true").Select(tag => tag.Key[Prefix.Length..])];
    }

    /// <summary>Returns whether a setting requires authentication or TLS for metrics, so that their port must stay closed.</summary>
    private bool ProtectsMetrics(RabbitSetting setting) =>
        setting.Key is "prometheus.authentication.enabled" or "authentication"
        || (setting.Key.StartsWith("prometheus.ssl.", StringComparison.Ordinal) && !_served.ContainsKey("prometheus.tcp.port"));

    private bool Protects(RabbitSetting setting) =>
        setting.Key switch
        {
            // Applications name their login so, and share their variables. But other images make a user of it, in place of guest.
            "user" or "username" or "pass" or "password" => IsImage
                && NamedUser is null
                && !_served.ContainsKey("load_definitions")
                && setting.Value != Guest,
            _ => RabbitKeys.EffectOf(setting) == RabbitEffect.Rejected,
        };

    /// <summary>
    /// Prevents startup if the volume contains RabbitMQ data directories, such as rabbit@host. Otherwise, the node would appear to have
    /// lost all data.
    /// </summary>
    private void RefuseDataOfRabbit()
    {
        if (Explained(() => Directory.Exists(DataFolder) ? Directory.GetFileSystemEntries(DataFolder, "*@*") : []) is [var found, ..])
            throw new BrokerConfigurationException(
                $"{found} contains RabbitMQ data, which LogCluster neither reads nor changes. Use a new volume, and logctl migrate "
                    + "rabbitmq."
            );
    }

    private static List<(string Origin, byte[] Json)> DefinitionsAt(RabbitSetting setting)
    {
        var path = setting.Value.Trim('"');
        var files = Directory.Exists(path) ? Directory.GetFiles(path, "*.json") : [path];
        return
        [
            .. files
                .Order(StringComparer.Ordinal)
                .Select(file => ($"{file} ({setting.Origin})", Encoding.UTF8.GetBytes(TextFile.Read(file)))),
        ];
    }

    private static T Explained<T>(Func<T> read)
    {
        try
        {
            return read();
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new BrokerConfigurationException($"Cannot read the RabbitMQ settings: {e.Message}");
        }
    }

    private string? ValueOf(string key) => _served.GetValueOrDefault(key)?.Value;

    [LoggerMessage(
        EventId = EventIds.RabbitSettingsUnserved,
        Level = LogLevel.Warning,
        Message = "Ignored unsupported RabbitMQ settings: {Names}"
    )]
    private static partial void LogRabbitSettingsUnserved(ILogger logger, string names);

    [LoggerMessage(
        EventId = EventIds.RabbitLoginsRequired,
        Level = LogLevel.Information,
        Message = "All ports require RabbitMQ user credentials. Kafka clients authenticate with SASL_PLAINTEXT and SCRAM-SHA-512"
    )]
    private static partial void LogRabbitLoginsRequired(ILogger logger);
}
