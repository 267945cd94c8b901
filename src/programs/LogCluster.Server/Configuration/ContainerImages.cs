using System.Collections;
using LogCluster.Metadata.Configuration;
using LogCluster.Security.Settings;

namespace LogCluster.Server.Configuration;

/// <summary>
/// Emulates the startup scripts of the Apache, Confluent and Bitnami container images, beyond mapping environment variables to settings. If
/// the node cannot provide the requested behavior, it refuses to start.
/// </summary>
/// <param name="exists">Whether a file or directory exists.</param>
internal sealed class ContainerImages(IDictionary environment, Func<string, bool> exists)
{
    /// <summary>The cluster id that the Apache Kafka image uses if CLUSTER_ID is not set.</summary>
    private const string ApacheClusterId = "5L6g3nShT-eMCtK--X86sw";

    private const string OwnData = "data/meta.properties";
    private const string ClientAuthKey = "ssl.client.auth";

    /// <summary>The environment variables that may have the cluster id, in the order of their precedence.</summary>
    private static readonly string[] ClusterIdVariables = ["KAFKA_CLUSTER_ID", "KAFKA_KRAFT_CLUSTER_ID", "CLUSTER_ID"];

    /// <summary>The paths at which the Apache and Bitnami images look for a mounted configuration file.</summary>
    private static readonly string[] MountedFiles = ["/mnt/shared/config/server.properties", "/bitnami/kafka/config/server.properties"];

    /// <summary>The volume mount points and log directories of the Confluent image and of two Apache image versions.</summary>
    private static readonly (string Mount, string Directory)[] Volumes =
    [
        ("/var/lib/kafka", "/var/lib/kafka/data"),
        ("/tmp/kafka-logs", "/tmp/kafka-logs"),
        ("/tmp/kraft-combined-logs", "/tmp/kraft-combined-logs"),
    ];

    private static readonly (string Mount, string Directory)[] BitnamiVolumes = [("/bitnami", "/bitnami/kafka/data")];

    private static readonly string[] Logins =
    [
        "KAFKA_CLIENT_USERS",
        "KAFKA_INTER_BROKER_USER",
        "KAFKA_CONTROLLER_USER",
        "KAFKA_CLIENT_PASSWORDS",
        "KAFKA_INTER_BROKER_PASSWORD",
        "KAFKA_CONTROLLER_PASSWORD",
        "KAFKA_CERTIFICATE_PASSWORD",
    ];

    /// <summary>The path of a configuration file mounted for the Apache or Bitnami image; null if there is none.</summary>
    public string? MountedFile => Array.Find(MountedFiles, path => exists(path));

    /// <summary>Whether the node runs in one of our images, where only the published ports are reachable.</summary>
    public bool IsInContainer => Text("LOGCLUSTER_CONTAINER") == "true";

    private bool IsBitnami => (Text("KAFKA_CFG_PROCESS_ROLES") ?? Text("KAFKA_CFG_ZOOKEEPER_CONNECT")) is not null;

    /// <summary>
    /// Whether the environment is meant for a Kafka container image, so that the image's paths apply. These images require the process
    /// roles or a ZooKeeper address whenever any environment variable is set.
    /// </summary>
    private bool IsImage => IsBitnami || (Text("KAFKA_PROCESS_ROLES") ?? Text("KAFKA_ZOOKEEPER_CONNECT")) is not null;

    /// <summary>Returns whether <see cref="Complete"/> handles an environment variable that does not map directly to a setting.</summary>
    public static bool Reads(string variable) =>
        ClusterIdVariables.Contains(variable, StringComparer.Ordinal) || ClientAuthKeyOf(variable) is not null;

    /// <summary>
    /// Returns the default settings that the image would add; values in <paramref name="given"/> override them. If the environment requests
    /// unsupported behavior, returns null and sets <paramref name="fault"/> to the error message.
    /// </summary>
    public List<ConfigValue>? Complete(List<ConfigValue> given, out string? fault)
    {
        bool IsGiven(string key) => given.Exists(value => value.Key == key);

        var added = new List<ConfigValue>();
        var ofKafka = given.FindAll(value => value.Origin.StartsWith("KAFKA_", StringComparison.Ordinal));
        // CLUSTER_ID alone may belong to any other program.
        if (Array.Find(ClusterIdVariables, name => Text(name) is not null && (name != "CLUSTER_ID" || ofKafka.Count > 0)) is { } variable)
            added.Add(new ConfigValue("logcluster.cluster.id", Text(variable), ConfigSource.StaticBroker, variable));
        else if (Text("KAFKA_CONTROLLER_QUORUM_VOTERS") is not null)
            added.Add(Default("logcluster.cluster.id", ApacheClusterId));
        if (!IsGiven("listeners") && ofKafka.FindLast(value => value.Key == "advertised.listeners") is { } advertised)
            added.Add(advertised with { Key = "listeners", Value = OnAllAddresses(advertised.Value!) });
        if (JaasFile.PathIn(Text(JaasFile.Variable)) is { } jaasFile)
            added.Add(new ConfigValue(JaasFile.Key, jaasFile, ConfigSource.StaticBroker, JaasFile.Variable));
        if (IsBitnami)
            added.Add(Default(ClientAuthKey, "required"));
        var variables = environment.Keys.OfType<string>().Where(name => Text(name) is not null).Order(StringComparer.Ordinal).ToList();
        foreach (var name in variables)
        {
            if (ClientAuthKeyOf(name) is { } key)
                added.Add(new ConfigValue(key, Text(name), ConfigSource.StaticBroker, name));
        }

        var volume = IsGiven("log.dirs") || IsGiven("log.dir") ? null : Volume;
        if (volume is not null)
            added.Add(Default("log.dirs", volume));
        fault =
            volume is not null && exists(OwnData)
                ? $"This node has data in ./data, but the image stores data in {volume}. Set log.dirs to the correct directory."
                : variables.Select(name => RefusalOf(name, given)).FirstOrDefault(refusal => refusal is not null);
        return fault is null ? added : null;
    }

