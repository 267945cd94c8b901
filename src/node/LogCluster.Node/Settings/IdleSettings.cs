using LogCluster.Metadata.Configuration;
using LogCluster.Node.Logging;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Settings;

/// <summary>Logs the settings that the node accepts although they have no effect. One thread at a time calls it.</summary>
public sealed class IdleSettings(ILogger logger)
{
    private static readonly string[] Mechanisms = ["plain", "scram-sha-256", "scram-sha-512", "oauthbearer"];

    private KeyValuePair<string, string>[] _dynamic = [];

    public void LogStatic(NodeConfig config) =>
        Log([
            .. config.Ignored.Where(key => !BucketSettings.Uses(config, key)),
            .. OfNoListener(config),
            .. config.Given.Select(given => given.Key),
        ]);

    /// <summary>Logs the ineffective dynamic settings that have changed since the last call.</summary>
    public void LogDynamic(NodeConfig config)
    {
        var changed = config.Dynamic.Except(_dynamic).Select(pair => pair.Key).Distinct(StringComparer.Ordinal);
        Log([.. changed.Where(key => !ForeignKeys.IsDynamicOnly(key))]);
        _dynamic = [.. config.Dynamic];
    }

    /// <summary>
    /// Returns the listener-prefixed keys that match no listener or have no effect. A mistyped prefix would silently weaken a listener's
    /// security.
    /// </summary>
    private static IEnumerable<string> OfNoListener(NodeConfig config) =>
        config.OfListeners.Keys.Where(key =>
            ForeignKeys.FindSecurityKey(key) is not { HasEffect: true } known
            || !ListenerRules
                .ReadProtocols(config)
                .Keys.Append("http")
                .Any(name => ScopesOf(name.ToLowerInvariant(), known).Contains(ForeignKeys.ScopeOf(key, known), StringComparer.Ordinal))
        );

    private static string[] ScopesOf(string listener, ConfigDefinition key) =>
        key.Name.StartsWith("ssl.", StringComparison.Ordinal)
            ? [listener]
            : [listener, .. Mechanisms.Select(mechanism => $"{listener}.{mechanism}")];

    private void Log(List<string> keys)
    {
        var foreign = keys.FindAll(key => ConfigTable.Find(ConfigScope.Broker, key) is null && ForeignKeys.Contains(key));
        if (foreign.Count > 0)
            logger.LogForeignSettings(string.Join(", ", foreign.Select(ForeignKeys.Describe)));
        var idle = keys.Except(foreign, StringComparer.Ordinal)
            .Where(key => ConfigTable.Find(ConfigScope.Broker, key) is not { HasEffect: true })
            .ToList();
        if (idle.Count > 0)
            logger.LogSettingsWithoutEffect(string.Join(", ", idle));
    }
}
