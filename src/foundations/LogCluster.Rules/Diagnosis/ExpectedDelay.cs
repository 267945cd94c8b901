using System.Globalization;

namespace LogCluster.Rules.Diagnosis;

/// <summary>Detects intentional consumption delays from a group setting, a backoff, or the name of a retry topic.</summary>
internal static class ExpectedDelay
{
    /// <summary>The delay assumed for a retry topic whose name contains no duration, such as <c>orders-retry-2</c>.</summary>
    private const long UnnamedDelayMs = 3_600_000;

    public static bool Covers(GroupSample group, PartitionSample partition, long windowMs)
    {
        if (partition.WaitingCount >= partition.Lag.Records && group.Members.Count > 0)
            return true;
        var delayMs = group.ExpectedDelayMs > 0 || group.Members.Count == 0 ? group.ExpectedDelayMs : OfTopic(partition.Id.Topic);
        return delayMs > 0 && (partition.Lag.LagSeconds * 1000) - windowMs < delayMs;
    }

    /// <summary>
    /// Parses the delay in milliseconds from a topic name such as <c>orders-retry-60000</c> (Spring), <c>orders.retry.5m</c> or
    /// <c>delay_30s</c>. Returns 0 for other topics.
    /// </summary>
    private static long OfTopic(string topic)
    {
        var words = topic.ToUpperInvariant().Split('.', '-', '_');
        if (!words.Any(word => word is "RETRY" or "RETRIES" or "DELAY"))
            return 0;
        var digits = words[^1].TakeWhile(char.IsAsciiDigit).Count();
        if (!int.TryParse(words[^1].AsSpan(0, digits), CultureInfo.InvariantCulture, out var number))
            return UnnamedDelayMs;
        return words[^1][digits..] switch
        {
            "MS" or "" when number >= 100 => number,
            "S" => number * 1_000L,
            "M" or "MIN" => number * 60_000L,
            "H" => number * 3_600_000L,
            "D" => number * 86_400_000L,
            _ => UnnamedDelayMs,
        };
    }
}