    private string? Volume => IsImage ? Array.Find(IsBitnami ? BitnamiVolumes : Volumes, volume => exists(volume.Mount)).Directory : null;

    private string? RefusalOf(string name, List<ConfigValue> given) =>
        name switch
        {
            _ when ClientAuthKeyOf(name) is { } key
                    && given.FindLast(value => value.Key == key) is { } other
                    && other.Value?.Trim() != Text(name) => $"{name} and {key} ({other.Origin}) differ. Remove one of them.",
            _ when StoreKeyOf(name) is { } key && !given.Exists(value => value.Key == key && !string.IsNullOrWhiteSpace(value.Value)) =>
                $"{name} is not supported. Set {key} instead.",
            "KAFKA_OPTS" when Text(name)!.Contains("checkRevocation=true", StringComparison.OrdinalIgnoreCase) =>
                $"{name} has checkRevocation=true, but the node does not check whether a certificate is revoked.",
            "KAFKA_OPTS" when Text(name)!.Contains("javax.net.ssl.trustStore", StringComparison.Ordinal) =>
                $"{name} has javax.net.ssl.trustStore, which only Java reads. Remove it, and set ssl.truststore.location.",
            _ when Logins.Any(login => name == login || name == $"{login}_FILE") =>
                $"{name} is set, but the node reads credentials only from standard Kafka settings. Remove it, and set "
                    + "sasl.jaas.config or ssl.keystore.password.",
            "KAFKA_INITIAL_CONTROLLERS" or "KAFKA_INITIAL_CONTROLLERS_FILE" or "KAFKA_INITIAL_CONTROLLERS_COMMAND" =>
                $"{name} is not supported. Set KAFKA_CFG_CONTROLLER_QUORUM_AUTO_JOIN_ENABLE=true: new controllers then create a cluster.",
            "KAFKA_NODE_ID_COMMAND"
            or "KAFKA_BROKER_ID_COMMAND"
            or "BROKER_ID_COMMAND"
            or "KAFKA_CONTROLLER_QUORUM_VOTERS_COMMAND"
            or "KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS_COMMAND" =>
                $"{name} is set, but the node does not run commands. Set the value directly.",
            "KAFKA_CLUSTER_ID_FILE" or "KAFKA_KRAFT_CLUSTER_ID_FILE" => $"{name} is not supported. Set KAFKA_CLUSTER_ID instead.",
            _ => null,
        };

    /// <summary>
    /// Returns the client authentication setting for an environment variable, or null. Bitnami has one environment variable for all
    /// listeners, and one for each.
    /// </summary>
    private static string? ClientAuthKeyOf(string variable) =>
        variable.Split('_') switch
        {
            ["KAFKA", "TLS", "CLIENT", "AUTH"] => ClientAuthKey,
            ["KAFKA", "TLS", .. var listener, "CLIENT", "AUTH"] =>
                $"listener.name.{string.Join('_', listener).ToLowerInvariant()}.{ClientAuthKey}",
            _ => null,
        };

    /// <summary>
    /// Returns the TLS setting for an environment variable that names a key store, trust store or credentials file; otherwise null.
    /// </summary>
    private static string? StoreKeyOf(string variable) =>
        variable.Split('_') switch
        {
            ["KAFKA", "SSL", var store, "FILENAME"] => $"ssl.{store.ToLowerInvariant()}.location",
            ["KAFKA", "SSL", var store, "CREDENTIALS"] => $"ssl.{store.ToLowerInvariant()}.password",
            ["KAFKA", "TLS", "TRUSTSTORE", "FILE"] => "ssl.truststore.location",
            _ => null,
        };

    /// <summary>Returns an environment variable's value; null if it is unset or empty, which the image scripts treat alike.</summary>
    private string? Text(string variable) => environment[variable] is string { Length: > 0 } value ? value : null;

    private static ConfigValue Default(string key, string value) => new(key, value, ConfigSource.Default, "default of the container image");

    private static string OnAllAddresses(string listeners) =>
        string.Join(
            ',',
            ConfigDefinition
                .SplitList(listeners)
                .Select(listener =>
                    listener.IndexOf("://", StringComparison.Ordinal) is var scheme and > 0
                    && listener.LastIndexOf(':') is var port
                    && port > scheme
                        ? $"{listener[..scheme]}://{listener[port..]}"
                        : listener
                )
        );
}
