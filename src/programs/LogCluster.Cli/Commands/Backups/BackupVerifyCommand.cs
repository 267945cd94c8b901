using System.CommandLine;
using LogCluster.Backup.Format;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;
using LogCluster.CloudStores;
using LogCluster.Protocol;
using LogCluster.Security;
using LogCluster.Storage.Disk;
using LogCluster.Storage.Objects;
using static LogCluster.Cli.Commands.Backups.BackupOptions;

namespace LogCluster.Cli.Commands.Backups;

/// <summary><c>logctl backup verify</c>: reads every byte of a restore point from the store, and needs no cluster.</summary>
internal static class BackupVerifyCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var options = new BackupOptions();
        var typed = new Argument<string>("address") { Description = "The repository: a bucket or directory that this machine can access." };
        return new LogctlCommand(
            "verify",
            "Verify all data in a restore point, without connecting to the cluster. Exits with 1 if it is corrupt.",
            "logctl backup verify s3://backups/shop --key-file backup.key",
            "logctl backup verify /mnt/backups --at 2d"
        )
        {
            typed,
            options.At,
            options.Backup,
            options.KeyFile,
            options.AllowUnauthenticated,
        }.WithAction(common, async context =>
        {
            var (address, atMs, key) = (Parse(context.Get(typed)), options.TimeOf(context), options.KeyOf(context));
            using var store = Open(address);
            var archive = await FindAsync(new(address, store, TimeProvider.System, context.Cancellation), context.Get(options.Backup));
            var faults = new List<string>();
            var names = RestorePointName.AtOrBefore(await archive.ListPointsAsync(), atMs);
            var stored = await archive.ReadFirstAsync(names, faults)
                ?? throw new LogctlException($"Cannot verify: {faults.FirstOrDefault("the backup has no restore point that old")}.");
            if (await OlderPointFormat.CheckAsync(archive, stored) is { } warning)
                Say(context, warning);
            var (point, unsigned) = (stored.Point, key.Length == 0 ? "no key was given" : archive.FindSignatureFault(stored, key));
            if (unsigned is not null && key.Length > 0 && !context.Get(options.AllowUnauthenticated))
                throw new LogctlException($"Cannot verify: {unsigned}. Check --key-file, or add --allow-unauthenticated.");
            await CheckTopicsAsync(context, archive, point, faults);
            CheckCredentials(context, point, key, faults);
            if (unsigned is not null)
                Say(context, $"Warning: the restore point is unauthenticated, because {unsigned}.");
            PointHistory.HintsOf([], point.Losses).ForEach(hint => Say(context, hint));
            faults.ForEach(fault => Say(context, $"Problem: {fault}."));
            foreach (var gone in point.Deleted.Where(item => item.VirtualHost.Length == 0))
                Say(
                    context,
                    $"The deleted topic {gone.Name} is not in this restore point. To check it, use --at {TimeText.ToIso(gone.TimeMs)}."
                );
            if (faults.Count > 0)
                Say(context, "If a damaged topic still exists in the cluster, upload it again: logctl backup now --again TOPIC");
            var subject = $"Restore point {TimeText.ToIso(point.TimeMs)} of backup {archive.Id}";
            Say(context, faults.Count == 0 ? $"{subject} is intact." : $"{subject} can restore only the topics marked ok.");
            return faults.Count == 0 ? ExitCode.Done : ExitCode.Failed;
        });
    }

    public static IObjectStore Open(BucketAddress address) =>
        address.Cloud is { } cloud ? CloudStore.Open(cloud) : new DirectoryStore(PosixDisk.Instance, address.Directory!);

    public static BucketAddress Parse(string text)
    {
        try
        {
            var address = BucketAddress.Parse(text.Length > 0 ? text : ".", "The address");
            return address.Directory is { } path
                ? address with
                {
                    Directory = Path.TrimEndingDirectorySeparator(Path.GetFullPath(path)),
                }
                : address;
        }
        catch (FormatException e)
        {
            throw new WrongCommandLineException(e.Message);
        }
    }

    private static async Task<BackupArchive> FindAsync(BackupRepository repository, string? id)
    {
        var found = (await repository.FindBackupsAsync()).FindAll(one => id is null || one.Archive.Id == id);
        var listed = string.Join(", ", found.Select(one => $"{one.Archive.Id} (until {TimeText.ToIso(one.Newest.TimeMs)})"));
        return found is [var only]
            ? only.Archive
            : throw new LogctlException(
                found.Count == 0
                    ? $"{repository} has no {$"backup {id}".TrimEnd()}."
                    : $"{repository} has several backups. Choose one with --backup: {listed}"
            );
    }

    private static async Task CheckTopicsAsync(CommandContext context, BackupArchive archive, RestorePoint point, List<string> faults)
    {
        using var rows = context.Rows("topic", "partitions", "records", "bytes|size", "result");
        using var progress = Progress.Start("topics", point.Topics.Count);
        foreach (var topic in point.Topics)
        {
            var check = await TopicVerification.RunAsync(archive, topic);
            faults.AddRange(check.Damage.Select(damage => $"for {topic.Name}, {damage}"));
            if (topic.TimeMs != point.TimeMs)
                faults.Add(
                    topic.TimeMs < 0
                        ? $"the initial backup of {topic.Name} is not complete"
                        : $"{topic.Name} is complete only in restore point {TimeText.ToIso(topic.TimeMs)}"
                );
            var result =
                check.Damage.Count > 0 ? "damaged"
                : topic.TimeMs != point.TimeMs ? "incomplete"
                : "ok";
            rows.Write(
                topic.Name,
                topic.Partitions.Count,
                check.RecordCount,
                Shown.Bytes(check.SizeBytes),
                Shown.BadIf(result != "ok", result)
            );
            progress.Add(1);
        }
    }

    private static void CheckCredentials(CommandContext context, RestorePoint point, string key, List<string> faults)
    {
        if (point.UserCount == 0)
            return;
        if (point.Credentials.IsEmpty)
            Say(context, "The backup was created without a key, so it contains no user credentials.");
        else if (key.Length == 0)
            Say(context, "To check that your key decrypts the credentials, add --key-file.");
        else if (SecretBox.Open(point.Credentials.Span, key) is null)
            faults.Add("the key does not decrypt the credentials");
    }
}
