using System.CommandLine;
using LogCluster.Admin.Backups;
using LogCluster.Admin.Health;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using static LogCluster.Cli.Commands.Backups.BackupOptions;

namespace LogCluster.Cli.Commands.Backups;

/// <summary><c>logctl backup</c>: turns the continuous backup on and off, and shows how old it is.</summary>
internal static class BackupCommand
{
    public static LogctlCommand Create(CommonOptions common) =>
        new("backup", "Back up the cluster continuously to an S3 bucket or a directory.", "logctl backup status")
        {
            Start(common),
            Status(common),
            Now(common),
            BackupListCommand.Create(common),
            BackupVerifyCommand.Create(common),
            Stop(common),
        };

    private static LogctlCommand Start(CommonOptions common)
    {
        var options = new BackupOptions();
        var address = new Argument<string?>("address")
        {
            Description = $"{AddressHelp}. Default: the current repository.",
            Arity = ArgumentArity.ZeroOrOne,
        };
        var lag = Parameter.WithValue<string?>("--lag", "DURATION", "Maximum backup lag, or recovery point objective (RPO). Initially 5m.");
        var keep = Parameter.WithValue<string?>("--keep", "DURATION", "How long to retain restore points. Initially 7d.");
        var include = Parameter.Repeatable("--include", "PATTERN", "Back up only matching topics (* and ?); repeatable. '' resets it.");
        var exclude = Parameter.Repeatable("--exclude", "PATTERN", "Omit matching topics (* and ?); repeatable. '' resets it.");
        var deleteOlder = new Option<bool>("--delete-older")
        {
            Description = "Allow a shorter --keep that deletes restore points immediately.",
        };
        return new LogctlCommand(
            "start",
            "Enable continuous backup, or change its settings.",
            "logctl backup start s3://backups/shop --key-file backup.key",
            "logctl backup start /mnt/backups --lag 1m --keep 30d"
        )
        {
            address,
            lag,
            keep,
            deleteOlder,
            include,
            exclude,
            options.Throttle,
            options.KeyFile,
        }.WithChange(common, async context =>
        {
            var request = new StartBackupRequest
            {
                Address = context.Get(address) ?? "",
                Key = options.KeyOf(context),
                LagMs = DurationMsOf(context, lag),
                RetentionMs = DurationMsOf(context, keep),
                BytesPerSecond = options.RateOf(context),
                Include = context.Get(include) is [_, ..] included ? string.Join(',', included) : null,
                Exclude = context.Get(exclude) is [_, ..] excluded ? string.Join(',', excluded) : null,
            };
            if (request.RetentionMs > 0 && !context.Get(deleteOlder))
                await RefuseLossAsync(context, request.RetentionMs);
            if (context.OnlyPreviews(request.Address.Length > 0 ? $"back up to {request.Address}" : "change the backup settings"))
                return;
            var status = (await context.Admin.Backups.CallAsync(RpcCalls.StartBackup, request)).Status!;
            Say(context, SettingsOf(status));
            if (status.LacksCredentials)
                Say(context, FindingText.Of(new Finding.BackupWithoutKey()));
        });
    }

    private static async Task RefuseLossAsync(CommandContext context, long retentionMs)
    {
        var status = (await context.Admin.Backups.CallAsync(RpcCalls.DescribeBackup)).Status!;
        // A backup that is off does not know its oldest restore point.
        if (status.BackupId.Length > 0 && retentionMs < status.RetentionMs && status.OldestMs < status.WallClockMs - retentionMs)
            throw new LogctlException(
                $"This would delete all restore points older than {Units.ExactDuration(retentionMs)}, including the last copies of "
                    + "deleted topics. To confirm, add --delete-older."
            );
    }

