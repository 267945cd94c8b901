using System.Globalization;

namespace LogCluster.LoadGenerator.Reports;

/// <summary>The sections of the report to measure, and the length of their measurements.</summary>
/// <param name="Sections">Empty for all sections.</param>
internal sealed record ReportOptions(SuiteOptions Suite, string[] Sections, int Rounds, TimeSpan RoundTime)
{
    /// <summary>The warm-up in which a JVM compiles the code of a workload, in rounds.</summary>
    public const int JvmWarmUpRounds = 6;

    public Build Own => new(Suite.Server, Executables.Logctl);

    /// <param name="before">The arguments before the word "report": the node, and options.</param>
    /// <param name="after">The names of sections, and then options.</param>
    public static ReportOptions Parse(string[] before, string[] after)
    {
        string[] sections = [.. after.TakeWhile(argument => !argument.StartsWith("--", StringComparison.Ordinal))];
        var (rounds, seconds, others) = (3, 1.5, before.ToList());
        foreach (var option in after[sections.Length..].Chunk(2))
        {
            if (option is ["--rounds", var count])
                rounds = int.Parse(count, CultureInfo.InvariantCulture);
            else if (option is ["--seconds", var time])
                seconds = double.Parse(time, CultureInfo.InvariantCulture);
            else
                others.AddRange(option);
        }

        return new(SuiteOptions.Parse([.. others]), sections, rounds, TimeSpan.FromSeconds(seconds));
    }
}

/// <summary>The binaries of one release.</summary>
internal sealed record Build(string Server, string Logctl);
