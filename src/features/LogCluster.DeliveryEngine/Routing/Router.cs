using System.Text;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Protocol;
using LogCluster.Rules;

namespace LogCluster.DeliveryEngine.Routing;

/// <summary>
/// Finds the target topics of a message sent to an exchange topic, using the same binding indexes as AMQP exchanges. Immutable.
/// </summary>
public sealed class Router(ExchangeSettings settings)
{
    /// <summary>
    /// The maximum <see cref="RoutingWork"/> steps per message. The limit is low because one turn routes hundreds of messages.
    /// </summary>
    public const int StepsMax = 50_000;

    private const string MatchAny = "x-match=any";
    private const string MatchAll = "x-match=all";

    /// <summary>The target topic of each binding. The indexes identify a binding by its position in this list.</summary>
    private readonly string[] _topics = [.. settings.Bindings.Select(binding => binding.Topic)];
    private readonly string[] _all = [.. settings.Bindings.Select(binding => binding.Topic).Distinct(StringComparer.Ordinal)];
    private readonly Action<ExchangeMessage, List<int>, RoutingWork>? _match = IndexOf(settings);

    /// <summary>A hash of all settings that could make an unroutable message routable.</summary>
    public long Hash { get; } =
        Crc32C.Compute(
            Encoding.UTF8.GetBytes(
                $"{settings.Type} {settings.AlternateTopic} {settings.DeadLetterTopic} {string.Join(',', settings.Bindings)}"
            )
        );

    public static string KeyOf(ExchangeMessage message) =>
        Encoding.UTF8.GetString((message.Find(QueueHeaders.RoutingKey) ?? message.Key ?? default).Span);

    /// <summary>Returns the distinct target topics of a message, in binding order.</summary>
    /// <returns>An empty array if the work limit is exceeded.</returns>
    public string[] TargetsOf(ExchangeMessage message, RoutingWork work)
    {
        var targets = _all;
        if (_match is not null)
        {
            List<int> matches = [];
            _match(message, matches, work);
            if (work.IsExceeded)
                return [];
            targets = matches is [var only]
                ? [_topics[only]]
                : [.. matches.Order().Select(place => _topics[place]).Distinct(StringComparer.Ordinal)];
        }

        return targets.Length == 0 && settings.AlternateTopic is { } alternate ? [alternate] : targets;
    }

    /// <summary>
    /// Indexes the bindings, and returns a function that matches messages against the index. Returns null for a fanout exchange.
    /// </summary>
    private static Action<ExchangeMessage, List<int>, RoutingWork>? IndexOf(ExchangeSettings settings)
    {
        var patterns = settings.Bindings.Select((binding, place) => (Pattern: binding.Pattern ?? "", Place: place)).ToList();
        switch (settings.Type)
        {
            case ExchangeType.Fanout:
                return null;
            case ExchangeType.Direct:
                var byKey = new SetsByKey<string, int>();
                patterns.ForEach(one => byKey.Add(one.Pattern, one.Place));
                return (message, matches, _) => matches.AddRange(byKey[KeyOf(message)]);
            case ExchangeType.Topic:
                var tree = patterns.Aggregate(new PatternTree<int>(Comparer<int>.Default), (some, one) =>
                    some.With(one.Pattern, one.Place)
                );
                return (message, matches, work) => tree.Match([KeyOf(message)], matches, work);
            default:
                var index = new HeaderIndex<int>(Comparer<int>.Default);
                var names = new HashSet<string>(StringComparer.Ordinal);
                foreach (var (pattern, place) in patterns)
                {
                    var pairs = pattern.Length == 0 ? [] : pattern.Split('&');
                    HeaderCondition[] conditions = [.. pairs.Where(pair => pair is not (MatchAny or MatchAll)).Select(ConditionOf)];
                    index = index.With(conditions, needsAll: !pairs.Contains(MatchAny, StringComparer.Ordinal), place);
                    names.UnionWith(conditions.Select(condition => condition.Name).OfType<string>());
                }

                return (message, matches, work) => index.Match(HeadersOf(message, names), matches, work);
        }
    }

    /// <summary>Parses a name=value pair as a header condition. A pair without a value matches no message.</summary>
    private static HeaderCondition ConditionOf(string pair) =>
        pair.Split('=', 2) is [var name, var value] ? new(name, value) : new(null, pair);

    /// <summary>Decodes the headers that the bindings refer to. If a name is repeated, the last header wins.</summary>
    private static IEnumerable<(string Name, string? Value)> HeadersOf(ExchangeMessage message, HashSet<string> names) =>
        Enumerable
            .Reverse(message.Headers)
            .Where(header => names.Contains(header.Name))
            .DistinctBy(header => header.Name, StringComparer.Ordinal)
            .Select(header => (header.Name, ExchangeMessages.TextOf(header.Value)));
}
