using System.Collections;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Node.Logging;
using Microsoft.Extensions.Logging;

namespace LogCluster.Server.Configuration;

/// <summary>
/// Reads settings from environment variables. For example, <c>log.retention.ms</c> is set by <c>LOGCLUSTER_LOG_RETENTION_MS</c>,
/// <c>KAFKA_CFG_LOG_RETENTION_MS</c> (Bitnami image) or <c>KAFKA_LOG_RETENTION_MS</c> (Apache and Confluent images), in that order of
/// precedence.
/// </summary>
internal static partial class EnvironmentSettings
{
    private const string Prefix = "LOGCLUSTER_";
    private const string KafkaPrefix = "KAFKA_";
    private const string BitnamiPrefix = "KAFKA_CFG_";

    /// <summary>
    /// The LOGCLUSTER_ environment variables that are not settings: the configuration file path, and variables for images, logctl and
    /// tests.
    /// </summary>
    private static readonly string[] NotKeys =
    [
        "LOGCLUSTER_CONFIG",
        "LOGCLUSTER_VERSION",
        "LOGCLUSTER_CONTAINER",
        "LOGCLUSTER_BOOTSTRAP",
        "LOGCLUSTER_CONTEXT",
        "LOGCLUSTER_COMMAND_CONFIG",
        "LOGCLUSTER_USER",
        "LOGCLUSTER_PASSWORD",
        "LOGCLUSTER_SASL_MECHANISM",
        "LOGCLUSTER_SCHEMA_REGISTRY",
        "LOGCLUSTER_GOLDEN",
        "LOGCLUSTER_UPDATE_SNAPSHOTS",
    ];

    /// <summary>Environment variables of Kafka's scripts and image that concern the JVM, its logging or the installation.</summary>
    private static readonly string[] KafkaNotKeys =
    [
        "KAFKA_VERSION",
        "KAFKA_HOME",
        "KAFKA_DEBUG",
        "KAFKA_HEAP_OPTS",
        "KAFKA_OPTS",
        "KAFKA_JVM_PERFORMANCE_OPTS",
        "KAFKA_GC_LOG_OPTS",
        "KAFKA_JMX_OPTS",
        "KAFKA_JMX_HOSTNAME",
        "KAFKA_JMX_PORT",
        "KAFKA_LOG4J_OPTS",
        "KAFKA_LOG4J_ROOT_LOGLEVEL",
        "KAFKA_LOG4J_LOGGERS",
        "KAFKA_TOOLS_LOG4J_LOGLEVEL",
    ];

    /// <summary>The settings for which the container images treat an empty value as unset.</summary>
    private static readonly string[] NeverEmpty = ["listeners", "advertised.listeners", "log.dirs"];

    /// <summary>
    /// Reads the settings from the environment; later values override earlier values. Unknown names with the Bitnami or LogCluster prefix
    /// are included, so that they are reported as typos.
    /// </summary>
    public static List<ConfigValue> Read(IDictionary environment) =>
        [
            .. OfKafka(environment)
                .Where(IsKnown)
                .Concat(Of(environment, BitnamiPrefix, []).Select(WithProtocolAsListener))
                .Where(value => value.Value is not "" || !NeverEmpty.Contains(value.Key)),
            .. Of(environment, Prefix, NotKeys).OrderBy(IsKnown).Select(WithOwnPrefix),
        ];

    /// <summary>Lists the <c>KAFKA_</c> variables that name no setting, each with the nearest key. They are ignored, as in Kafka.</summary>
    public static IReadOnlyList<string> Ignored(IDictionary environment) =>
        [
            .. OfKafka(environment)
                .Where(value => !IsKnown(value))
                .Select(value => $"{value.Origin} (the nearest known key is {ConfigTable.Nearest(ConfigScope.Broker, value.Key)})"),
        ];

    private static IEnumerable<ConfigValue> OfKafka(IDictionary environment) =>
        Of(environment, KafkaPrefix, KafkaNotKeys)
            .Where(value => !value.Origin.StartsWith(BitnamiPrefix, StringComparison.Ordinal) && !ContainerImages.Reads(value.Origin));

