using LogCluster.Protocol;

namespace LogCluster.Comparison.Scenarios;

/// <summary>UpdateFeatures: only calls that fail, because a change would make the brokers incomparable.</summary>
internal static class BrokerNodeExtensions
{
    public static void Add(CallList calls)
    {
        calls.AddVersions("the level in force", 0, 2, (_, _) => Update("metadata.version", 33, 1));
        calls.AddVersions("a level that is too high", 0, 2, (_, _) => Update("metadata.version", 9_999, 1));
        calls.Add("an unknown feature", 2, Update("no.such.feature", 1, 1));
        calls.Add("an unknown feature, of old", 1, Update("no.such.feature", 1, 1));
        calls.Add("a lower level as an upgrade", 2, Update("metadata.version", 29, 1));
        calls.Add("a lower level, safely, validation alone", 2, Update("metadata.version", 29, 2, validateOnly: true));
        calls.Add("back to the former release, safely", 2, Update("metadata.version", 30, 2));
        calls.Add("back to the former release, unsafely", 2, Update("metadata.version", 30, 3));
        foreach (var feature in new[] { "group.version", "streams.version" })
        {
            calls.Add($"{feature} off, validation alone", 2, Update(feature, 0, 2, validateOnly: true));
            calls.Add($"{feature} too high", 2, Update(feature, 2, 1));
        }

        calls.Add("a level that is too low", 2, Update("metadata.version", 1, 3));
        calls.Add("the metadata version away", 2, Update("metadata.version", 0, 3));
        calls.Add("a negative level", 2, Update("metadata.version", -1, 1));
        calls.Add("an invalid type of change", 2, Update("metadata.version", 33, 9));
        calls.Add("an unknown type of change", 2, Update("metadata.version", 33, 0));
        calls.Add("an upgrade marked as a downgrade", 2, Update("metadata.version", 33, 2));
        calls.Add("nothing", 2, new UpdateFeaturesRequest());
        calls.Add("nothing, of old", 1, new UpdateFeaturesRequest());
        calls.Add("an empty name", 2, Update("", 1, 1));
    }

    private static UpdateFeaturesRequest Update(string feature, short level, sbyte type, bool validateOnly = false) =>
        new()
        {
            FeatureUpdates =
            [
                new()
                {
                    Feature = feature,
                    MaxVersionLevel = level,
                    UpgradeType = type,
                },
            ],
            ValidateOnly = validateOnly,
            TimeoutMs = 5_000,
        };
}
