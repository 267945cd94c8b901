using System.Collections;
using System.Net;
using System.Net.Sockets;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Node.Settings;

namespace LogCluster.Server.Configuration;

/// <summary>
/// Reads the configuration from its sources. <c>--set name=value</c> overrides the environment, which overrides the file.
/// </summary>
internal static class ConfigSources
{
    /// <summary>The settings which show that other machines must connect. Without them, the node binds to loopback.</summary>
    public static readonly string[] NetworkKeys =
    [
        "listeners",
        "advertised.listeners",
        "controller.quorum.voters",
        "controller.quorum.bootstrap.servers",
    ];

    /// <summary>
    /// Loads the configuration from the file, the environment and the command line. If it is invalid, returns null and sets
    /// <paramref name="fault"/> to the error message.
    /// </summary>
    /// <param name="exists">Whether a file or directory exists; null asks the file system.</param>
    public static NodeConfig? Load(
        string? file,
        IDictionary environment,
        IEnumerable<string> assignments,
        out string? fault,
        Func<string, bool>? exists = null
    )
    {
        var images = new ContainerImages(environment, exists ?? Path.Exists);
        var values = new List<ConfigValue>();
        file ??= environment["LOGCLUSTER_CONFIG"] as string ?? images.MountedFile;
        try
        {
            if (file is not null)
                values.AddRange(FromFile(file));
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            fault = $"Cannot read the configuration file {file}: {e.Message}";
            return null;
        }

        values.AddRange(EnvironmentSettings.Read(environment));
        foreach (var assignment in assignments)
        {
            var equals = assignment.IndexOf('=', StringComparison.Ordinal);
            if (equals <= 0)
            {
                fault = $"--set needs name=value, not {assignment}.";
                return null;
            }

            values.Add(new ConfigValue(assignment[..equals].Trim(), assignment[(equals + 1)..].Trim(), ConfigSource.StaticBroker, "--set"));
        }

        try
        {
            var hasAmqp = values.FindLast(value => value.Key == RabbitImage.ListenersKey)?.Value is { Length: > 0 };
            values.InsertRange(0, RabbitImage.Find(environment, hasAmqp)?.Complete(values) ?? []);
        }
        catch (BrokerConfigurationException e)
        {
            fault = e.Message;
            return null;
        }

        if (
            images.Complete(values, out fault) is not { } added
            || ConfigProviders.Resolve([.. added, .. values], environment, out fault) is not { } resolved
            || NodeConfig.TryCreate(resolved, out fault) is not { } config
        )
        {
            return null;
        }

        if (!images.IsInContainer && !Array.Exists(NetworkKeys, key => config.IsGiven(key) && config.List(key) is [_, ..]))
            config = config.WithDefault("listeners", "PLAINTEXT://localhost:9092", "default of a standalone node");
        fault = ConfigRelations.FaultOf(config);
        return fault is null ? config with { HostName = new Lazy<string>(LookUpHostName) } : null;
    }

    /// <summary>
    /// Returns the machine's fully qualified host name, as Kafka does. Falls back to the short name if DNS returns an unrelated name, such
    /// as localhost.
    /// </summary>
    private static string LookUpHostName()
    {
        var own = Dns.GetHostName();
        try
        {
            return Dns.GetHostEntry(own).HostName is var full && full.StartsWith($"{own}.", StringComparison.OrdinalIgnoreCase)
                ? full
                : own;
        }
        catch (SocketException)
        {
            return own;
        }
    }

    private static IEnumerable<ConfigValue> FromFile(string file) =>
        PropertiesFile
            .Parse(TextFile.ReadLines(file))
            .Select(entry => new ConfigValue(entry.Key, entry.Value, ConfigSource.StaticBroker, $"{file}:{entry.Line}"));
}
