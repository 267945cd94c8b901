using System.CommandLine;
using LogCluster.Backup.Format;
using LogCluster.Cli.Commands.Common;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;

namespace LogCluster.Cli.Commands.Backups;

/// <summary><c>logctl backup list</c>: lists restore points, through the cluster or directly from a repository.</summary>
internal static class BackupListCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var options = new BackupOptions();
        var address = new Argument<string?>("address")
        {
            Description = "A bucket or directory to read without the cluster. Default: the cluster's repository.",
            Arity = ArgumentArity.ZeroOrOne,
        };
        return new LogctlCommand(
            "list",
            "List the restore points, with the deletions and truncations that followed them.",
            "logctl backup list",
            "logctl backup list s3://backups/shop"
        )
        {
            address,
            options.Backup,
        }.WithAction(common, async context =>
        {
            var points = await ListAsync(context, context.Get(address), context.Get(options.Backup) ?? "");
            using var rows = context.List("The repository has no restore points.", "backup", "time", "pinned", "afterwards");
            points.ForEach(point => rows.Write(point.BackupId, PointHistory.Show(point.TimeMs), point.IsPinned, point.Note));
        });
    }

    private static async Task<List<BackupResponse.ListedPoint>> ListAsync(CommandContext context, string? typed, string backupId)
    {
        if (typed is null)
            return (await context.Admin.Backups.CallAsync(RpcCalls.ListRestorePoints, new() { BackupId = backupId })).Points;
        var address = BackupVerifyCommand.Parse(typed);
        using var store = BackupVerifyCommand.Open(address);
        return await PointHistory.ListAsync(new(address, store, TimeProvider.System, context.Cancellation), backupId);
    }
}
