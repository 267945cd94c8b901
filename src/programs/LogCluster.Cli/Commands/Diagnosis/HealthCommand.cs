using System.Diagnostics;
using LogCluster.Admin.Health;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Diagnosis;

/// <summary>
/// <c>logctl health</c>: runs the health checks and prints one row for each. Exits with code 1 if any check finds a problem.
/// </summary>
internal static class HealthCommand
{
    /// <summary>The maximum wait, in seconds, that the <c>/health/safe-to-stop</c> endpoint accepts.</summary>
    private const int AnnouncedSecondsMax = 600;

    private static readonly TimeSpan WaitInterval = TimeSpan.FromSeconds(1);

    public static LogctlCommand Create(CommonOptions common)
    {
        var wait = Parameter.WithValue<string?>("--wait", "DURATION", "Wait up to this long for the cluster to become healthy (90s, 5m).");
        var disk = Parameter
            .WithValue<double>("--disk-full", "PERCENT", "Disk usage at which a disk is reported as full.")
            .ByDefault(HealthReport.DefaultDiskPercentMax);
        var stop = Parameter.WithValue<int?>(
            "--before-stop",
            "NODE",
            "Check only whether partitions and the controller quorum stay available if this node stops."
        );
        var announce = Parameter.WithValue<int?>(
            "--announce-stop",
            "PORT",
            "Announce a shutdown to the node with this plain HTTP port on 127.0.0.1, and check that it is safe to stop."
        );
        var watch = WatchOption.Create();
        return new LogctlCommand(
            "health",
            "Check the health of controllers, brokers, partitions, disks and groups. "
                + "Exits with 1 if a check fails or cannot run, but not for warnings.",
            "logctl health",
            "logctl health --wait 2m && deploy",
            "logctl health --watch 5",
            "logctl health --before-stop 2 --wait 60s"
        )
        {
            wait,
            disk,
            stop,
            announce,
            watch,
        }.WithAction(common, async context =>
        {
            if (context.Get(announce) is { } port)
                return await AnnounceStopAsync(context, port, context.Get(wait) is { } limit ? WaitOption.Parse(limit) : TimeSpan.Zero);
            Func<Task<IReadOnlyList<HealthCheck>>> run = () => RunAsync(context, context.Get(stop), context.Get(disk));
            if (context.Get(wait) is { } text)
                return Show(context, await WaitAsync(context, WaitOption.Parse(text), run));
            var exitCode = ExitCode.Done;
            await WatchOption.RunAsync(context, watch, async () =>
            {
                var checks = await run();
                exitCode = Show(context, checks);
                if (checks.Any(check => check.IsDenied))
                    await context.NoteOnlyPermissionsAsync();
            });
            return exitCode;
        });
    }

    private static Shown StateOf(HealthCheck check) =>
        check.IsHealthy ? new("ok", Tone: Tone.Good)
        : check.IsDenied ? new("unknown")
        : new("PROBLEM", Tone: Tone.Bad);

    private static async Task<IReadOnlyList<HealthCheck>> RunAsync(CommandContext context, int? stopping, double diskPercentMax)
    {
        var checks = stopping is { } node
            ? await HealthReport.BeforeStopAsync(context.Admin, node)
            : await HealthReport.RunAsync(context.Admin, diskPercentMax, context.Cancellation);
        // The checks name what is missing themselves.
        context.Cluster.Gaps.Take();
        return checks;
    }

    private static async Task<IReadOnlyList<HealthCheck>> WaitAsync(
        CommandContext context,
        TimeSpan timeout,
        Func<Task<IReadOnlyList<HealthCheck>>> run
    )
    {
        var started = Stopwatch.GetTimestamp();
        for (var shown = ""; ; )
        {
            var checks = await run();
            if (checks.All(check => check.IsHealthy) || Stopwatch.GetElapsedTime(started) + WaitInterval > timeout)
                return checks;
            var failing = string.Join(", ", checks.Where(check => !check.IsHealthy).Select(check => check.Area));
            if (failing != shown && !Console.IsErrorRedirected)
                CommandContext.Errors.WriteLine($"Waiting for these checks: {shown = failing}. For details, omit --wait.");
            await Task.Delay(WaitInterval, context.Cancellation);
        }
    }

    /// <summary>
    /// Announces a shutdown to the local node from a preStop hook. With an authorizer, the kubelet's own HTTP request lacks permission to
    /// do so.
    /// </summary>
    private static async Task<int> AnnounceStopAsync(CommandContext context, int port, TimeSpan timeout)
    {
        var seconds = (int)Math.Min(timeout.TotalSeconds, AnnouncedSecondsMax);
        using var http = new HttpClient(new SocketsHttpHandler { UseProxy = false }) { Timeout = TimeSpan.FromSeconds(seconds + 30) };
        try
        {
            using var response = await http.GetAsync(
                new Uri($"http://127.0.0.1:{port}/health/safe-to-stop?wait={seconds}"),
                context.Cancellation
            );
            if (!response.IsSuccessStatusCode)
                throw new LogctlException(
                    $"The node is not safe to stop: {(await response.Content.ReadAsStringAsync(context.Cancellation)).Trim()}"
                );
            return ExitCode.Done;
        }
        catch (Exception e) when (e is HttpRequestException or UriFormatException or { InnerException: TimeoutException })
        {
            throw new LogctlException($"No node responds over plain HTTP on 127.0.0.1:{port}: {e.Message}");
        }
    }

    public static int Show(CommandContext context, IReadOnlyList<HealthCheck> checks)
    {
        var isTable = context.Format == OutputFormat.Table;
        using var rows = isTable ? context.Rows("area", "state", "details") : context.Rows("area", "healthy", "details", "warnings");
        foreach (var check in checks)
        {
            List<string> details = check.IsHealthy ? [FindingText.Of(check.Summary)] : [.. check.Problems.Select(FindingText.Of)];
            if (!isTable)
            {
                rows.Write(check.Area, check.IsHealthy, details, check.Warnings.Select(FindingText.Of));
                continue;
            }

            rows.Write(check.Area, StateOf(check), details[0]);
            details[1..].ForEach(detail => rows.Write("", "", detail));
            foreach (var warning in check.Warnings)
                rows.Write("", new Shown("warning", Tone: Tone.Warning), FindingText.Of(warning));
        }

        return checks.All(check => check.IsHealthy) ? ExitCode.Done : ExitCode.Failed;
    }
}
