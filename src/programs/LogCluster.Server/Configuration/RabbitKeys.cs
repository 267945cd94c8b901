using System.IO.Enumeration;
using LogCluster.Rules.Patterns;

namespace LogCluster.Server.Configuration;

/// <summary>Classifies how LogCluster handles each RabbitMQ setting, by key and value. The first matching rule applies.</summary>
internal static class RabbitKeys
{
    public const string PrometheusPlugin = "rabbitmq_prometheus";

    /// <summary>Other spellings of supported keys.</summary>
    private static readonly Dictionary<string, string> Aliases = new(StringComparer.Ordinal)
    {
        ["management.load_definitions"] = "load_definitions",
        ["definitions.local.path"] = "load_definitions",
        ["tcp_listeners"] = "listeners.tcp.default",
        ["management.listener.port"] = "management.tcp.port",
        ["management.listener.ip"] = "management.tcp.ip",
    };

    /// <summary>
    /// The classification rules. Each lists space-separated keys, where * matches any text. A rule without a predicate matches every value.
    /// </summary>
    private static readonly (RabbitEffect Effect, string Keys, Func<string, bool>? Accepts)[] Rows =
    [
        (RabbitEffect.Applied, "default_user default_pass default_vhost cluster_name load_definitions data_dir mnesia_base", IsText),
        (RabbitEffect.Applied, "default_user_tags.*", OneOf("true false")),
        (RabbitEffect.Applied, "default_permissions.configure default_permissions.read default_permissions.write", IsPattern),
        (RabbitEffect.Applied, "consumer_timeout", value => ulong.TryParse(value, provider: null, out _)),
        (RabbitEffect.Applied, "listeners.tcp.* listeners.ssl.* node_port node_ip_address", IsText),
        (RabbitEffect.Applied, "management.tcp.port management.tcp.ip management.ssl.port management.ssl.ip", IsText),
        (RabbitEffect.Applied, "default_queue_type", OneOf("classic quorum")),
        (RabbitEffect.Applied, "plugin", OneOf(PrometheusPlugin)),
        (RabbitEffect.Applied, "prometheus.tcp.port prometheus.tcp.ip prometheus.tcp.listener", value => value.Length > 0),
        (RabbitEffect.Applied, "prometheus.return_per_object_metrics", OneOf("true false")),
        (RabbitEffect.Applied, "listeners.tcp", OneOf("none")),
        (RabbitEffect.Applied, "auth_mechanisms.*", OneOf("PLAIN AMQPLAIN EXTERNAL")),
        (RabbitEffect.Applied, "ssl_cert_login_from", OneOf("common_name distinguished_name")),
        (RabbitEffect.Applied, OfTls("certfile keyfile cacertfile password"), IsText),
        (RabbitEffect.Applied, OfTls("verify"), OneOf("verify_peer verify_none")),
        (RabbitEffect.Applied, OfTls("fail_if_no_peer_cert"), OneOf("true false")),
        (RabbitEffect.Applied, OfTls("versions.*"), OneOf("tlsv1.2 tlsv1.3")),
        (RabbitEffect.Applied, OfTls("ciphers.*"), value => value.StartsWith("TLS_", StringComparison.Ordinal)),
        (RabbitEffect.Default, "loopback_users listeners.ssl ssl_options anonymous_login_user", OneOf("none []")),
        (RabbitEffect.Default, "loopback_users.* management.listener.ssl ssl proxy_protocol ssl_options.crl_check", OneOf("false")),
        (RabbitEffect.Default, "management.oauth_enabled management.disable_basic_auth management.restrictions.*", OneOf("false")),
        (RabbitEffect.Default, "auth_backends.*", OneOf("internal rabbit_auth_backend_internal")),
        (RabbitEffect.Default, "password_hashing_module", OneOf("rabbit_password_hashing_sha256")),
        (RabbitEffect.Default, "definitions.import_backend", OneOf("local_filesystem")),
        (RabbitEffect.Default, "log.console", OneOf("true")),
        (RabbitEffect.Default, "plugin", OneOf("rabbitmq_management rabbitmq_management_agent rabbitmq_auth_mechanism_ssl")),
        (RabbitEffect.Default, "plugin", OneOf("rabbitmq_delayed_message_exchange rabbitmq_consistent_hash_exchange")),
        (RabbitEffect.Default, "prometheus.authentication.enabled", OneOf("false")),
        (RabbitEffect.Default, "prometheus.path", OneOf("/metrics")),
        // The default discovery backend finds only the listed peers. Other options of cluster_formation only tune the discovery.
        (
            RabbitEffect.Default,
            "cluster_formation.peer_discovery_backend",
            OneOf("classic classic_config rabbit_peer_discovery_classic_config")
        ),
        (RabbitEffect.Clusters, "cluster_formation.peer_discovery_backend cluster_formation.classic_config.nodes*", null),
        (RabbitEffect.Clusters, "cluster_formation cluster_nodes", null),
        // Without these, the node is stricter or differs only in tuning.
        (RabbitEffect.Ignored, "auth_mechanisms.*", OneOf("ANONYMOUS")),
        (RabbitEffect.Ignored, OfTls("versions.*"), OneOf("tlsv1 tlsv1.1")),
        (RabbitEffect.Ignored, OfTls("depth honor_* *_renegotiat* reuse_sessions log_* bypass_pem_cache"), null),
        (RabbitEffect.Ignored, OfTls("*_timeout backlog compress max_keepalive"), null),
        (RabbitEffect.Ignored, "ssl_handshake_timeout ssl_allow_poodle_attack anonymous_login_* auth_cache.*", null),
        (RabbitEffect.Ignored, "definitions.skip_if_unchanged definitions.hashing.* management.listener.server.*", null),
        // Authentication, authorization and encryption.
        (RabbitEffect.Rejected, "default_user* default_pass* default_permissions* load_definitions definitions* loopback_users*", null),
        (RabbitEffect.Rejected, "auth_* credential_validator* password_hashing_module trust_store.* proxy_protocol", null),
        (RabbitEffect.Rejected, "listener* node_port ssl* management.ssl.* management_ssl_* management.listener.* tcp_config", null),
        (RabbitEffect.Rejected, "management.oauth_* oauth_* *disable_basic_auth *restrictions* password_file username_file", null),
        (RabbitEffect.Rejected, "rabbitmq_auth_* rabbitmq_trust_store", null),
        // Other protocols and plugins, whose ports stay closed.
        (RabbitEffect.Ignored, "mqtt.* stomp.* stream.* web_* prometheus.* federation.* shovel.* event_exchange.* tracing.* aws.*", null),
        // Logging, statistics and the management UI.
        (RabbitEffect.Ignored, "log.* collect_statistics* management.* management_* http_dispatch.* sysmon_handler.* product.*", null),
        // Limits, networking and queue defaults.
        (RabbitEffect.Ignored, "*_max *_max_per_* max_message_size heartbeat *_timeout num_acceptors.* tcp_listen_options*", null),
        (RabbitEffect.Ignored, "socket_writer.* reverse_dns_lookups default_limits.* default_policies.* default_queue_type", null),
        (RabbitEffect.Ignored, "deprecated_features.* exchange_types.* message_interceptors.* runtime_parameters.* default_vhost", null),
        // Erlang, memory, storage and replication.
        (RabbitEffect.Ignored, "erlang.* distribut* net_ticktime nodename node_tags.* hipe_compile background_gc_* delegate_count", null),
        (RabbitEffect.Ignored, "vm_memory_* total_memory_* memory_monitor_interval disk_free_limit.* default_worker_pool_size", null),
        (RabbitEffect.Ignored, "cluster_* queue_* classic_queue.* quorum_queue.* raft.* mirroring_* mnesia_* metadata_store.*", null),
        (RabbitEffect.Ignored, "vhost_restart_strategy prevent_startup_if_node_was_reset credentials_obfuscation.* motd_file", null),
    ];

