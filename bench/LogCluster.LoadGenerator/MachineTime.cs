using System.Globalization;

namespace LogCluster.LoadGenerator;

/// <summary>The time of all processors since the machine started, in ticks. Stolen time is that in which a virtual processor had work, but its host ran something else.</summary>
internal sealed record MachineTime(long Total, long Stolen)
{
    /// <summary>Its place among the numbers of the first line of <c>/proc/stat</c>. The later ones repeat parts of the earlier ones.</summary>
    private const int StolenIndex = 7;

    public static MachineTime Now
    {
        get
        {
            long[] ticks = [.. File.ReadLines("/proc/stat").First().Split(' ', StringSplitOptions.RemoveEmptyEntries).Skip(1).Select(text => long.Parse(text, CultureInfo.InvariantCulture))];
            return new(ticks[..(StolenIndex + 1)].Sum(), ticks[StolenIndex]);
        }
    }

    public double StolenPercentSince(MachineTime earlier) => 100.0 * (Stolen - earlier.Stolen) / (Total - earlier.Total);
}
