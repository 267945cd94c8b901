using System.CommandLine;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;
using LogCluster.Protocol;
using LogCluster.Security;
using static LogCluster.Cli.Commands.Backups.BackupOptions;

namespace LogCluster.Cli.Commands.Backups;

/// <summary><c>logctl standby</c>: follows another cluster, and takes over from it.</summary>
internal static class StandbyCommands
{
    public static LogctlCommand Create(CommonOptions common) =>
        new("standby", "Replicate another cluster with identical offsets, and fail over to this one.", "logctl standby status")
        {
            Start(common),
            Status(common),
            Switchover(common),
            Failover(common),
            Resync(common),
            Fence(common, StandbyCommand.Fence, "Make this former primary reject writes.", "rejects"),
            Fence(common, StandbyCommand.Unfence, "Make this fenced cluster accept writes again.", "accepts"),
            Stop(common),
        };

    private static LogctlCommand Start(CommonOptions common)
    {
        var source = new Argument<string>("source") { Description = "Bootstrap addresses of the source cluster: HOST:PORT[,HOST:PORT]." };
        var config = Parameter.WithValue<string?>("--source-config", "FILE", "Kafka client properties with TLS and SASL for the source.");
        var include = Parameter.Repeatable("--include", "PATTERN", "Copy only matching topics (* and ?); repeatable. '' resets it.");
        var exclude = Parameter.Repeatable("--exclude", "PATTERN", "Omit matching topics (* and ?); repeatable. '' resets it.");
        var withUsers = new Option<bool>("--with-users")
        {
            Description = "Replace users, ACLs and quotas at promotion. The default for a whole LogCluster source.",
        };
        var withoutUsers = new Option<bool>("--without-users") { Description = "Keep this cluster's users, ACLs and quotas." };
        var lag = Parameter.WithValue<string?>(
            "--lag",
            "DURATION",
            "Maximum age of the sync point, or recovery point objective (RPO). Initially 1m."
        );
        var (options, force) = (new BackupOptions(), Force("Start despite the problems in the preview, or discard newer records."));
        options.Throttle.Description = "Throughput limit of each standby broker in bytes/s (50MB), or none.";
        var command = new LogctlCommand(
            "start",
            "Follow a LogCluster or Apache Kafka cluster, fail back, or change options and credentials.",
            "logctl standby start east:9093 --source-config east.properties",
            "logctl standby start kafka:9092 --include 'orders*' --throttle 50MB --execute"
        )
        {
            source,
            config,
            include,
            exclude,
            withUsers,
            withoutUsers,
            options.Throttle,
            lag,
            force,
        };
        return WithRequest(command, common, RequestOf, StandbyOutput.ShowPlan);

        StandbyRequest RequestOf(CommandContext context) =>
            new()
            {
                Command = StandbyCommand.Start,
                Source = context.Get(source),
                Properties = context.Get(config) is { } file ? ReadProperties(file) : null,
                Include = PatternsOf(context.Get(include)),
                Exclude = PatternsOf(context.Get(exclude)),
                WithUsers = (context.Get(withUsers), context.Get(withoutUsers)) switch
                {
                    (true, true) => throw new WrongCommandLineException("Use --with-users or --without-users, not both."),
                    (true, _) => 1,
                    (_, true) => 0,
                    _ => -1,
                },
                BytesPerSecond = options.RateOf(context),
                LagMs = BackupCommand.DurationMsOf(context, lag),
                Force = context.Get(force),
            };
    }

    private static LogctlCommand Status(CommonOptions common)
    {
        var wait = Parameter.WithValue<string?>("--wait", "DURATION", "First wait for a new sync point, and fail without one.");
        return new LogctlCommand(
            "status",
            "Show the lag of each topic. Exits with 0 only if a failover would succeed now.",
            "logctl standby status",
            "logctl standby status --wait 1h"
        )
        {
            wait,
        }.WithAction(common, async context =>
        {
            var waitMs = BackupCommand.DurationMsOf(context, wait);
            var (report, isFresh) =
                waitMs < 0
                    ? (await context.Admin.Standby.DescribeAsync(), true)
                    : await context.Admin.Standby.WaitForPointAsync(
                        TimeSpan.FromMilliseconds(waitMs),
                        StandbyOutput.ProgressOf(context),
                        context.Cancellation
                    );
            StandbyOutput.ShowStatus(context, report);
            if (!isFresh && report.State.Role == StandbyRole.Following)
                Say(context, $"No new sync point was stored within {Units.ExactDuration(waitMs)}.");
            return report.IsReady && isFresh ? ExitCode.Done : ExitCode.Failed;
        });
    }

    private static LogctlCommand Switchover(CommonOptions common)
    {
        var stopped = new Option<bool>("--producers-stopped")
        {
            Description = "Confirm that no producer writes to the Apache Kafka source.",
        };
        var command = new LogctlCommand(
            "switchover",
            "Fence the source, copy the rest, and promote this cluster without data loss.",
            "logctl standby switchover --execute"
        )
        {
            stopped,
        };
        return WithRequest(
            command,
            common,
            context => new() { Command = StandbyCommand.Switchover, ProducersStopped = context.Get(stopped) },
            StandbyOutput.ShowPromotion
        );
    }

