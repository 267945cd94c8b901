namespace LogCluster.Rules;

/// <summary>The levels of Kafka's features (KIP-584) at which a node of this release can work.</summary>
public static class SupportedFeatures
{
    public const short OldestMetadataVersion = 7;
    public const short NewestMetadataVersion = 33;

    /// <summary>The features with their ranges of levels, in the order of their names.</summary>
    public static IReadOnlyList<(string Name, short Min, short Max)> All { get; } =
    [
        ("eligible.leader.replicas.version", 0, 1),
        ("group.version", 0, 1),
        ("kraft.version", 0, 1),
        ("metadata.version", OldestMetadataVersion, NewestMetadataVersion),
        ("share.version", 0, 2),
        ("streams.version", 0, 1),
        ("transaction.version", 0, 2),
    ];

    public static bool Contains(string feature, short level) =>
        All.Any(known => known.Name == feature && level >= known.Min && level <= known.Max);
}
