using System.CommandLine;
using System.Security.Cryptography;
using LogCluster.Admin.Operations;
using LogCluster.Cli.Commands.Common;

namespace LogCluster.Cli.Commands.Security;

/// <summary><c>logctl users keys</c>: manages the access keys of RocketMQ clients.</summary>
internal static class AccessKeysCommand
{
    private const int IdLength = 20;

    public static LogctlCommand Create(CommonOptions common) =>
        new("keys", "Manage the access keys of RocketMQ clients.", "logctl users keys list", "logctl users keys create alice")
        {
            List(common),
            Issue(common),
            Revoke(common),
        };

    private static LogctlCommand List(CommonOptions common) =>
        new LogctlCommand("list", "List the access keys, without secrets.", "logctl users keys list").WithAction(common, async context =>
        {
            var keys = await context.Admin.AccessKeys.ListAsync();
            using var rows = context.List("No access keys. To create one: logctl users keys create USER", "user", "accessKey", "created");
            foreach (var key in keys)
                rows.Write(key.User, key.Id, TimeText.ToIso(key.CreatedMs));
        });

    private static LogctlCommand Issue(CommonOptions common)
    {
        var name = new Argument<string>("user") { Description = "The SCRAM user whose permissions and quotas apply." };
        var chosenId = Parameter.WithValue<string?>("--id", "ID", "The access key, such as one from RocketMQ. Default: a random id.");
        var file = Parameter.WithValue<string?>(
            "--secret-file",
            "FILE",
            "Read the secret from this file; - is stdin. Default: a random secret."
        );
        return new LogctlCommand(
            "create",
            "Create an access key that does not expire, and print its secret once.",
            "logctl users keys create alice",
            "logctl users keys create alice --id orders-app --secret-file secret.txt"
        )
        {
            name,
            chosenId,
            file,
        }.WithChange(common, async context =>
        {
            var (user, path) = (context.Get(name), context.Get(file));
            var id = context.Get(chosenId) ?? RandomNumberGenerator.GetHexString(IdLength);
            var secret = path is null || context.IsDryRun ? NewPassword.Generate() : NewPassword.ReadFile(path);
            var plan = await new AccessKeyOperations(context.Admin).PlanCreationAsync(user, id, secret);
            if (context.OnlyPreviews($"create an access key for user {user}"))
                return;
            await plan.ApplyAsync();
            using var rows = context.Rows("user", "accessKey", "secretKey");
            rows.Write(user, id, path is null ? secret : null);
        });
    }

    private static LogctlCommand Revoke(CommonOptions common)
    {
        var (id, execute) = (new Argument<string>("id") { Description = "The access key." }, ExecuteOption.Create());
        return new LogctlCommand(
            "revoke",
            "Delete an access key, and close its connections.",
            "logctl users keys revoke orders-app --execute"
        )
        {
            id,
            execute,
        }.WithChange(common, async context =>
        {
            var (user, plan) = await new AccessKeyOperations(context.Admin).PlanRevocationAsync(context.Get(id));
            if (context.Get(execute))
                await plan.ApplyAsync();
            using (var rows = context.Rows("user", "accessKey", "action"))
                rows.Write(user, context.Get(id), context.Get(execute) ? "revoked" : "would be revoked");
            ExecuteOption.Remind(context, execute);
        });
    }
}
