using System.Globalization;

namespace LogCluster.Rules;

/// <summary>The value of <c>exchange.source</c>: a topic, and a range of offsets for each of its partitions. Immutable.</summary>
/// <param name="Ranges">The offset range of each partition, with an exclusive end.</param>
public sealed record ExchangeSource(string Topic, IReadOnlyList<(long From, long To)> Ranges)
{
    public const string Key = "exchange.source";

    public long Count => Ranges.Sum(range => range.To - range.From);

    /// <summary>Reads TOPIC:FROM-TO,FROM-TO; null for any other text.</summary>
    public static ExchangeSource? Parse(string? text)
    {
        if (text?.Trim().Split(':') is not [var topic, var list])
            return null;
        var ranges = new List<(long, long)>();
        foreach (var range in list.Split(','))
        {
            if (
                range.Split('-') is not [var first, var last]
                || !long.TryParse(first, CultureInfo.InvariantCulture, out var from)
                || !long.TryParse(last, CultureInfo.InvariantCulture, out var to)
                || from > to
            )
                return null;
            ranges.Add((from, to));
        }

        return new(topic, ranges);
    }

    public override string ToString() => $"{Topic}:{string.Join(',', Ranges.Select(range => $"{range.From}-{range.To}"))}";
}
