using System.Diagnostics;
using LogCluster.Admin.Health;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Commands.Queues;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Diagnosis;

/// <summary>
/// <c>logctl migrate check</c>: finds obstacles to a migration. The node binary checks the files, so its rules are not duplicated.
/// </summary>
internal static class MigrateCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var files = Parameter.Words("file", "The nodes' server.properties files. Their keystores must be accessible from this machine.");
        var check = new LogctlCommand(
            "check",
            "Check for blockers to a rolling migration from Apache Kafka, or to a rollback. This command is read-only.",
            "logctl migrate check server.properties"
        )
        {
            files,
        }.WithAction(common, async context =>
        {
            var checks = await MigrationCheck.RunAsync(context.Admin);
            foreach (var file in context.Get(files))
                checks.Add(await CheckFileAsync(file, context.Cancellation));
            return HealthCommand.Show(context, checks);
        });
        return new("migrate", "Migrate from Apache Kafka or RabbitMQ, or roll back.", "logctl migrate check")
        {
            check,
            MigrateRabbitCommand.Create(common),
        };
    }

    private static async Task<HealthCheck> CheckFileAsync(string file, CancellationToken cancellation)
    {
        // A build from source has the two binaries in different directories, which are then on the PATH.
        string[] folders = [AppContext.BaseDirectory, .. (Environment.GetEnvironmentVariable("PATH") ?? "").Split(Path.PathSeparator)];
        var program = folders.Select(folder => Path.Combine(folder, "logcluster")).FirstOrDefault(File.Exists);
        if (program is null)
            return new(
                file,
                null,
                [new Finding.CheckFailed(new LogctlException("the logcluster binary is neither next to logctl nor on the PATH"))]
            );
        var start = new ProcessStartInfo(program, ["config", "--config", file])
        {
            UseShellExecute = false,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        foreach (var name in new[] { CommonOptions.BootstrapVariable, CommonOptions.ContextVariable, CommonOptions.ClientFileVariable })
            start.Environment.Remove(name);
        using var node = Process.Start(start)!;
        var printed = await Task.WhenAll(node.StandardOutput.ReadToEndAsync(cancellation), node.StandardError.ReadToEndAsync(cancellation));
        await node.WaitForExitAsync(cancellation);
        var ignored = printed[0]
            .Split('\n')
            .Where(line =>
                line.StartsWith('#')
                || (line.Contains(file, StringComparison.Ordinal) && line.EndsWith("without effect here", StringComparison.Ordinal))
            );
        return node.ExitCode == 0
            ? new(file, new Finding.FileAccepted([.. ignored.Select(line => line.TrimStart('#', ' ').Split('=', ' ')[0])]), [])
            : new(file, null, [new Finding.FileRefused(printed[1].Trim())]);
    }
}
