using System.CommandLine;
using LogCluster.Admin.Backups;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using static LogCluster.Cli.Commands.Backups.BackupOptions;

namespace LogCluster.Cli.Commands.Backups;

/// <summary><c>logctl restore</c>: previews a restore from a backup, and runs it with <c>--execute</c>.</summary>
internal static class RestoreCommand
{
    public static LogctlCommand Create(CommonOptions common) =>
        new(
            "restore",
            "Restore a topic, queue, tenant or the whole cluster from a backup. Offsets are preserved.",
            "logctl restore topic orders"
        )
        {
            Scoped(
                common,
                RestoreScope.Topic,
                new(
                    "topic",
                    "Restore a topic and its consumer group offsets.",
                    "logctl restore topic orders --execute",
                    "logctl restore topic orders --at 2h --as orders-old"
                )
            ),
            Scoped(
                common,
                RestoreScope.Queue,
                new(
                    "queue",
                    "Restore an AMQP queue with its bindings, its policies and all its outstanding messages.",
                    "logctl restore queue jobs"
                )
            ),
            Scoped(
                common,
                RestoreScope.Tenant,
                new("tenant", "Restore the missing topics and queues of a tenant.", "logctl restore tenant shop --with-users")
            ),
            Scoped(
                common,
                RestoreScope.All,
                new(
                    "all",
                    "Restore everything that is missing from the cluster.",
                    "logctl restore all --from s3://backups/shop --key-file backup.key"
                )
            ),
            RestoreEndCommands.Release(common),
            RestoreEndCommands.Cancel(common),
        };

    private static LogctlCommand Scoped(CommonOptions common, RestoreScope scope, LogctlCommand command)
    {
        var (options, execute) = (new BackupOptions(), ExecuteOption.Create());
        var name = new Argument<string>(command.Name) { Description = "The name in the backup." };
        var from = Parameter.WithValue<string?>("--from", "ADDRESS", $"Restore from another repository: {AddressHelp}.");
        var newName = Parameter.WithValue<string?>("--as", "NAME", "Restore under a different name.");
        var host = Parameter.WithValue<string?>("--vhost", "NAME", "The virtual host, if the queue name is ambiguous.");
        var replicas = Parameter.WithValue<short?>(
            "--replicas",
            "N",
            "Replication factor. Default: the original or the cluster default, whichever is higher, up to the broker count."
        );
        var except = Parameter.Repeatable("--except", "PATTERN", "Omit matching topics (* and ?); _schemas omits schemas. Repeatable.");
        var withUsers = new Option<bool>("--with-users")
        {
            Description =
                scope == RestoreScope.Queue
                    ? "Also restore the missing permissions and limits of the virtual host."
                    : "Also restore missing users, ACLs and quotas.",
        };
        var withoutUsers = new Option<bool>("--without-users")
        {
            Description = "Do not restore users, ACLs and quotas, even into an empty cluster.",
        };
        var skipDamaged = new Option<bool>("--skip-damaged") { Description = "Restore around damaged objects, and list the offset gaps." };
        var gap = StandbyCommands.OffsetGapOption();
        var ignoreSpace = new Option<bool>("--ignore-disk-space")
        {
            Description = "Start even if the estimated size exceeds the free disk space.",
        };
        Option[] own = scope switch
        {
            RestoreScope.Topic => [newName],
            RestoreScope.Queue => [newName, host, withUsers],
            _ => [withUsers, withoutUsers],
        };
        if (scope != RestoreScope.All)
            command.Add(name);
        foreach (
            var option in own.Concat([
                except,
                options.At,
                from,
                options.Backup,
                replicas,
                options.Throttle,
                options.KeyFile,
                options.AllowUnauthenticated,
                skipDamaged,
                ignoreSpace,
                gap,
                execute,
            ])
        )
            command.Add(option);
        return command.WithChange(common, async context =>
        {
            if (context.Get(withUsers) && context.Get(withoutUsers))
                throw new WrongCommandLineException("Use --with-users or --without-users, not both.");
            if (context.Get(replicas) < 1)
                throw new WrongCommandLineException("--replicas must be at least 1.");
            var request = new RestoreRequest
            {
                Scope = scope,
                Name = scope == RestoreScope.All ? "" : context.Get(name),
                NewName = context.Get(newName) ?? "",
                VirtualHost = context.Get(host) ?? "",
                ExcludedTopics = [.. context.Get(except) ?? []],
                Address = context.Get(from) ?? "",
                BackupId = context.Get(options.Backup) ?? "",
                AtMs = options.TimeOf(context),
                Key = options.KeyOf(context),
                AllowsUnauthenticated = context.Get(options.AllowUnauthenticated),
                SkipsDamage = context.Get(skipDamaged),
                IgnoresDiskSpace = context.Get(ignoreSpace),
                OffsetGap = context.Get(gap) ?? OffsetGaps.Default,
                BytesPerSecond = options.RateOf(context),
                ReplicationFactor = context.Get(replicas) ?? -1,
                WithUsers = (sbyte)(
                    context.Get(withUsers) ? 1
                    : context.Get(withoutUsers) ? 0
                    : -1
                ),
            };
            var preview = (await context.Admin.Backups.CallAsync(RpcCalls.PreviewRestore, request)).Restore!;
            var report = context.Get(execute) ? await RunAsync(context, request, preview) : preview;
            Show(context, report, preview);
            ExecuteOption.Remind(context, execute);
            return BackupClient.HasFailed(report) ? ExitCode.Failed : ExitCode.Done;
        });
    }

