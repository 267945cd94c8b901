namespace LogCluster.Metadata.Configuration;

/// <summary>Which broker keys may change while the broker runs (KIP-226), and the error messages for the others.</summary>
public static class DynamicBrokerConfigs
{
    private const string PerBroker = "per-broker";

    /// <summary>
    /// A key that Kafka applies at once, but this node only reads when it starts, such as listeners. Accepting a change that does nothing
    /// would mislead the client.
    /// </summary>
    private static bool IsReadAtStartOnly(ConfigDefinition definition) =>
        definition is { Dynamic: PerBroker, HasEffect: true, Name: not "cordoned.log.dirs" };

    /// <summary>True when a change needs a restart.</summary>
    public static bool IsReadOnly(ConfigDefinition definition) => definition.Dynamic.Length == 0 || IsReadAtStartOnly(definition);

    /// <summary>
    /// Checks a change of the dynamic configuration. Null when one broker may have these dynamic values, or all brokers when
    /// <paramref name="forAll"/>. Unknown keys are accepted, because plugins may have keys of their own.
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
    /// Checks a dynamic value against the listeners. Null unless this would change TLS or SASL of a listener, which a node reads only at
    /// its start. The value in force passes, because that is how tools make Kafka read a renewed store.
    /// </summary>
    /// <param name="value">Null for an addition to a list, or a subtraction.</param>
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
