using System.Globalization;

namespace LogCluster.Rules;

/// <summary>The delays that RocketMQ clients select by level, as the setting <see cref="Key"/> lists them. Immutable.</summary>
public sealed class RocketMqDelayLevels
{
    public const string Key = "rocketmq.delay.levels";

    /// <summary>Describes a valid value, for error messages.</summary>
    public const string Format = "delays from 1s to 3650d, separated by spaces, such as 5s 10m 2h 1d";

    private const long DayMs = 86_400_000;
    private const long DelayMsMax = 3_650 * DayMs;

    private readonly long[] _delaysMs;

    private RocketMqDelayLevels(string text, long[] delaysMs) => (Text, _delaysMs) = (text, delaysMs);

    /// <summary>The value of the setting.</summary>
    public string Text { get; }

    /// <summary>The highest level. The lowest is 1.</summary>
    public int LevelMax => _delaysMs.Length;

    /// <summary>Parses the syntax of RocketMQ's messageDelayLevel. Returns null unless the text has the <see cref="Format"/>.</summary>
    public static RocketMqDelayLevels? TryParse(string? text)
    {
        var delaysMs = Array.ConvertAll(text?.Split(default(char[]), StringSplitOptions.RemoveEmptyEntries) ?? [], ParseMs);
        return delaysMs.Length > 0 && Array.TrueForAll(delaysMs, delayMs => delayMs is > 0 and <= DelayMsMax) ? new(text!, delaysMs) : null;
    }

    /// <summary>Returns the delay of a level from 1 to <see cref="LevelMax"/>.</summary>
    public long DelayMsOf(int level) => _delaysMs[level - 1];

    private static long ParseMs(string delay) =>
        int.TryParse(delay.AsSpan(..^1), NumberStyles.None, CultureInfo.InvariantCulture, out var count)
            ? count
                * delay[^1] switch
                {
                    's' => 1_000,
                    'm' => 60_000,
                    'h' => 3_600_000,
                    'd' => DayMs,
                    _ => 0,
                }
            : 0;
}
