using System.Text;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Protocol;
using LogCluster.Rules;

namespace LogCluster.Messaging.Routing;

/// <summary>Finds the targets of a message as an exchange of AMQP 0-9-1 does. Immutable.</summary>
public sealed class Router(ExchangeSettings settings)
{
    private readonly string[] _all = [.. settings.Bindings.Select(binding => binding.Topic).Distinct(StringComparer.Ordinal)];
    private readonly ILookup<string, string> _byKey = settings
        .Bindings.Distinct()
        .ToLookup(binding => binding.Pattern ?? "", binding => binding.Topic, StringComparer.Ordinal);
    private readonly (string Topic, string[] Parts)[] _patterns =
    [
        .. settings.Bindings.Select(binding =>
            (binding.Topic, Split(binding.Pattern ?? "", settings.Type == ExchangeType.Headers ? '&' : '.'))
        ),
    ];

    /// <summary>Changes with every setting that could give an unroutable message a place.</summary>
    public long Hash { get; } =
        Crc32C.Compute(
            Encoding.UTF8.GetBytes(
                $"{settings.Type} {settings.AlternateTopic} {settings.DeadLetterTopic} {string.Join(',', settings.Bindings)}"
            )
        );

    public static string KeyOf(ExchangeMessage message) =>
        Encoding.UTF8.GetString((message.Find(QueueHeaders.RoutingKey) ?? message.Key ?? default).Span);

    /// <summary>The topics that get a message: each one once, however many of its bindings match.</summary>
    public string[] TargetsOf(ExchangeMessage message)
    {
        var words = settings.Type == ExchangeType.Topic ? Split(KeyOf(message), '.') : [];
        string[] targets = settings.Type switch
        {
            ExchangeType.Fanout => _all,
            ExchangeType.Direct => [.. _byKey[KeyOf(message)]],
            ExchangeType.Topic => Matching(pattern => Matches(pattern, words)),
            _ => Matching(pairs => Matches(pairs, message)),
        };
        return targets.Length == 0 && settings.AlternateTopic is { } alternate ? [alternate] : targets;
    }

    private string[] Matching(Func<string[], bool> matches) =>
        [.. _patterns.Where(binding => matches(binding.Parts)).Select(binding => binding.Topic).Distinct(StringComparer.Ordinal)];

    private static bool Matches(string[] pairs, ExchangeMessage message)
    {
        var results = pairs
            .Where(pair => pair is not ("x-match=any" or "x-match=all"))
            .Select(pair => pair.Split('=', 2) is [var name, var value] && message.Text(name) == value);
        return pairs.Contains("x-match=any", StringComparer.Ordinal) ? results.Contains(true) : !results.Contains(false);
    }

    private static string[] Split(string text, char separator) => text.Length == 0 ? [] : text.Split(separator);

    /// <summary>A star takes one word and a hash any number. After a mismatch only the last hash needs to take one more.</summary>
    private static bool Matches(string[] pattern, string[] words)
    {
        var at = 0;
        var lastHash = -1;
        var wordAfterHash = 0;
        for (var word = 0; word < words.Length; at++)
        {
            if (at < pattern.Length && pattern[at] == "#")
            {
                lastHash = at;
                wordAfterHash = word;
            }
            else if (at < pattern.Length && (pattern[at] == "*" || pattern[at] == words[word]))
            {
                word++;
            }
            else if (lastHash >= 0)
            {
                at = lastHash;
                word = ++wordAfterHash;
            }
            else
            {
                return false;
            }
        }

        return pattern.Skip(at).All(part => part == "#");
    }
}
