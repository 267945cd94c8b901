using System.CommandLine;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Offline;
using LogCluster.Cli.Output;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Disk;

namespace LogCluster.Cli.Commands.Files;

/// <summary><c>logctl log</c>: reads and repairs files without a broker.</summary>
internal static class LogCommand
{
    public static LogctlCommand Create(CommonOptions common) =>
        new(
            "log",
            "Inspect, verify and repair the files in a data directory.",
            "logctl log dump /var/lib/logcluster/orders-0",
            "logctl log verify /var/lib/logcluster",
            "logctl log verify --cluster"
        )
        {
            LogDumpCommand.Create(common),
            LogVerifyCommand.Create(common),
            LogRepairCommand.Create(common),
        };
}

/// <summary>
/// <c>logctl log dump</c>: shows any file of a data directory, or all of them. In json, jsonl and csv a directory is shown as its records.
/// The exit code is 1 if something could not be read.
/// </summary>
internal static class LogDumpCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var paths = new Argument<string[]>("path") { Description = "Files or directories.", Arity = ArgumentArity.OneOrMore };
        var records = new Option<bool>("--records") { Description = "Print records instead of batches; the default in json and jsonl." };
        var batches = new Option<bool>("--batches") { Description = "Print batches instead of records." };
        var decode = new Option<bool>("--decode") { Description = "In json and jsonl, decode the records of internal topics." };
        var control = new Option<bool>("--control") { Description = "In json, jsonl and csv, include control records." };
        var base64 = new Option<bool>("--base64")
        {
            Description = "In json and jsonl, print all keys and values in base64, including text.",
        };
        var all = new Option<bool>("--all") { Description = "Include temporary files and records below the log start offset." };
        return new LogctlCommand(
            "dump",
            "Print the contents of segments, indexes, producer snapshots, checkpoints, metadata snapshots or whole directories.",
            "logctl log dump data/orders-0/00000000000000000000.log --records",
            "logctl log dump data/orders-0/00000000000000000000.timeindex",
            "logctl log dump data --output jsonl > records.jsonl",
            "logctl log dump data/__cluster_metadata-0 --records"
        )
        {
            paths,
            records,
            batches,
            decode,
            control,
            all,
            base64,
        }.WithAction(common, context =>
        {
            if (context.Get(records) && context.Get(batches))
                throw new WrongCommandLineException("Use --records or --batches, not both.");
            var isJson = context.Format is OutputFormat.Json or OutputFormat.Jsonl;
            var options = new DumpOptions(
                context.Get(records) || (isJson && !context.Get(batches)),
                context.Get(decode),
                context.Get(control),
                context.Get(all),
                context.Get(base64) ? BytesInJson.Base64 : BytesInJson.TextIfPossible
            );
            using var output = new DumpOutput(context.Format, context.Output);
            var dump = new FileDump(output, options);
            foreach (var path in context.Get(paths))
                Dump(path, dump, output.Format, options, context.Cancellation);
            return Task.FromResult(output.Faults == 0 ? ExitCode.Done : ExitCode.Failed);
        });
    }

    private static void Dump(string path, FileDump dump, OutputFormat format, DumpOptions options, CancellationToken cancellation)
    {
        var isNamed = File.Exists(path);
        foreach (var file in DataTree.Files(path, options.WithAll))
        {
            cancellation.ThrowIfCancellationRequested();
            if (!isNamed && (file.Kind == DataFileKind.Unknown || (format != OutputFormat.Table && file.Kind != DataFileKind.Segment)))
                continue;
            dump.Dump(file, isNamed ? 0 : DataTree.LogStartOffset(file));
        }
    }
}

/// <summary><c>logctl log verify</c>: lists the faults in order, with exit code 1 if there are any.</summary>
internal static class LogVerifyCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var paths = Parameter.Words("directory", "Data directories (entries of log.dirs), or partition directories.");
        var cluster = new Option<bool>("--cluster")
        {
            Description = "Compare the replicas of a running cluster below the high watermark instead.",
        };
        var topics = TopicSelection.Option();
        return new LogctlCommand(
            "verify",
            "Verify the integrity and consistency of all files in a data directory. This command is read-only. Stop the node first.",
            "logctl log verify /var/lib/logcluster",
            "logctl log verify /var/lib/logcluster/orders-0",
            "logctl log verify data --output json",
            "logctl log verify --cluster --topic orders"
        )
        {
            paths,
            cluster,
            topics,
        }.WithAction(common, async context =>
        {
            var directories = context.Get(paths);
            if (context.Get(cluster) == directories.Length > 0 || (!context.Get(cluster) && context.IsGiven(topics)))
                throw new WrongCommandLineException("Specify data directories, or use --cluster, optionally with --topic.");
            return context.Get(cluster) ? await ReplicaVerification.RunAsync(context, context.Get(topics)!) : Verify(context, directories);
        });
    }

    private static int Verify(CommandContext context, string[] paths)
    {
        foreach (var path in paths)
        {
            if (!Directory.Exists(path))
                throw new LogctlException($"{path}: no such directory.");
            if (
                !DataDirectoryCheck.IsPartition(path)
                && !File.Exists(Path.Combine(path, MetaProperties.FileName))
                && Directory.GetDirectories(path).Length == 0
            )
                throw new LogctlException($"{path} is not a data directory: it has no {MetaProperties.FileName} and no partitions.");
        }

        var bytes = paths.Sum(path =>
            Directory.EnumerateFiles(path, "*.log", SearchOption.AllDirectories).Sum(file => PosixDisk.Instance.Stat(file).LengthBytes)
        );
        using var progress = Progress.Start("bytes verified", bytes);
        var report = new VerifyReport(progress.Add);
        foreach (var path in paths.Select(path => Path.TrimEndingDirectorySeparator(Path.GetFullPath(path))))
        {
            if (
                (DataDirectoryCheck.IsPartition(path) ? Path.GetDirectoryName(path)! : path) is var directory
                && DataDirectoryCheck.IsInUse(directory)
            )
                CommandContext.Errors.WriteLine(
                    $"A running node uses {directory} and changes its files. Stop it first: otherwise a write in progress can look "
                        + "like corruption."
                );
            if (DataDirectoryCheck.IsPartition(path))
                new DataDirectoryCheck(Path.GetDirectoryName(path)!, report).RunPartition(Path.GetFileName(path), context.Cancellation);
            else
                new DataDirectoryCheck(path, report).Run(context.Cancellation);
        }

        progress.Dispose();
        var faults = report.Faults;
        using (var rows = context.Rows("kind", "file", "position", "offset", "fault|finding"))
        {
            foreach (var found in faults.Concat(report.Remarks))
                rows.Write(
                    found.IsRemark ? "remark" : new Shown("fault", Tone: Tone.Bad),
                    found.FilePath,
                    found.Position,
                    found.Offset,
                    found.What
                );
        }

        CommandContext.Errors.WriteLine(
            $"Checked {Plural.Of(report.Partitions, "partition")}, {Plural.Of(report.Files, "file")}, "
                + $"{Plural.Of(report.Batches, "batch")} and {Plural.Of(report.Records, "record")}."
        );
        if (faults.Count == 0)
            return ExitCode.Done;
        CommandContext.Errors.WriteLine($"{Plural.Of(faults.Count, "fault")}; the first: {faults[0]}");
        return ExitCode.Failed;
    }
}