    public static void LogIgnored(IDictionary environment, ILoggerFactory logging)
    {
        if (Ignored(environment) is { Count: > 0 } names)
            LogVariablesIgnored(logging.CreateLogger(LogLevels.NameOf(LogArea.Node)), string.Join(", ", names));
    }

    private static IEnumerable<ConfigValue> Of(IDictionary environment, string prefix, string[] notKeys) =>
        environment
            .Keys.OfType<string>()
            .Where(name => name.StartsWith(prefix, StringComparison.Ordinal) && !notKeys.Contains(name))
            .Where(name => !IsServiceLink(name[prefix.Length..].Split('_'), environment[name] as string ?? ""))
            .Order(StringComparer.Ordinal)
            .Select(name => new ConfigValue(KeyOf(name[prefix.Length..]), environment[name] as string, ConfigSource.StaticBroker, name));

    /// <summary>Converts an environment variable name to a setting name. Two underscores stand for one, and three for a hyphen.</summary>
    private static string KeyOf(string name) =>
        name.ToLowerInvariant()
            .Replace('_', '.')
            .Replace("...", "-", StringComparison.Ordinal)
            .Replace("..", "_", StringComparison.Ordinal);

    /// <summary>
    /// Adds the <c>logcluster.</c> prefix where required, so that <c>LOGCLUSTER_LOG_LEVEL</c> sets <c>logcluster.log.level</c>. The full
    /// name, <c>LOGCLUSTER_LOGCLUSTER_LOG_LEVEL</c>, wins.
    /// </summary>
    private static ConfigValue WithOwnPrefix(ConfigValue value) =>
        ConfigTable.Find(ConfigScope.Broker, $"logcluster.{value.Key}") is { } own ? value with { Key = own.Name } : value;

    /// <summary>Restores the underscore in the listener names SASL_SSL and SASL_PLAINTEXT, as Bitnami's image does.</summary>
    private static ConfigValue WithProtocolAsListener(ConfigValue value)
    {
        var key = value
            .Key.Replace("listener.name.sasl.ssl.", "listener.name.sasl_ssl.", StringComparison.Ordinal)
            .Replace("listener.name.sasl.plaintext.", "listener.name.sasl_plaintext.", StringComparison.Ordinal);
        // Otherwise the listener is called SASL, and ssl begins its key.
        return ForeignKeys.Contains(key) ? value with { Key = key } : value;
    }

    private static bool IsKnown(ConfigValue value) =>
        ConfigTable.Find(ConfigScope.Broker, value.Key) is not null || ForeignKeys.Contains(value.Key);

    /// <summary>
    /// Returns whether an environment variable is a Kubernetes service link. Kubernetes gives every container the address of each service
    /// in variables that begin with the name of the service, such as <c>LOGCLUSTER_UI_PORT_80_TCP</c> for logcluster-ui.
    /// </summary>
    /// <param name="words">The parts of the name after the prefix.</param>
    public static bool IsServiceLink(string[] words, string value) =>
        words switch
        {
            ["PORT"] or [.., "SERVICE", "HOST"] => true,
            [.., "PORT", _, "TCP" or "UDP" or "SCTP"] or [.., "PORT", _, "TCP" or "UDP" or "SCTP", "ADDR" or "PORT" or "PROTO"] => true,
            _ when words.Zip(words.Skip(1)).Contains(("SERVICE", "PORT")) => true,
            // With a plain number it is a mistyped setting.
            [.., "PORT"] => value.Split("://") is ["tcp" or "udp" or "sctp", _],
            _ => false,
        };

    [LoggerMessage(
        EventId = EventIds.VariablesIgnored,
        Level = LogLevel.Warning,
        Message = "Ignored environment variables that match no setting: {Names}"
    )]
    private static partial void LogVariablesIgnored(ILogger logger, string names);
}