    /// <summary>Creates the option that a failover and a restore share.</summary>
    public static Option<int?> OffsetGapOption() =>
        Parameter.WithValue<int?>(
            "--offset-gap",
            "N",
            "Skip N offsets where the source may have written more, so that no offset is reused. Default: one billion."
        );

    private static LogctlCommand Failover(CommonOptions common)
    {
        var force = Force("Promote although the source still accepts writes, or without a sync point.");
        var drill = new Option<bool>("--drill") { Description = "Rehearse the failover. The source keeps running, and is never fenced." };
        var gap = OffsetGapOption();
        var command = new LogctlCommand(
            "failover",
            "Promote this cluster from its last sync point, without the source.",
            "logctl standby failover --execute",
            "logctl standby failover --drill --execute"
        )
        {
            drill,
            force,
            gap,
        };
        return WithRequest(
            command,
            common,
            context =>
                new()
                {
                    Command = StandbyCommand.Failover,
                    Force = context.Get(force),
                    IsDrill = context.Get(drill),
                    OffsetGap = context.Get(gap) ?? OffsetGaps.Default,
                },
            StandbyOutput.ShowPromotion
        );
    }

    private static LogctlCommand Resync(CommonOptions common)
    {
        var (topics, force) = (
            Parameter.Words("topic", "Blocked or deleted topics."),
            Force("Also accept topics that are not blocked, and delete records without saving them.")
        );
        topics.Arity = ArgumentArity.OneOrMore;
        var command = new LogctlCommand(
            "resync",
            "Make blocked topics follow the source again, and discard what differs.",
            "logctl standby resync prices --execute"
        )
        {
            topics,
            force,
        };
        return WithRequest(
            command,
            common,
            context =>
                new()
                {
                    Command = StandbyCommand.Resync,
                    Topics = [.. context.Get(topics)],
                    Force = context.Get(force),
                },
            StandbyOutput.ShowPlan
        );
    }

    private static LogctlCommand Fence(CommonOptions common, StandbyCommand kind, string description, string effect)
    {
        var name = kind.ToString().ToLowerInvariant();
        return WithRequest(
            new(name, description, $"logctl standby {name} --execute"),
            common,
            _ => new() { Command = kind },
            (context, request, report) =>
                StandbyOutput.Conclude(
                    context,
                    report,
                    $"{(request.Execute ? "This cluster now" : "After this change, the cluster")} {effect} writes to "
                        + $"{StandbyOutput.CountOf(report)}."
                )
        );
    }

    private static LogctlCommand Stop(CommonOptions common)
    {
        var force = Force("Also delete records that the source may lack, or abandon a promotion that cannot finish.");
        var command = new LogctlCommand(
            "stop",
            "Stop following the source, and delete the copied topics. After a failover, cancel the pending fence.",
            "logctl standby stop --execute"
        )
        {
            force,
        };
        return WithRequest(
            command,
            common,
            context => new() { Command = StandbyCommand.Stop, Force = context.Get(force) },
            (context, request, report) =>
            {
                using (var rows = context.Rows("topic", "action"))
                    report.Topics.ForEach(topic => rows.Write(topic.Name, request.Execute ? "deleted" : "would be deleted"));
                return StandbyOutput.Conclude(
                    context,
                    report,
                    request.Execute ? "This cluster is no longer a standby."
                        : report.State.Role is StandbyRole.None or StandbyRole.Verifying ? null
                        : "To keep these topics instead, use logctl standby failover."
                );
            }
        );
    }

    private static Option<bool> Force(string description) => new("--force") { Description = description };

    private static List<string>? PatternsOf(string[]? given) =>
        given is [_, ..]
            ? [.. given.SelectMany(list => list.Split(',', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries))]
            : null;

    private static List<SourceConfig.SourceProperty> ReadProperties(string file)
    {
        try
        {
            var entries = PropertiesFile.Parse(TextFile.ReadLines(file)).ToList();
            return PortableSecurity
                .Export(new(key => entries.FindLast(entry => entry.Key == key).Value?.Trim()), TimeProvider.System)
                .ConvertAll(one => new SourceConfig.SourceProperty { Name = one.Key, Value = one.Value });
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or InvalidDataException)
        {
            throw new WrongCommandLineException($"--source-config {file}: {e.Message}");
        }
    }

    /// <summary>Makes a command send a request, wait for the promotion that it starts, and show the result.</summary>
    private static LogctlCommand WithRequest(
        LogctlCommand command,
        CommonOptions common,
        Func<CommandContext, StandbyRequest> requestOf,
        Func<CommandContext, StandbyRequest, StandbyReport, int> show
    )
    {
        var execute = ExecuteOption.Create();
        command.Options.Add(execute);
        return command.WithChange(common, async context =>
        {
            var request = requestOf(context);
            (request.Execute, request.RequestId) = (context.Get(execute), Uuid.Random(Random.Shared));
            var report = await context.Admin.Standby.ChangeAsync(request);
            if (request is { Execute: true, Command: StandbyCommand.Switchover or StandbyCommand.Failover })
                report = await context.Admin.Standby.WaitForPromotionAsync(report, StandbyOutput.ProgressOf(context), context.Cancellation);
            var exitCode = show(context, request, report);
            ExecuteOption.Remind(context, execute);
            return exitCode;
        });
    }
}