    private static async Task<BackupResponse.RestoreReport> RunAsync(
        CommandContext context,
        RestoreRequest request,
        BackupResponse.RestoreReport preview
    )
    {
        var (shownCount, shownProblem) = (0L, "");
        try
        {
            using var progress = Progress.Start(
                "offsets",
                preview.Items.Where(item => item.State == RestoreState.Pending).Sum(item => item.Offsets)
            );
            return await context.Admin.Backups.RestoreAsync(
                request,
                preview,
                report =>
                {
                    var count = report.Items.Sum(item => item.RestoredOffsets);
                    progress.Add(count - shownCount);
                    if (report.Problem.Length > 0 && report.Problem != shownProblem)
                        Say(context, $"Waiting, because {report.Problem}.");
                    (shownCount, shownProblem) = (count, report.Problem);
                },
                context.Cancellation
            );
        }
        catch (OperationCanceledException)
        {
            throw new LogctlException(
                "The restore continues in the background. Rerun the command to follow its progress, or cancel it: logctl restore cancel"
            );
        }
    }

    private static void Show(CommandContext context, BackupResponse.RestoreReport report, BackupResponse.RestoreReport preview)
    {
        var isPreview = report == preview;
        using (var rows = context.Rows("kind", "name", "partitions", "replicas", "offsets", "bytes|size", "groups", "action"))
        {
            foreach (var item in report.Items)
                rows.Write(
                    item.Kind,
                    item.Name,
                    item.Partitions,
                    (int)item.ReplicationFactor,
                    item.Offsets,
                    Shown.Bytes(item.SizeBytes),
                    item.Groups,
                    ActionOf(item, isPreview)
                );
        }

        foreach (var note in RestoreText.NotesOf(report, preview))
            Say(context, note);
        if (!isPreview && report.Items.Exists(item => item.State == RestoreState.Failed))
            Say(context, "Before you try another restore point with --at, delete the partially restored topics: logctl restore cancel");
        if (report.Problem.Length > 0)
            Say(context, $"The restore has stopped, because {report.Problem}. To continue it, rerun the same command.");
        if (!isPreview && report.Items.Exists(item => item.State == RestoreState.Restored))
            Say(context, "Retention, compaction and TTLs are paused for the restored topics. To resume them, run: logctl restore resume");
    }

    private static Shown ActionOf(BackupResponse.RestoreItem item, bool isPreview) =>
        item.State switch
        {
            RestoreState.Pending => isPreview ? new("would be restored") : new("incomplete", Tone: Tone.Bad),
            RestoreState.Restored or RestoreState.Exists when item.Problem.Length > 0 => new("conflict", Tone: Tone.Bad),
            RestoreState.Restored => new("restored", Tone: Tone.Good),
            RestoreState.Exists => new("exists, left alone", Tone: Tone.Warning),
            _ => new("failed", Tone: Tone.Bad),
        };
}
