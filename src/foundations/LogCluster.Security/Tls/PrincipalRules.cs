using System.Text.RegularExpressions;
using LogCluster.Networking;

namespace LogCluster.Security.Tls;

/// <summary>Maps a certificate subject to a user name, using the first rule that matches the entire subject (KIP-371).</summary>
public sealed partial class PrincipalRules
{
    public const string Key = "ssl.principal.mapping.rules";

    private static readonly TimeSpan MatchTimeMax = TimeSpan.FromSeconds(1);

    private readonly List<(Regex? Pattern, string Replacement, string Case)> _rules = [];

    /// <summary>Reads <c>ssl.principal.mapping.rules</c>. Throws <see cref="InvalidDataException"/> with one plain sentence.</summary>
    public PrincipalRules(string text)
    {
        var rules = Rule().Matches(text);
        if (rules.Sum(rule => rule.Length) != text.Length)
            throw new InvalidDataException($"{Key} must be a list of RULE:PATTERN/REPLACEMENT/[LU] and DEFAULT.");
        try
        {
            foreach (var parts in rules.Select(rule => rule.Groups))
            {
                var pattern = parts["pattern"].Success
                    ? new Regex($@"\A(?:{parts["pattern"].Value})\z", RegexOptions.None, MatchTimeMax)
                    : null;
                _rules.Add((pattern, parts["replacement"].Value.Replace(@"\/", "/", StringComparison.Ordinal), parts["case"].Value));
            }
        }
        catch (ArgumentException e)
        {
            throw new InvalidDataException($"{Key}: {e.Message}", e);
        }
    }

    /// <summary>Returns the user for the subject of a certificate. Throws <see cref="LoginException"/> if no rule matches.</summary>
    public string Apply(string subject)
    {
        try
        {
            foreach (var (pattern, replacement, letterCase) in _rules)
            {
                if (pattern is null)
                    return subject;
                if (pattern.Match(subject) is not { Success: true } match)
                    continue;
                var name = match.Result(replacement);
                return letterCase switch
                {
                    "L" => name.ToLowerInvariant(),
                    "U" => name.ToUpperInvariant(),
                    _ => name,
                };
            }
        }
        catch (RegexMatchTimeoutException e)
        {
            throw new LoginException($"{Key} takes too long for the certificate {subject}.", e);
        }

        throw new LoginException($"No rule of {Key} matches the certificate {subject}.");
    }

    [GeneratedRegex(@"\G\s*(?:DEFAULT|RULE:(?<pattern>(?:\\.|[^\\/])*)/(?<replacement>(?:\\.|[^\\/])*)/(?<case>[LU]?))\s*(?:,|$)")]
    private static partial Regex Rule();
}
