using System.Collections;
using LogCluster.Amqp.Management;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Node.Logging;
using LogCluster.Node.Settings;
using LogCluster.Rules;
using Microsoft.Extensions.Logging;

namespace LogCluster.Server.Configuration;

/// <summary>
/// Does what <see cref="RabbitSettings"/> ask for, on a node with a listener for AMQP. It names each one that it does not serve, and
/// refuses one that protects something. Its calls throw <see cref="BrokerConfigurationException"/> with one plain sentence.
/// </summary>
internal sealed partial class RabbitImage
{
    public const string ListenersKey = "amqp.listeners";

    private const string Guest = "guest";
    private const string AuthorizerKey = "authorizer.class.name";
    private const string LoginsOrigin = "default for RabbitMQ's users";
    private const string OwnFolder = "logcluster";

    /// <summary>
    /// A key with one of these words may be all that keeps somebody out. A node alone would also lose what a cluster keeps.
    /// </summary>
    private static readonly string[] Protections =
    [
        "ssl",
        "tls",
        "auth",
        "login",
        "loopback",
        "user",
        "pass",
        "credential",
        "permission",
        "trust",
        "restrict",
        "listener",
        "proxy_protocol",
        "definitions",
        "cluster_formation",
        "cluster_nodes",
    ];

    /// <summary>The keys of logging, and of the protocols whose ports stay closed.</summary>
    private static readonly string[] Harmless = ["log.", "mqtt.", "stomp.", "stream.", "web_mqtt.", "web_stomp.", "prometheus."];

    private static readonly string[] ServedPlugins =
    [
        "rabbitmq_management",
        "rabbitmq_management_agent",
        "rabbitmq_delayed_message_exchange",
        "rabbitmq_consistent_hash_exchange",
    ];

    /// <summary>With one of these, the operator has decided who gets in, or other nodes must.</summary>
    private static readonly string[] SecurityKeys =
    [
        AuthorizerKey,
        "listener.security.protocol.map",
        "sasl.enabled.mechanisms",
        "controller.quorum.voters",
        "controller.quorum.bootstrap.servers",
    ];

    /// <summary>The served settings, by the one key that stands for all their spellings.</summary>
    private readonly Dictionary<string, RabbitSetting> _served = new(StringComparer.Ordinal);
    private readonly List<RabbitSetting> _unserved = [];

    private RabbitImage(List<RabbitSetting> settings)
    {
        foreach (var setting in settings.Where(setting => !IsSoAnyway(setting)))
        {
            if (ServedKeyOf(setting) is { } key)
                _served[key] = setting;
            else
                _unserved.Add(setting);
        }
    }

    private bool IsImage => _served.ContainsKey("data_dir");

    /// <summary>Users mount their volume here, or at its parent.</summary>
    private string DataFolder => ValueOf("mnesia_base") ?? Path.Combine(ValueOf("data_dir")!, "mnesia");

    private RabbitSetting? NamedUser => _served.GetValueOrDefault("default_user") ?? _served.GetValueOrDefault("default_pass");

    /// <summary>Null for a node without AMQP: the variables then belong to another program.</summary>
    public static RabbitImage? Find(IDictionary environment, bool hasAmqp) =>
        hasAmqp || environment[RabbitSettings.DataVariable] is string { Length: > 0 }
            ? Explained(() => new RabbitImage(RabbitSettings.Read(environment)))
            : null;

    /// <summary>Whether every port asks for a login because of these settings.</summary>
    public static bool HasAddedLogins(NodeConfig config) => config.Effective(AuthorizerKey).Origin == LoginsOrigin;

    /// <summary>Returns the values that these settings add to <paramref name="given"/>, which override them.</summary>
    public List<ConfigValue> Complete(List<ConfigValue> given)
    {
        bool IsGiven(string key) => given.Exists(value => value.Key == key);

        if (_unserved.Find(Protects) is { } protection)
            throw new BrokerConfigurationException(
                $"LogCluster does not serve {protection.Origin}, and would be less safe without it. Remove it, and see docs/containers.md."
            );
        List<ConfigValue> added = [];
        if (ValueOf("default_vhost") is { } host)
            added.Add(new("amqp.virtual.hosts", host, ConfigSource.StaticBroker, _served["default_vhost"].Origin));
        if (ValueOf("cluster_name") is { } name)
            added.Add(new("logcluster.console.name", name, ConfigSource.StaticBroker, _served["cluster_name"].Origin));
        if ((IsImage || NamedUser is not null || _served.ContainsKey("load_definitions")) && !Array.Exists(SecurityKeys, IsGiven))
            added.AddRange([
                new("listener.security.protocol.map", "PLAINTEXT:SASL_PLAINTEXT", ConfigSource.StaticBroker, LoginsOrigin),
                new("sasl.enabled.mechanisms", "SCRAM-SHA-256,SCRAM-SHA-512", ConfigSource.StaticBroker, LoginsOrigin),
                new(AuthorizerKey, AccessPolicy.ClassName, ConfigSource.StaticBroker, LoginsOrigin),
            ]);
        if (!IsImage)
            return added;
        var port = ValueOf("node_port") ?? "5672";
        var address = port.Contains(':', StringComparison.Ordinal) ? port : $"{ValueOf("node_ip_address")}:{port}";
        added.Add(OfImage(ListenersKey, $"PLAINTEXT://{address}"));
        added.Add(OfImage("amqp.management.listener", $"{ValueOf("management.tcp.ip")}:{ValueOf("management.tcp.port") ?? "15672"}"));
        var own = given.FindLast(value => value.Key is "log.dirs" or "log.dir")?.Value;
        if (own is null)
            added.Add(OfImage("log.dirs", Path.Combine(DataFolder, OwnFolder)));
        if (own is null || own.Contains(ValueOf("mnesia_base") ?? ValueOf("data_dir")!, StringComparison.Ordinal))
            RefuseDataOfRabbit();
        return added;
    }