    private static LogctlCommand Status(CommonOptions common) =>
        new LogctlCommand(
            "status",
            "Show the backup age of each topic, including deleted topics. Exits with 1 if the backup is off, late, failing or corrupt.",
            "logctl backup status"
        ).WithAction(common, async context =>
        {
            var status = (await context.Admin.Backups.CallAsync(RpcCalls.DescribeBackup)).Status!;
            using (var rows = context.Rows("topic", "queue", "time", "ageSeconds|age", "bytes|size", "state"))
            {
                foreach (var topic in status.Topics)
                {
                    var age = Shown.Seconds(BackupClient.AgeSecondsOf(status, topic.TimeMs));
                    rows.Write(
                        topic.Name,
                        topic.Queue,
                        topic.TimeMs < 0 ? null : TimeText.ToIso(topic.TimeMs),
                        age,
                        Shown.Bytes(topic.SizeBytes),
                        StateOf(topic, status)
                    );
                }
            }

            if (status.Address.Length > 0)
                Say(context, SettingsOf(status));
            Say(context, status.CompleteMs >= 0 ? ReachOf(status) : FindingText.Of(BackupChecks.SummaryOf(status)));
            if (status is { Address: "", BackupId.Length: > 0 })
                Say(context, "You can still restore its earlier restore points with --from ADDRESS.");
            foreach (var problem in BackupChecks.Of(status).Problems)
                Say(context, FindingText.Of(problem).Replace(" See: logctl backup status", "", StringComparison.Ordinal));
            status.Notes.ForEach(note => Say(context, note));
            var isDamaged = status.IsDamaged || BackupChecks.FindLost(status) is not null;
            return status.Address.Length == 0 || status.IsLate || status.Problem.Length > 0 || isDamaged ? ExitCode.Failed : ExitCode.Done;
        });

    private static LogctlCommand Now(CommonOptions common)
    {
        var again = Parameter.Repeatable("--again", "TOPIC", "Upload this topic again in full, for example after corruption; repeatable.");
        return new LogctlCommand("now", "Create a restore point now, and wait until it is complete.", "logctl backup now")
        {
            again,
        }.WithChange(common, async context =>
        {
            foreach (var topic in context.Get(again)!)
                await context.Cluster.RequireTopicAsync(topic);
            if (context.OnlyPreviews("create a restore point"))
                return;
            var status = await context.Admin.Backups.CopyNowAsync(context.Get(again)!, context.Cancellation);
            Say(context, ReachOf(status));
            status.Notes.ForEach(note => Say(context, note));
            if (BackupChecks.FindLost(status) is { } lost)
                throw new LogctlException($"The new restore point is intact, but {FindingText.Of(lost)}");
        });
    }

    private static LogctlCommand Stop(CommonOptions common) =>
        new LogctlCommand("stop", "Disable continuous backup. The repository is not deleted.", "logctl backup stop").WithChange(
            common,
            async context =>
            {
                if (context.OnlyPreviews("disable the backup"))
                    return;
                var address = (await context.Admin.Backups.CallAsync(RpcCalls.DescribeBackup)).Status!.Address;
                if (address.Length > 0)
                    await context.Admin.Backups.CallAsync(RpcCalls.StopBackup);
                Say(
                    context,
                    address.Length > 0
                        ? $"The backup is off. Its objects remain in {address} until you delete them."
                        : "The backup is already off."
                );
            }
        );

    public static long DurationMsOf(CommandContext context, Option<string?> option) =>
        context.Get(option) is not { } text ? -1
        : Units.ParseDuration(text) is { TotalSeconds: >= 1 } duration ? (long)duration.TotalMilliseconds
        : throw new WrongCommandLineException($"{option.Name} {text}: use a duration with a unit, such as 5m or 7d.");

    private static string SettingsOf(BackupResponse.BackupStatus status) =>
        $"Backing up to {status.Address}, with a maximum lag of {Units.ExactDuration(status.LagMs)} and a retention of "
        + $"{Units.ExactDuration(status.RetentionMs)}.";

    private static string ReachOf(BackupResponse.BackupStatus status) =>
        $"Backup {status.BackupId} is complete up to {TimeText.ToIso(status.CompleteMs)}. Its oldest restore point is from "
        + $"{TimeText.ToIso(status.OldestMs)}.";

    private static Shown StateOf(BackupResponse.TopicStatus topic, BackupResponse.BackupStatus status) =>
        topic.IsDamaged ? new("deleted, damaged", Tone: Tone.Bad)
        : topic.IsDeleted ? new("deleted")
        : topic.Problem.Length > 0 ? new(topic.Problem, Tone: Tone.Bad)
        : topic.TimeMs < 0 ? new("not copied yet", Tone: Tone.Warning)
        : status.WallClockMs - topic.TimeMs > status.LagMs ? new("late", Tone: Tone.Bad)
        : new("ok", Tone: Tone.Good);
}
