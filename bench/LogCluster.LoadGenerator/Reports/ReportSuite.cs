using System.Diagnostics;
using System.Globalization;
using System.Runtime.InteropServices;

namespace LogCluster.LoadGenerator.Reports;

/// <summary>
/// Measures the sections of RESULTS.md, and rewrites their tables and plots. Each section is saved when it completes. A section that fails
/// keeps its old figures, and does not stop the others.
/// </summary>
internal static class ReportSuite
{
    /// <returns>0 if all sections were rewritten, 1 if one failed, and 2 for invalid arguments.</returns>
    public static async Task<int> RunAsync(ReportOptions options)
    {
        Section[] all =
        [
            new KafkaSection(options),
            new RabbitMqSection(options),
            new RocketMqSection(options),
            new GrpcSection(options),
            new ArtemisSection(options),
            new NodeSection(options),
            new StorageSection(options),
        ];
        if (ProblemOf(options, [.. all.Select(section => section.Name)]) is { } problem)
        {
            await Console.Error.WriteLineAsync(problem);
            return 2;
        }

        var sections = all.Where(section => options.Sections is [] || options.Sections.Contains(section.Name)).ToList();
        var failed = sections.FindAll(section => section.Missing is not null);
        foreach (var section in failed)
            await Console.Error.WriteLineAsync($"Cannot measure the section {section.Name}: {section.Missing} See bench/README.md.");
        foreach (var section in sections.Except(failed).ToList())
        {
            try
            {
                await RewriteAsync(section, options);
            }
            catch (Exception e) when (e is not OutOfMemoryException)
            {
                await Console.Error.WriteLineAsync($"The section {section.Name} failed: {e}");
                failed.Add(section);
            }
        }

        if (failed.Count == 0)
            return 0;
        var names = string.Join(' ', failed.Select(section => section.Name));
        await Console.Error.WriteLineAsync($"Some sections keep their old figures. Repeat the command with \"report {names}\".");
        return 1;
    }

    private static string? ProblemOf(ReportOptions options, string[] names)
    {
        if (options.Sections.Except(names, StringComparer.Ordinal).FirstOrDefault() is { } unknown)
            return $"The report has no section {unknown}. Choose from {string.Join(", ", names)}.";
        if (options.Rounds % 2 != 1 || options.RoundTime <= TimeSpan.Zero)
            return "--rounds must be a positive odd number, so that the median is one of the rounds, and --seconds must be positive.";
        if (options.Suite.Earlier is not null)
            return "The report measures only this build. Use --earlier with the other suites.";
        string[] binaries = [options.Own.Server, options.Own.Logctl];
        return binaries.FirstOrDefault(path => !File.Exists(path)) is { } missing
            ? $"{missing} does not exist. NATIVE_PROGRAMS must contain logcluster and logctl."
            : null;
    }

    private static async Task RewriteAsync(Section section, ReportOptions options)
    {
        var clock = Stopwatch.StartNew();
        await Console.Error.WriteLineAsync($"{DateTime.UtcNow:HH:mm:ss} Measuring the section {section.Name}.");
        PageCache.Flush();
        var (peerVersion, rows) = await section.MeasureAsync();

        var page = new ResultsPage();
        page.ReplaceSectionRows("runs", section.Name, [await DescribeRunAsync(options, peerVersion)]);
        if (section.Peer is { } peer)
        {
            var plot = $"plots/{section.Name}.svg";
            page.ReplacePeerTable(section.Name, rows.Select(row => row.PeerCells), plot);
            RatioPlot.Save(rows, peer, $"bench/{plot}");
        }
        else
        {
            page.ReplaceSectionRows("no-peer", section.Name, rows.Select(row => row.NoPeerCells));
        }

        page.Save();
        await Console.Error.WriteLineAsync($"Rewrote the section {section.Name} after {clock.Elapsed.TotalSeconds:F0} s.");
    }

    /// <summary>Returns the cells: version, commit, peer version, rounds, date, machine.</summary>
    private static async Task<string[]> DescribeRunAsync(ReportOptions options, string peerVersion)
    {
        var commit = (await new Tool("git", "rev-parse", "--short", "HEAD").OutputAsync()).Trim();
        var isModified = await new Tool("git", "status", "--porcelain", "--", "src").OutputAsync() is not "";
        var processor = File.ReadLines("/proc/cpuinfo").FirstOrDefault(line => line.StartsWith("model name", StringComparison.Ordinal));
        var gibibytes = GC.GetGCMemoryInfo().TotalAvailableMemoryBytes / (double)(1 << 30);
        return
        [
            await VersionOfAsync(options.Own),
            isModified ? $"{commit}-modified" : commit,
            peerVersion,
            string.Create(CultureInfo.InvariantCulture, $"{options.Rounds}×{options.RoundTime.TotalSeconds}s"),
            DateTime.UtcNow.ToString("yyyy-MM-dd", CultureInfo.InvariantCulture),
            $"{Environment.ProcessorCount}× {processor?.Split(": ")[1] ?? $"{RuntimeInformation.OSArchitecture}"}, {gibibytes:F0} GiB",
        ];
    }

    private static async Task<string> VersionOfAsync(Build build) =>
        (await new Tool(build.Server, "--version").OutputAsync()).Trim().Split(' ')[1];
}
