using System.Text.RegularExpressions;

namespace LogCluster.Security.Settings;

/// <summary>
/// Reads login modules, <c>MODULE required NAME="VALUE" ...;</c>, from <c>sasl.jaas.config</c> or else from a <see cref="JaasFile"/>.
/// </summary>
internal static partial class JaasOptions
{
    public const string Key = "sasl.jaas.config";

    /// <summary>The prefix of the options that define PLAIN users.</summary>
    public const string UserPrefix = "user_";

    private const string PlainModule = "org.apache.kafka.common.security.plain.PlainLoginModule";

    private static readonly string[] Modules =
    [
        PlainModule,
        "org.apache.kafka.common.security.scram.ScramLoginModule",
        "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule",
    ];

    /// <summary>
    /// Reads the JAAS options; empty if there are none. If several modules set an option, the first value wins, as in Kafka.
    /// </summary>
    public static Dictionary<string, string> Of(SecuritySettings settings)
    {
        if (settings.Text(Key) is { } text)
            return Parse(WithoutComments(text), Key).Options;
        var merged = new Dictionary<string, string>(StringComparer.Ordinal);
        if (settings.Text(JaasFile.Key) is not { } path)
            return merged;
        foreach (
            var (module, options) in JaasFile.ReadEntries(path, settings.Listener).Select(entry => Parse(entry, $"An entry of {path}"))
        )
        {
            foreach (var (name, value) in options)
            {
                if (module == PlainModule || !name.StartsWith(UserPrefix, StringComparison.Ordinal))
                    merged.TryAdd(name, value);
            }
        }

        return merged;
    }

    public static string WithoutComments(string text) => QuoteOrComment().Replace(text, "${quote} ");

    private static (string Module, Dictionary<string, string> Options) Parse(string entry, string source)
    {
        if (Entry().Match(entry) is not { Success: true, Groups: var parts })
            throw new InvalidDataException($"{source} must have the form: MODULE required NAME=\"VALUE\" ...;");
        var module = parts["module"].Value;
        if (!Modules.Contains(module, StringComparer.Ordinal))
            throw new InvalidDataException($"{source} specifies {module}, but LogCluster cannot run Java classes.");
        var options = new Dictionary<string, string>(StringComparer.Ordinal);
        foreach (var (name, value) in parts["name"].Captures.Zip(parts["value"].Captures))
            options[name.Value.Trim('"')] = Escape().Replace(value.Value, "${letter}");
        return (module, options);
    }

    [GeneratedRegex(
        """
            ^\s* (?<module>[\w.$]+) \s+ (?i:required|requisite|sufficient|optional)
            (?> \s* (?<name>[^\s=;]+) \s*=\s* ("(?<value>(\\.|[^\\"])*)" | '(?<value>(\\.|[^\\'])*)' | (?<value>[^\s;"']+)) )*
            \s*;\s*$
            """,
        RegexOptions.IgnorePatternWhitespace | RegexOptions.ExplicitCapture
    )]
    private static partial Regex Entry();

    [GeneratedRegex("""(?<quote>"(\\.|[^\\"])*"|'(\\.|[^\\'])*')|//[^\r\n]*|/\*[\s\S]*?(\*/|\z)""", RegexOptions.ExplicitCapture)]
    private static partial Regex QuoteOrComment();

    [GeneratedRegex(@"\\(?<letter>.)")]
    private static partial Regex Escape();
}
