using System.CommandLine;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Offline;
using LogCluster.Cli.Output;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Disk;
using LogCluster.Storage.Journals;

namespace LogCluster.Cli.Commands.Files;

/// <summary>
/// <c>logctl log repair</c>: repairs the faults that <c>log verify</c> finds, for data without another replica. It discards damaged
/// records, so partitions must be named explicitly. Exits with code 1 if faults remain.
/// </summary>
internal static class LogRepairCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var paths = new Argument<string[]>("directory")
        {
            Description = "Partition directories of a stopped node. A preview also accepts data directories (entries of log.dirs).",
            Arity = ArgumentArity.OneOrMore,
        };

        var execute = new Option<bool>("--execute")
        {
            Description = "Repair the partitions. Each original file is preserved with the suffix .damaged.",
        };
        var accept = new Option<bool>("--accept-unknown-outcomes")
        {
            Description = "Repair even if the outcome of a transaction is lost. Consumers may get aborted records or miss committed ones.",
        };
        var ignore = new Option<bool>("--ignore-journal")
        {
            Description = "Repair although journal files exist, because the node could not restore the partition from them.",
        };
        return new LogctlCommand(
            "repair",
            "Repair the corruption that verify reports. If other replicas are in sync, start the node instead: "
                + "it recovers the records from them.",
            "logctl log repair /var/lib/logcluster --dry-run",
            "logctl log repair /var/lib/logcluster/orders-0 --execute"
        )
        {
            paths,
            execute,
            accept,
            ignore,
        }.WithChange(common, context =>
            Task.FromResult(Repair(context, context.Get(paths), context.Get(execute), context.Get(accept), context.Get(ignore)))
        );
    }

    private static int Repair(CommandContext context, string[] paths, bool executes, bool acceptsUnknownOutcomes, bool ignoresJournal)
    {
        var steps = new List<RepairStep>();
        if (executes && Array.Find(paths, path => !DataDirectoryCheck.IsPartition(path)) is { } whole)
            throw new WrongCommandLineException(
                $"{whole} is not a partition directory. Specify each partition to repair: its corrupt records are lost, unless "
                    + "another replica has them."
            );
        foreach (var path in paths.Select(path => Path.TrimEndingDirectorySeparator(Path.GetFullPath(path))))
        {
            var isPartition = DataDirectoryCheck.IsPartition(path);
            var directory = isPartition ? Path.GetDirectoryName(path)! : path;
            if (!File.Exists(Path.Combine(directory, MetaProperties.FileName)))
                throw new LogctlException($"{directory} is not a data directory: it has no {MetaProperties.FileName}.");
            if (DataDirectoryCheck.IsInUse(directory))
                throw new LogctlException($"A running node uses {directory}. Stop it first.");
            if (!ignoresJournal && LogJournal.HasFilesIn(PosixDisk.Instance, directory))
                throw new LogctlException(
                    $"The journal of {directory} may still contain the damaged records. Start the node, which restores them, and "
                        + "stop it cleanly before a repair. If the partition stays offline, add --ignore-journal."
                );
            var report = new VerifyReport(_ => { });
            var check = new DataDirectoryCheck(directory, report);
            if (isPartition)
                check.RunPartition(Path.GetFileName(path), context.Cancellation);
            else
                check.Run(context.Cancellation);
            var repair = new DirectoryRepair(directory, executes, acceptsUnknownOutcomes);
            repair.Run(report.Faults, context.Cancellation);
            steps.AddRange(repair.Steps);
        }

        using (var rows = context.List("Nothing to repair.", "file", "offset", "lostOffsets|offsets lost", executes ? "done" : "plan"))
        {
            foreach (var step in steps)
                rows.Write(step.FilePath, step.Offset, step.LostCount, step.What);
        }

        if (steps.Count == 0)
            return ExitCode.Done;
        var left = steps.Count(step => step.IsLeft);
        CommandContext.Errors.WriteLine(
            $"{Plural.Of(steps.Count - left, "repair")} {(executes ? "done" : "planned")}, "
                + $"{Plural.Of(steps.Sum(step => step.LostCount), "offset")} lost, "
                + $"{Plural.Of(left, "fault")} left.{(executes ? "" : " --execute repairs the partitions whose directories are named.")}"
        );
        return executes && left == 0 ? ExitCode.Done : ExitCode.Failed;
    }
}
