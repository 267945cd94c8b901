using LogCluster.Core;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Kafka's rules for topic names: 1 to 249 letters, digits, '.', '_' and '-'. Two names may not differ only in '.' and '_'.
/// </summary>
public static class TopicNames
{
    public const int LengthMax = 249;

    /// <summary>The topic of the cluster metadata. Only the quorum writes to it.</summary>
    public const string Metadata = "__cluster_metadata";

    /// <summary>Checks the name of a topic. Null when the name is valid; otherwise an error message.</summary>
    public static string? FaultOf(string name)
    {
        if (name.Length == 0)
            return "Topic name is invalid: the empty string is not allowed";
        if (name is "." or "..")
            return $"Topic name is invalid: '{name}' is not allowed";
        if (name.Length > LengthMax)
            return $"Topic name is invalid: the length of '{Excerpt.Of(name)}' is longer than the max allowed length {LengthMax}";
        return name.All(c => char.IsAsciiLetterOrDigit(c) || c is '.' or '_' or '-')
            ? null
            : "Topic name is invalid: "
                + $"'{Excerpt.Of(name)}' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'";
    }

    /// <summary>
    /// Normalizes a name for collision checks. Names that differ only in '.' and '_' would share a metric name, so Kafka permits only one
    /// of them.
    /// </summary>
    public static string Normalize(string name) => name.Replace('.', '_');

    public static bool CanCollide(string name) =>
        name.Contains('.', StringComparison.Ordinal) || name.Contains('_', StringComparison.Ordinal);
}