    /// <summary>What the node makes during its start; null for nothing.</summary>
    public Installation? InstallationFor(NodeConfig config)
    {
        var hasOurLogins = HasAddedLogins(config);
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
                    OwnsCluster = hasOurLogins,
                };
        var files = _served.GetValueOrDefault("load_definitions") is { } setting ? Explained(() => DefinitionsAt(setting)) : [];
        return user is null && files is [] ? null : new(files, user);
    }

    public void LogUnserved(NodeConfig config, ILoggerFactory logging)
    {
        List<string> ofImage = ["mnesia_base", "node_port", "node_ip_address", "management.tcp.port", "management.tcp.ip"];
        if (config.AmqpListeners.Any(listener => listener.EndsWith($":{ValueOf("node_port")}", StringComparison.Ordinal)))
            ofImage.Remove("node_port");
        var names = _unserved
            .Concat(IsImage ? [] : ofImage.Select(_served.GetValueOrDefault).OfType<RabbitSetting>())
            .Select(setting => setting.Origin);
        var log = logging.CreateLogger(LogLevels.NameOf(LogArea.Node));
        if (string.Join(", ", names.Distinct(StringComparer.Ordinal)) is { Length: > 0 } text)
            LogRabbitSettingsUnserved(log, text);
        if (HasAddedLogins(config))
            LogRabbitLoginsRequired(log);
    }

    private static ConfigValue OfImage(string key, string value) =>
        new(key, value, ConfigSource.StaticBroker, "default in the place of RabbitMQ's image");

    /// <summary>True for a setting that asks for what the node does without it.</summary>
    private static bool IsSoAnyway(RabbitSetting setting) =>
        (setting.Key, setting.Value) switch
        {
            ("loopback_users", "none" or "[]") or ("loopback_users.guest", "false") => true,
            ("default_user_tags.administrator", "true") => true,
            ("default_permissions.configure" or "default_permissions.read" or "default_permissions.write", ".*") => true,
            ("management.listener.ssl" or "ssl", "false") or ("listeners.ssl" or "anonymous_login_user", "none") => true,
            ("auth_backends.1", "internal" or "rabbit_auth_backend_internal") => true,
            ("definitions.import_backend", "local_filesystem") or ("log.console", "true") => true,
            ("plugin", var name) => ServedPlugins.Contains(name, StringComparer.Ordinal),
            _ => false,
        };

    private static string? ServedKeyOf(RabbitSetting setting) =>
        setting.Key switch
        {
            // RabbitMQ would decrypt such a value, and Erlang's formats have values that are not read.
            _ when setting.Value is "" or "none" || setting.Value.StartsWith("encrypted:", StringComparison.Ordinal) => null,
            "default_user" or "default_pass" or "default_vhost" or "cluster_name" or "data_dir" or "mnesia_base" => setting.Key,
            "load_definitions" or "management.load_definitions" or "definitions.local.path" => "load_definitions",
            "node_port" or "listeners.tcp.default" or "listeners.tcp.1" or "listeners.tcp.local" or "tcp_listeners" => "node_port",
            "management.tcp.port" or "management.listener.port" => "management.tcp.port",
            "management.tcp.ip" or "management.listener.ip" => "management.tcp.ip",
            "node_ip_address" => setting.Key,
            _ => null,
        };

    private bool Protects(RabbitSetting setting) =>
        setting.Key switch
        {
            // Applications name their login so, and share their variables. But other images make a user of it, in the place of guest.
            "user" or "username" or "pass" or "password" => IsImage
                && NamedUser is null
                && !_served.ContainsKey("load_definitions")
                && setting.Value != Guest,
            "definitions.skip_if_unchanged" => false,
            var key => !Array.Exists(Harmless, start => key.StartsWith(start, StringComparison.Ordinal))
                && Array.Exists(Protections, word => key.Contains(word, StringComparison.Ordinal)),
        };

    /// <summary>
    /// RabbitMQ names each of its folders after its node, such as rabbit@host. A node beside them would seem to have lost all.
    /// </summary>
    private void RefuseDataOfRabbit()
    {
        if (Explained(() => Directory.Exists(DataFolder) ? Directory.GetFileSystemEntries(DataFolder, "*@*") : []) is [var found, ..])
            throw new BrokerConfigurationException(
                $"{found} is data of RabbitMQ, which LogCluster neither reads nor changes. Use a new volume, and logctl migrate rabbitmq."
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
                .Select(file =>
                    (
                        $"{file} ({setting.Origin})",
                        File.ReadAllBytes(file) is var json && json is [0xEF, 0xBB, 0xBF, .. var rest] ? rest : json
                    )
                ),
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
            throw new BrokerConfigurationException($"Cannot read the settings for RabbitMQ: {e.Message}");
        }
    }

    private string? ValueOf(string key) => _served.GetValueOrDefault(key)?.Value;

    [LoggerMessage(
        EventId = EventIds.RabbitSettingsUnserved,
        Level = LogLevel.Warning,
        Message = "These settings of RabbitMQ have no effect here: {Names}"
    )]
    private static partial void LogRabbitSettingsUnserved(ILogger logger, string names);

    [LoggerMessage(
        EventId = EventIds.RabbitLoginsRequired,
        Level = LogLevel.Information,
        Message = "Every port asks for one of RabbitMQ's users. Kafka's clients log in with SASL_PLAINTEXT and SCRAM-SHA-512"
    )]
    private static partial void LogRabbitLoginsRequired(ILogger logger);
}