    public static RabbitSetting Normalized(RabbitSetting setting) =>
        setting with
        {
            Key = Aliases.GetValueOrDefault(setting.Key, setting.Key),
        };

    /// <summary>Returns the effect of a normalized setting.</summary>
    public static RabbitEffect EffectOf(RabbitSetting setting) =>
        Array
            .Find(Rows, row =>
                row.Keys.Split(' ').Any(keys => FileSystemName.MatchesSimpleExpression(keys, setting.Key))
                && row.Accepts?.Invoke(setting.Value) != false
            )
            .Effect;

    /// <summary>
    /// Returns whether a value is usable plain text. RabbitMQ would decrypt an encrypted value. Complex Erlang terms are read as empty.
    /// </summary>
    private static bool IsText(string value) => value is not ("" or "none") && !value.StartsWith("encrypted:", StringComparison.Ordinal);

    private static bool IsPattern(string value) => BoundedRegex.TryParse(value, out _, out _);

    private static Func<string, bool> OneOf(string values) => value => values.Split(' ').Contains(value, StringComparer.Ordinal);

    private static string OfTls(string options) =>
        string.Join(' ', options.Split(' ').Select(option => $"ssl_options.{option} management.ssl.{option}"));
}

/// <summary>How LogCluster handles a RabbitMQ setting.</summary>
internal enum RabbitEffect
{
    /// <summary>An unrecognized setting. It prevents startup if it is in rabbitmq.conf, as in RabbitMQ, and is otherwise ignored.</summary>
    Unknown,
    Applied,

    /// <summary>A setting that matches LogCluster's default behavior.</summary>
    Default,

    /// <summary>An unsupported setting, which is ignored and logged.</summary>
    Ignored,

    /// <summary>An unsupported security setting, which prevents startup.</summary>
    Rejected,

    /// <summary>A peer discovery setting, which prevents startup unless a controller quorum is configured.</summary>
    Clusters,
}
