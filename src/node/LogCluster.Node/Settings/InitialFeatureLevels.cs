using System.Globalization;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Rules;

namespace LogCluster.Node.Settings;

/// <summary>
/// Determines a new cluster's feature levels from the format options <c>--release-version</c> and <c>--feature</c> (KIP-1022).
/// </summary>
public static class InitialFeatureLevels
{
    /// <summary>
    /// Returns the features whose initial level is above 0. Throws <see cref="BrokerConfigurationException"/> for an invalid option.
    /// </summary>
    /// <param name="release">Such as 4.3, 4.3.1 or 4.3-IV0; null when not given.</param>
    /// <param name="features">NAME=LEVEL each.</param>
    /// <param name="kraftVersion">The kraft.version that the configuration implies: 0 for static voters, 1 for dynamic voters.</param>
    public static IReadOnlyList<(string Name, short Level)> Of(string? release, IEnumerable<string> features, short kraftVersion)
    {
        var ofRelease = (release is null ? MetadataVersions.Newest : MetadataVersions.Find(release))
            ?? throw new BrokerConfigurationException($"--release-version is {release}, but this node writes the metadata of 3.3 to 4.4.");
        var chosen = new SortedDictionary<string, short>(StringComparer.Ordinal);
        foreach (var (name, level) in features.Select(Parse))
        {
            if (!chosen.TryAdd(name, level))
                throw new BrokerConfigurationException($"--feature specifies {name} more than once.");
            if (FaultOf(name, level, kraftVersion) is { } fault)
                throw new BrokerConfigurationException($"--feature specifies {name} {level}, but {fault}.");
        }

        var metadataVersion = chosen.GetValueOrDefault(FeatureLevels.MetadataVersionName, ofRelease);
        foreach (var (name, level) in chosen)
        {
            if (FeatureLevels.UnmetNeedOf(name, level, metadataVersion) is { } need)
                throw new BrokerConfigurationException($"--feature specifies {name} {level}, which {need}.");
        }
        return
        [
            .. FeatureLevels
                .DefaultsOf(metadataVersion)
                .Select(first => (first.Name, Level: chosen.GetValueOrDefault(first.Name, first.Level)))
                .Where(first => first.Level > 0),
        ];
    }

    private static string? FaultOf(string name, short level, short kraftVersion)
    {
        if (name == FeatureLevels.KRaftVersionName)
            return level == kraftVersion ? null : "it is 0 with controller.quorum.voters, and 1 with controller.quorum.bootstrap.servers";

        var (known, min, max) = SupportedFeatures.All.FirstOrDefault(feature => feature.Name == name);
        return known is null ? $"the features are {string.Join(", ", SupportedFeatures.All.Select(feature => feature.Name))}"
            : SupportedFeatures.Contains(name, level) ? null
            : $"this node supports the levels {min} to {max}";
    }

    private static (string Name, short Level) Parse(string feature) =>
        feature.Split('=', StringSplitOptions.TrimEntries) is [var name, var text]
        && short.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var level)
            ? (name, level)
            : throw new BrokerConfigurationException($"--feature needs NAME=LEVEL, not {feature}.");
}
