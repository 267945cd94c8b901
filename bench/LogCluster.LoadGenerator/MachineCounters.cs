using System.Globalization;

namespace LogCluster.LoadGenerator;

/// <summary>Counters of the kernel since the machine started. Ticks are those of all processors.</summary>
internal sealed record MachineCounters(long Ticks, long StolenTicks, long EvictedPages)
{
    /// <summary>
    /// Its place among the numbers of the first line of <c>/proc/stat</c>. The later ones repeat parts of the earlier ones.
    /// </summary>
    private const int StolenIndex = 7;

    public static MachineCounters Now
    {
        get
        {
            var ticks = Numbers("/proc/stat", "cpu");
            return new(ticks[..(StolenIndex + 1)].Sum(), ticks[StolenIndex], Numbers("/proc/vmstat", "pgsteal_file").Sum());
        }
    }

    public Disturbance Since(MachineCounters earlier) =>
        new(
            100.0 * (StolenTicks - earlier.StolenTicks) / (Ticks - earlier.Ticks),
            (EvictedPages - earlier.EvictedPages) * Environment.SystemPageSize / 1e6
        );

    /// <summary>The numbers on the line with this name; empty without such a line.</summary>
    private static long[] Numbers(string path, string name) =>
        [
            .. from line in File.ReadLines(path)
            let words = line.Split(' ', StringSplitOptions.RemoveEmptyEntries)
            where words[0] == name
            from number in words.Skip(1)
            select long.Parse(number, CultureInfo.InvariantCulture),
        ];
}

/// <summary>Steal time and evictions from the page cache during a run. Both lengthen the tails of any broker.</summary>
/// <param name="StolenPercent">The time in which a virtual processor had work, but its host ran something else.</param>
/// <param name="EvictedMegabytes">Some hosts force evictions while memory is free.</param>
internal sealed record Disturbance(double StolenPercent, double EvictedMegabytes);
