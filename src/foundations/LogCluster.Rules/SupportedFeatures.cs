namespace LogCluster.Rules;

/// <summary>The Kafka feature levels (KIP-584) that this release supports.</summary>
public static class SupportedFeatures
{
    public const short OldestMetadataVersion = 7;
    public const short NewestMetadataVersion = 33;

    /// <summary>The names of the <c>metadata.version</c> levels, oldest first. Each name starts with its Kafka release.</summary>
    public static IReadOnlyList<string> MetadataVersionNames { get; } =
        (
            "3.3-IV3 3.4-IV0 3.5-IV0 3.5-IV1 3.5-IV2 3.6-IV0 3.6-IV1 3.6-IV2 3.7-IV0 3.7-IV1 3.7-IV2 3.7-IV3 3.7-IV4 3.8-IV0 "
            + "3.9-IV0 4.0-IV0 4.0-IV1 4.0-IV2 4.0-IV3 4.1-IV0 4.1-IV1 4.2-IV0 4.2-IV1 4.3-IV0 4.4-IV0 4.4-IV1 4.4-IV2"
        ).Split(' ');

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

    /// <summary>
    /// The LogCluster feature that gates formats which older releases would misread. Kafka rejects unknown features, so the level is stored
    /// in a tagged field that only LogCluster tools see.
    /// </summary>
    public static (string Name, short Min, short Max) Own { get; } = ("logcluster.version", 0, (short)ReleaseLevel.V013);

    /// <summary>The Kafka features in <see cref="All"/>, followed by the LogCluster feature <see cref="Own"/>.</summary>
    public static IReadOnlyList<(string Name, short Min, short Max)> WithOwn { get; } = [.. All, Own];

    /// <summary>The command that raises <see cref="Own"/>, and leaves the Kafka feature levels unchanged.</summary>
    public static string FinalizeOwnCommand { get; } = $"logctl cluster finalize --feature {Own.Name} --execute";

    public static bool Contains(string feature, short level) =>
        WithOwn.Any(known => known.Name == feature && level >= known.Min && level <= known.Max);
}

/// <summary>The level of <see cref="SupportedFeatures.Own"/> that each release introduced.</summary>
public enum ReleaseLevel : short
{
    /// <summary>A cluster that Apache Kafka or release 0.9 created, until its last node is migrated.</summary>
    None = 0,

    /// <summary>Release 0.11. The controller migrates a cluster with a lower level to this one.</summary>
    V011 = 2,

    /// <summary>Release 0.12, which adds the exchanges and groups of RocketMQ clients.</summary>
    V012 = 3,

    /// <summary>Release 0.13, which stores whether a replication setting is a default or the operator's choice.</summary>
    V013 = 4,
}
