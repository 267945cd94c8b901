using System.Text.RegularExpressions;

namespace LogCluster.Security.Settings;

/// <summary>Reads <c>sasl.jaas.config</c>: <c>MODULE required NAME="VALUE" ...;</c>.</summary>
internal static partial class JaasOptions
{
    public const string Key = "sasl.jaas.config";

    private static readonly string[] Modules =
    [
        "org.apache.kafka.common.security.plain.PlainLoginModule",
        "org.apache.kafka.common.security.scram.ScramLoginModule",
        "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule",
    ];

    /// <summary>Reads the options of <c>sasl.jaas.config</c>; empty if the key is not set.</summary>
    public static Dictionary<string, string> Of(SecuritySettings settings)
    {
        var options = new Dictionary<string, string>(StringComparer.Ordinal);
        if (settings.Text(Key) is not { } text)
            return options;
        if (Entry().Match(QuoteOrComment().Replace(text, "${quote} ")) is not { Success: true, Groups: var parts })
            throw new InvalidDataException($"{Key} must have the form: MODULE required NAME=\"VALUE\" ...;");
        if (!Modules.Contains(parts["module"].Value, StringComparer.Ordinal))
            throw new InvalidDataException($"{Key} names {parts["module"].Value}, but LogCluster runs no Java classes.");
        foreach (var (name, value) in parts["name"].Captures.Zip(parts["value"].Captures))
            options[name.Value.Trim('"')] = Escape().Replace(value.Value, "${letter}");
        return options;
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
