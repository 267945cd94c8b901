using System.Text.RegularExpressions;
using LogCluster.Core;

namespace LogCluster.Security.Settings;

/// <summary>Reads a Java JAAS configuration file: <c>SECTION { MODULE required NAME="VALUE" ...; ... };</c>.</summary>
public static partial class JaasFile
{
    public const string Key = "logcluster.sasl.jaas.file";

    /// <summary>The environment variable from which Kafka scripts read JVM options.</summary>
    public const string Variable = "KAFKA_OPTS";

    /// <summary>Extracts the JAAS file path from the JVM options in <see cref="Variable"/>; null if no path is set.</summary>
    public static string? PathIn(string? javaOptions) =>
        javaOptions is null ? null : Option().Matches(javaOptions).LastOrDefault()?.Groups["path"].Value;

    /// <summary>
    /// Reads the entries of the JAAS section that Kafka would use; empty if the section is missing. Throws
    /// <see cref="InvalidDataException"/> with a one-sentence message that never quotes the file's contents.
    /// </summary>
    /// <param name="listener">The lowercase listener name; null for a client.</param>
    internal static List<string> ReadEntries(string path, string? listener)
    {
        var text = JaasOptions.WithoutComments(Read(path)).Trim();
        var sections = Section().Matches(text);
        if (sections.Sum(section => section.Length) != text.Length)
            throw new InvalidDataException($"{path} must have the form: SECTION {{ MODULE required NAME=\"VALUE\" ...; }};");
        var own = listener is null ? Find("KafkaClient") : Find($"{listener}.KafkaServer") ?? Find("KafkaServer");
        // Taken literally, the name of the property would be the password.
        if (own?.Value.Contains("${", StringComparison.Ordinal) == true)
            throw new InvalidDataException($"{path} refers to a Java system property with ${{...}}. Set the value directly.");
        return own is null ? [] : [.. own.Groups["entry"].Captures.Select(entry => entry.Value)];

        Match? Find(string name) => sections.FirstOrDefault(section => section.Groups["name"].Value == name);
    }

    private static string Read(string path)
    {
        try
        {
            return TextFile.Read(path);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new InvalidDataException($"Cannot read the JAAS file: {e.Message}", e);
        }
    }

    [GeneratedRegex("""-Djava\.security\.auth\.login\.config==?["']?(file:)?(?<path>[^\s"']+)""", RegexOptions.ExplicitCapture)]
    private static partial Regex Option();

    [GeneratedRegex(
        """
            \G \s* "?(?<name>[^\s{};"]+)"? \s* \{
            (?<entry> (?> ("(\\.|[^\\"])*" | '(\\.|[^\\'])*' | [^;{}"'])+ ) ; )*
            \s* \} \s* ;
            """,
        RegexOptions.IgnorePatternWhitespace | RegexOptions.ExplicitCapture
    )]
    private static partial Regex Section();
}
