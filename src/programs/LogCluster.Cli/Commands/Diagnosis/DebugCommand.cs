using System.CommandLine;
using System.Globalization;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;
using LogCluster.Storage.Disk;

namespace LogCluster.Cli.Commands.Diagnosis;

/// <summary><c>logctl debug</c>: collects the state of a cluster for a bug report.</summary>
internal static class DebugCommand
{
    public static LogctlCommand Create(CommonOptions common) =>
        new("debug", "Collect diagnostics for a bug report or support request.", "logctl debug bundle")
        {
            DebugBundleCommand.Create(common),
        };
}

/// <summary>
/// <c>logctl debug bundle</c>: writes an archive of cluster diagnostics, with a list of the items that could not be collected.
/// </summary>
internal static class DebugBundleCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var file = new Argument<string?>("file")
        {
            Description = "The archive, or - for stdout. Default: logcluster-debug-TIME.tar.gz in this directory.",
            Arity = ArgumentArity.ZeroOrOne,
        };
        return new LogctlCommand(
            "bundle",
            "Write the configuration, metadata, health and metrics of all reachable nodes to an archive. "
                + "It excludes passwords and records.",
            "logctl debug bundle",
            "logctl debug bundle incident-42.tar.gz"
        )
        {
            file,
        }.WithAction(common, async context =>
        {
            var path = context.Get(file)
                ?? $"logcluster-debug-{DateTimeOffset.UtcNow.ToString("yyyyMMdd'T'HHmmss'Z'", CultureInfo.InvariantCulture)}.tar.gz";
            var (missing, written) = path == "-" ? (await PrintAsync(context), "the archive") : (await WriteAsync(context, path), path);
            // The archive names the gaps; they are no failure of this command.
            context.Cluster.Gaps.Take();
            CommandContext.Errors.WriteLine(
                missing == 0
                    ? $"Wrote {written}."
                    : $"Wrote {written}. Its {DebugBundle.MissingFile} lists {Plural.Of(missing, "part")} that could not be collected."
            );
        });
    }

    /// <summary>Collects the bundle into a stream, and returns the number of missing items.</summary>
    private static async Task<int> CollectAsync(CommandContext context, Stream target)
    {
        var bundle = new DebugBundle();
        await new DebugCollector(context, bundle).RunAsync();
        return bundle.Write(target);
    }

    /// <summary>Writes the bundle to stdout, for containers that have no writable directory or no tool for copying files out.</summary>
    private static async Task<int> PrintAsync(CommandContext context)
    {
        if (!Console.IsOutputRedirected)
            throw new LogctlException("A terminal would corrupt the archive. Redirect it to a file, and run kubectl or docker without -t.");
        await using var target = Console.OpenStandardOutput();
        return await CollectAsync(context, target);
    }

    /// <summary>
    /// Writes the bundle to a file, and returns the number of missing items. A command that fails or is interrupted leaves no file.
    /// </summary>
    private static async Task<int> WriteAsync(CommandContext context, string path)
    {
        if (File.Exists(path))
            throw new LogctlException($"{path} already exists. Specify another file: logctl debug bundle FILE");
        var unfinished = PosixDisk.Instance.UnusedPath($"{path}.part");
        try
        {
            int missing;
            // Fails before the first request if the file cannot be written.
            await using (var target = PrivateFile.Create(unfinished))
                missing = await CollectAsync(context, target);

            File.Move(unfinished, path);
            return missing;
        }
        finally
        {
            File.Delete(unfinished);
        }
    }
}
