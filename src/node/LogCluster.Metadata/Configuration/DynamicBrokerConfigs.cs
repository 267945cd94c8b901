namespace LogCluster.Metadata.Configuration;

/// <summary>Validates dynamic broker configuration changes (KIP-226), and rejects keys that require a restart.</summary>
public static class DynamicBrokerConfigs
{
    private const string PerBroker = "per-broker";

    /// <summary>
    /// Returns whether Kafka applies a key dynamically but this node reads it only at startup, as with <c>listeners</c>. Accepting a change
    /// that has no effect would mislead the client.
    /// </summary>
    private static bool IsReadAtStartOnly(ConfigDefinition definition) =>
        definition is { Dynamic: PerBroker, HasEffect: true, Name: not "cordoned.log.dirs" };

    /// <summary>True when a change needs a restart.</summary>
    public static bool IsReadOnly(ConfigDefinition definition) => definition.Dynamic.Length == 0 || IsReadAtStartOnly(definition);

    /// <summary>
    /// Validates the dynamic values of one broker, or the cluster-wide defaults if <paramref name="forAll"/> is set. Returns an error
    /// message, or null if they are valid. Unknown keys are accepted, because plugins may define their own.
    /// </summary>
    public static string? Validate(IReadOnlyDictionary<string, string> values, bool forAll)
    {
        var known = values
            .Keys.Order(StringComparer.Ordinal)
            .Select(key => ConfigTable.Find(ConfigScope.Broker, key))
            .OfType<ConfigDefinition>()
            .ToList();
        if (Names(known.Where(definition => IsReadOnly(definition) && !IsSecurity(definition))) is { } readOnly)
            return $"Cannot update these configs dynamically: {readOnly}";
        if (Names(known.Where(IsSecurity)) is { } security)
            return $"These security configs can be dynamically updated only per-listener using the listener prefix: {security}";
        foreach (var definition in known)
        {
            if (definition.Validate(values[definition.Name]) is { } fault)
                return fault;
        }

        return forAll && Names(known.Where(definition => definition.Dynamic == PerBroker)) is { } ofOneBroker
            ? $"Cannot update these configs at default cluster level, broker id must be specified: {ofOneBroker}"
            : null;
    }

    /// <summary>
    /// Returns an error if a dynamic value would change a listener's TLS or SASL settings, which are read only at startup; otherwise null.
    /// Setting the current value is accepted, because tools do that to make Kafka reload a renewed keystore.
    /// </summary>
    /// <param name="value">Null for a list append or subtract operation.</param>
    /// <param name="node">The configuration of the broker; null for all brokers.</param>
    public static string? ValidateOfListener(string key, string? value, NodeConfig? node)
    {
        if (ForeignKeys.FindSecurityKey(key) is not { } known)
            return null;
        // With SASL a listener does not inherit ssl.client.auth, and a mechanism inherits from its listener first.
        var inherits = known.Name != "ssl.client.auth" && !ForeignKeys.ScopeOf(key, known).Contains('.', StringComparison.Ordinal);
        var inForce = node?.OfListeners.GetValueOrDefault(key)?.Value ?? (inherits ? node?.Text(known.Name) : null);
        return value is not null && value.Trim() == inForce
            ? null
            : $"A node reads {known.Name} only at startup: change its configuration file, and restart it. To renew a certificate, "
                + "replace the keystore file; no restart is required.";
    }

    private static bool IsSecurity(ConfigDefinition definition) =>
        definition.Dynamic == PerBroker && definition.Name.StartsWith("ssl.", StringComparison.Ordinal);

    private static string? Names(IEnumerable<ConfigDefinition> definitions)
    {
        var names = string.Join(", ", definitions.Select(definition => definition.Name));
        return names.Length == 0 ? null : $"[{names}]";
    }
}
