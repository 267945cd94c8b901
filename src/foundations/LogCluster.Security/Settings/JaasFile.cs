using System.Text.RegularExpressions;

namespace LogCluster.Security.Settings;

/// <summary>Java's file of login modules: <c>SECTION { MODULE required NAME="VALUE" ...; ... };</c>.</summary>
public static partial class JaasFile
{
    public const string Key = "logcluster.sasl.jaas.file";

    /// <summary>The environment variable in which Kafka's scripts take options for Java.</summary>
    public const string Variable = "KAFKA_OPTS";

    /// <summary>Returns the file that a value of <see cref="Variable"/> names; null if it names none.</summary>
    public static string? PathIn(string? javaOptions) =>
        javaOptions is null ? null : Option().Matches(javaOptions).LastOrDefault()?.Groups["path"].Value;

    /// <summary>
    /// Returns the entries of the section that Kafka would use; none without such a section. Throws <see cref="InvalidDataException"/> with
    /// one plain sentence, which quotes nothing of the file.
    /// </summary>
    /// <param name="listener">In lower case; null for a client.</param>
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
            return File.ReadAllText(path);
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
