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
    /// Null when one broker may have these dynamic values, or all brokers when <paramref name="forAll"/>. Unknown keys are accepted,
    /// because plug-ins may have keys of their own.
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

    private static bool IsSecurity(ConfigDefinition definition) =>
        definition.Dynamic == PerBroker && definition.Name.StartsWith("ssl.", StringComparison.Ordinal);

    private static string? Names(IEnumerable<ConfigDefinition> definitions)
    {
        var names = string.Join(", ", definitions.Select(definition => definition.Name));
        return names.Length == 0 ? null : $"[{names}]";
    }
}
