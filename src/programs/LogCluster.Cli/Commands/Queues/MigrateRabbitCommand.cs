using System.CommandLine;
using LogCluster.Admin.Connections;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Migration;
using LogCluster.Cli.Output;
using RabbitMQ.Client.Exceptions;

namespace LogCluster.Cli.Commands.Queues;

/// <summary>
/// <c>logctl migrate rabbitmq</c>: migrates definitions and messages between two brokers. For a rollback, swap the source and the target.
/// </summary>
internal static class MigrateRabbitCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var (from, to) = (new SideOptions("from", "source"), new SideOptions("to", "target"));
        var hosts = Parameter.Repeatable("--vhost", "NAME", "Only this virtual host; repeatable.");
        var queues = Parameter.Repeatable("--queue", "NAME", "Migrate only the messages of this queue; repeatable.");
        var definitionsOnly = new Option<bool>("--definitions-only") { Description = "Migrate definitions only, without messages." };
        var skips = new Option<bool>("--skip-unserved") { Description = "Skip the resources that the target does not support." };
        var execute = ExecuteOption.Create();
        return new LogctlCommand(
            "rabbitmq",
            "Check a running RabbitMQ cluster, and migrate its definitions and queued messages. If interrupted, rerun it to resume.",
            "logctl migrate rabbitmq --from amqp://admin@rabbit --to amqp://admin@logcluster",
            "logctl migrate rabbitmq --from amqp://admin@rabbit --to amqp://admin@logcluster --execute"
        )
        {
            from.Address,
            to.Address,
            from.Api,
            to.Api,
            hosts,
            queues,
            definitionsOnly,
            skips,
            execute,
        }.WithChange(common, async context =>
        {
            using var source = from.Open(context);
            using var target = to.Open(context);
            var plan = await MigrationPlan.ReadAsync(source, target, context.Get(hosts)!, context.Cancellation);
            var selected = Select(plan, context.Get(queues)!);
            foreach (var remark in plan.Remarks)
                CommandContext.Errors.WriteLine(
                    SafeText.Escape($"{(remark.IsObstacle ? "Not served" : "Note")}: {remark.Subject}: {remark.Text}")
                );
            if (plan.Remarks.Exists(remark => remark.IsObstacle) && !context.Get(skips))
                throw new AdminException("Nothing was changed. Use --skip-unserved to migrate everything else.");
            if (!context.Get(definitionsOnly))
                await plan.CheckMoveAsync(source, target, selected, context.Cancellation);
            if (!context.Get(execute))
            {
                using (var rows = context.List("No queues.", "vhost", "queue", "messages", "consumers"))
                    selected.ForEach(queue => rows.Write(queue.Host, queue.Name, queue.Messages, queue.Consumers));
                CommandContext.Errors.WriteLine($"Would copy {plan.Summary}.");
                ExecuteOption.Remind(context, execute);
                return;
            }

            await target.CallAsync(HttpMethod.Post, "definitions", plan.Definitions, isOptional: false, context.Cancellation);
            CommandContext.Errors.WriteLine($"Copied {plan.Summary}.");
            if (!context.Get(definitionsOnly))
                await MoveAsync(context, source, target, selected);
        });
    }

    private static List<SourceQueue> Select(MigrationPlan plan, string[] names) =>
        names.Except(plan.Queues.Select(queue => queue.Name), StringComparer.Ordinal).FirstOrDefault() is { } unknown
            ? throw new AdminException($"The source has no queue {unknown} that can be migrated.")
            : plan.Queues.FindAll(queue => names is [] || names.Contains(queue.Name, StringComparer.Ordinal));

    private static async Task MoveAsync(
        CommandContext context,
        MigrationEndpoint source,
        MigrationEndpoint target,
        List<SourceQueue> queues
    )
    {
        var stop = context.Cancellation;
        var isComplete = true;
        using var rows = context.List("No queues.", "vhost", "queue", "moved", "left", "consumers", "fault");
        using var progress = Progress.Start("messages", queues.Sum(queue => queue.Messages));
        try
        {
            foreach (var ofHost in queues.GroupBy(queue => queue.Host, StringComparer.Ordinal))
            {
                await using var from = await source.ConnectAsync(ofHost.Key, stop);
                await using var to = await target.ConnectAsync(ofHost.Key, stop);
                to.ConnectionBlockedAsync += (_, block) =>
                    CommandContext.Errors.WriteLineAsync(SafeText.Escape($"Waiting for the target, which is {block.Reason}"));
                foreach (var queue in ofHost)
                {
                    await using var reading = await from.CreateChannelAsync(cancellationToken: stop);
                    await using var writing = await to.CreateChannelAsync(
                        new(publisherConfirmationsEnabled: true, publisherConfirmationTrackingEnabled: false),
                        stop
                    );
                    var move = new QueueMove(queue, reading, new(writing), target.User, new(queue, source, target));
                    var outcome = await move.RunAsync(progress, stop);
                    rows.Write(queue.Host, queue.Name, outcome.Moved, outcome.Left, outcome.Consumers, outcome.Fault);
                    isComplete &= outcome.IsComplete;
                }

                // The dead letters of a later queue may have filled an earlier one again.
                await using var counting = await from.CreateChannelAsync(cancellationToken: stop);
                foreach (var queue in ofHost)
                    isComplete = isComplete && await counting.MessageCountAsync(queue.Name, stop) == 0;
            }
        }
        catch (RabbitMQClientException e)
        {
            throw new AdminException($"A connection was lost, so run this again to resume. {e.Message}");
        }

        stop.ThrowIfCancellationRequested();
        if (!isComplete)
            throw new AdminException("The source still has messages or consumers. Run this again after you migrate its clients.");
    }

    private sealed class SideOptions(string name, string role)
    {
        public Option<string> Address { get; } =
            new($"--{name}")
            {
                Description = $"The {role}, as amqp[s]://USER:PASSWORD@HOST:PORT. You can pass the password in {VariableOf(name)}.",
                HelpName = "ADDRESS",
                Required = true,
            };

        public Option<string?> Api { get; } =
            Parameter.WithValue<string?>($"--{name}-api", "URL", $"The management API of the {role}. Default: its port plus 10000.");

        public MigrationEndpoint Open(CommandContext context)
        {
            var address = Parse(context.Get(Address), Address, "amqp");
            if (address.PathAndQuery != "/" || address.UserInfo.Split(':').Length > 2)
                throw new WrongCommandLineException($"{Address.Name}: URL-encode the password, and specify the virtual host with --vhost.");
            return new(
                address,
                context.Get(Api) is { } api ? Parse(api, Api, "http") : null,
                Environment.GetEnvironmentVariable(VariableOf(name)),
                context.Timeout,
                $"Check the user in {Address.Name}, its permissions, and its password, which {VariableOf(name)} overrides.",
                Api.Name
            );
        }

        private static string VariableOf(string name) => $"LOGCTL_{name.ToUpperInvariant()}_PASSWORD";

        private static Uri Parse(string? text, Option option, string scheme) =>
            Uri.TryCreate(text, UriKind.Absolute, out var address) && (address.Scheme == scheme || address.Scheme == $"{scheme}s")
                ? address
                : throw new WrongCommandLineException($"{option.Name}: use an address that begins with {scheme}:// or {scheme}s://.");
    }
}
