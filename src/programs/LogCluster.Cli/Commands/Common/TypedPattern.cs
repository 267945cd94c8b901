using System.Buffers;
using System.Text.RegularExpressions;
using LogCluster.Admin;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Common;

/// <summary>Parses command-line regular expressions, which must match an entire name.</summary>
internal static class TypedPattern
{
    /// <summary>
    /// The characters that mark a regular expression, because no topic name contains them. Kafka's scripts take a comma between several
    /// expressions.
    /// </summary>
    private static readonly SearchValues<char> Marks = SearchValues.Create("*+?|()[]{}^$\\,");

    /// <summary>Compiles a regular expression that must match a whole name.</summary>
    /// <param name="typed">The start of the error message for an invalid expression.</param>
    public static Regex Parse(string text, string typed)
    {
        try
        {
            return new Regex($@"\A(?:{text})\z", RegexOptions.NonBacktracking | RegexOptions.CultureInvariant);
        }
        catch (Exception e) when (e is ArgumentException or NotSupportedException)
        {
            throw new WrongCommandLineException($"{typed} is not a regular expression.");
        }
    }

    /// <summary>
    /// Expands each regular expression to the matching topics, like <c>--topic</c> in kafka-topics. Internal topics match only expressions
    /// that begin with their underscores, so <c>.*</c> never deletes them. Fails if nothing matches, unless <paramref name="mayBeMissing"/>
    /// is set.
    /// </summary>
    public static async Task<string[]> FindTopicsAsync(AdminClient admin, string[] typed, bool mayBeMissing = false)
    {
        // Partitions have a colon before their commas: orders:0,1.
        if (!Array.Exists(typed, IsPattern))
            return typed;
        var topics = (await admin.Cluster.DescribeAsync(null)).Topics.Values;
        var found = new List<string>();
        foreach (var name in typed)
        {
            var pattern = IsPattern(name) ? Parse(name.Replace(',', '|'), name) : null;
            string[] matching = pattern is null
                ? [name]
                :
                [
                    .. topics
                        .Where(topic =>
                            (!topic.IsInternal || name.StartsWith("__", StringComparison.Ordinal)) && pattern.IsMatch(topic.Name)
                        )
                        .Select(topic => topic.Name),
                ];
            if (matching.Length == 0 && !mayBeMissing)
                throw new LogctlException($"No topic matches {name}.");
            found.AddRange(matching);
        }

        return [.. found.Distinct(StringComparer.Ordinal)];
    }

    private static bool IsPattern(string name) => !name.Contains(':', StringComparison.Ordinal) && name.AsSpan().ContainsAny(Marks);
}
