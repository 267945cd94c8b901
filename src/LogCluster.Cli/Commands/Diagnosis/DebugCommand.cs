using System.CommandLine;
using System.Globalization;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Diagnosis;

/// <summary><c>logctl debug</c></summary>
internal static class DebugCommand
{
    public static LogctlCommand Create(CommonOptions common) =>
        new("debug", "Collects what others need to understand a problem.", "logctl debug bundle") { DebugBundleCommand.Create(common) };
}

/// <summary>
/// <c>logctl debug bundle</c>: one archive with all that the cluster says about itself, and a list of what it could not say.
/// </summary>
internal static class DebugBundleCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var file = new Argument<string?>("file")
        {
            Description = "The archive. Default: logcluster-debug-TIME.tar.gz in this directory.",
            Arity = ArgumentArity.ZeroOrOne,
        };
        return new LogctlCommand(
            "bundle",
            "Writes configuration, metadata, health and metrics of all nodes that respond to one archive. "
                + "Passwords and records are not in it.",
            "logctl debug bundle",
            "logctl debug bundle incident-42.tar.gz"
        )
        {
            file,
        }.WithAction(common, async context =>
        {
            var path = context.Get(file)
                ?? $"logcluster-debug-{DateTimeOffset.UtcNow.ToString("yyyyMMdd'T'HHmmss'Z'", CultureInfo.InvariantCulture)}.tar.gz";
            var missing = await WriteAsync(context, path);
            // The archive names the gaps; they are no failure of this command.
            context.Cluster.Gaps.Take();
            CommandContext.Errors.WriteLine(
                missing == 0
                    ? $"Wrote {path}."
                    : $"Wrote {path}. Its {DebugBundle.MissingFile} names {missing} part{(missing == 1 ? "" : "s")} that could not "
                        + "be collected."
            );
        });
    }

    /// <summary>Returns the number of things that are missing. A command that fails or is interrupted leaves no file.</summary>
    private static async Task<int> WriteAsync(CommandContext context, string path)
    {
        if (File.Exists(path))
            throw new LogctlException($"{path} already exists. Name another file: logctl debug bundle FILE");
        var unfinished = $"{path}.part";
        try
        {
            int missing;
            // Fails before the first request if the file cannot be written.
            await using (var target = new FileStream(unfinished, FileMode.Create))
            {
                var bundle = new DebugBundle();
                await new DebugCollector(context, bundle).RunAsync();
                missing = bundle.Write(target);
            }

            File.Move(unfinished, path);
            return missing;
        }
        finally
        {
            File.Delete(unfinished);
        }
    }
}
