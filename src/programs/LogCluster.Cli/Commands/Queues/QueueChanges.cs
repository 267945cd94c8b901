using System.CommandLine;
using LogCluster.Admin.Amqp;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Operations;
using LogCluster.Admin.Queues;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Commands.Messages;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Queues;

/// <summary>The commands of <c>logctl queues</c> that change a queue.</summary>
internal static class QueueChanges
{
    public static LogctlCommand CreateOne(CommonOptions common)
    {
        var name = new Argument<string>("queue") { Description = "Name of the new queue." };
        var host = Parameter.WithValue<string?>("--vhost", "NAME", "The virtual host. Default: /.");
        var topic = Parameter.WithValue<string?>(
            "--topic",
            "NAME",
            "Create a share group on this topic, and create the topic if necessary.",
            "-t"
        );
        var settings = NamedValues.Option("--config", "An argument such as x-max-length=1000, or a setting of a share group; repeatable.");
        var bindings = Parameter.Repeatable("--bind", "EXCHANGE[:KEY]", "Bind the queue to an AMQP exchange; repeatable.");
        return new LogctlCommand(
            "create",
            "Create a durable AMQP queue. With --topic, or if AMQP is disabled, create a share group instead.",
            "logctl queues create jobs --config x-dead-letter-exchange= --config x-dead-letter-routing-key=parked",
            "logctl queues create workers --topic orders --config share.delivery.count.limit=3"
        )
        {
            name,
            host,
            topic,
            settings,
            bindings,
        }.WithChange(common, async context =>
        {
            var values = new Dictionary<string, string>(StringComparer.Ordinal);
            foreach (var (key, value) in NamedValues.ParseSettings(settings.Name, context.Get(settings)))
                values[key] = value;
            var creation = new QueueCreation(
                context.Admin,
                new(context.Get(name), context.Get(host), context.Get(topic), values, context.Get(bindings) ?? [])
            );
            var plan = await creation.PlanAsync();
            if (!context.IsDryRun)
                await creation.ApplyAsync(plan);
            using var rows = context.Rows("queue", "vhost", "kind");
            rows.Write(
                context.Get(name),
                plan.Vhost,
                plan.Topic is null ? "AMQP" : $"share group on the {(plan.CreatesTopic ? "new " : "")}topic {plan.Topic}"
            );
        });
    }

    public static LogctlCommand Publish(CommonOptions common)
    {
        var headers = NamedValues.Option("--header", "A header for every message; repeatable.");
        var command = new LogctlCommand("publish", "Publish one message for each line of stdin.", "echo hello | logctl queues publish jobs")
        {
            headers,
        };
        var named = new QueueArgument(command);
        return command.WithChange(common, async context =>
        {
            var pairs = NamedValues.Parse(headers.Name, context.Get(headers));
            var queue = await named.RequireAsync(context);
            if (context.OnlyPreviews($"publish the input to {queue.Name}"))
                return;
            using var publisher = new QueuePublisher(context.Admin, queue, pairs);
            await using var input = Console.OpenStandardInput();
            var (lines, count) = (new LineSource(input, publisher.FlushAsync), 0L);
            try
            {
                for (; await lines.ReadAsync(context.Cancellation) is { } line; count++)
                    await publisher.PublishAsync(line);
            }
            catch (AdminException e) when (queue.IsDeclared && count > 0)
            {
                throw new LogctlException($"Line {count + 1}: {e.Message} The lines before it were published.");
            }

            await publisher.FlushAsync();
            if (!Console.IsErrorRedirected)
                CommandContext.Errors.WriteLine($"Published {Plural.Of(count, "message")}.");
        });
    }

    public static LogctlCommand Skip(CommonOptions common)
    {
        var offset = Parameter.WithValue<long?>(
            "--offset",
            "N",
            "The offset of the message. Default: the message with the most failed deliveries."
        );
        var partition = Parameter.WithValue<int?>(
            "--partition",
            "N",
            "The partition of the message. Default: the partition with the worst status.",
            "-p"
        );
        var keeper = Parameter.WithValue<string?>(
            "--dead-letter",
            "QUEUE|TOPIC",
            "Send the message to this queue or topic instead, for a later redrive."
        );
        var discard = new Option<bool>("--discard") { Description = "Discard the message even if the queue has a dead-letter target." };
        var execute = ExecuteOption.Create();
        var command = new LogctlCommand(
            "skip",
            "Remove one message, such as a poison message. "
                + "It is dead-lettered if the queue has a dead-letter target, and discarded otherwise.",
            "logctl queues skip jobs",
            "logctl queues skip jobs --dead-letter parked --execute"
        )
        {
            offset,
            partition,
            keeper,
            discard,
            execute,
        };
        return command.WithQueueChange(common, async (context, queue) =>
        {
            if (context.Get(offset) is not null && context.Get(partition) is null && queue.Diagnosed?.Status.Partitions.Count > 1)
                throw new WrongCommandLineException($"The queue {queue.Name} has several partitions, so --offset requires --partition.");
            var kept = context.Get(keeper);
            if (kept is not null && context.Get(discard))
                throw new WrongCommandLineException("Use --dead-letter or --discard, not both.");
            var topic = kept is null ? null : await context.Queues.TargetInAsync(queue.Vhost, kept);
            var skip = new MessageSkip(
                context.Admin,
                queue.RequireGroup(),
                queue.RequireOpenPartition(context.Get(partition)),
                topic,
                context.Get(discard)
            );
            var plan = await skip.PlanAsync(context.Get(offset), context.Cancellation);
            if (context.Get(execute))
                await plan.ApplyAsync();
            var record = await context.Admin.Schemas.DecodeAsync(plan.Record);
            var action = ExecuteOption.Action(
                context,
                execute,
                plan.Targets is [] ? "skip" : $"skip into {kept ?? string.Join(", ", plan.Targets)}"
            );
            var shown = new Shown(action, plan.Targets is [] ? ExecuteOption.Action(context, execute, "discard") : action);
            using (var rows = context.Rows("queue", "record", "value", "action"))
                rows.Write(queue.Name, record.Address, Excerpt.Of(RecordPrinter.Text(record.ReadableValue) ?? ""), shown);
            ExecuteOption.Remind(context, execute, plan.Warnings);
        });
    }

    public static LogctlCommand Purge(CommonOptions common)
    {
        var execute = ExecuteOption.Create();
        var command = new LogctlCommand("purge", "Discard all ready messages in a queue.", "logctl queues purge jobs --execute")
        {
            execute,
        };
        return command.WithQueueChange(common, (context, queue) => EmptyAsync(context, execute, queue, target: null));
    }

    public static LogctlCommand Move(CommonOptions common)
    {
        var target = new Argument<string>("target") { Description = "The destination queue." };
        var host = Parameter.WithValue<string?>(
            "--target-vhost",
            "NAME",
            "The destination's virtual host, or '' for a share group. Default: the source's virtual host."
        );
        var execute = ExecuteOption.Create();
        var command = new LogctlCommand(
            "move",
            "Move all messages and their properties to another queue. Consumers are paused during the move.",
            "logctl queues move jobs jobs-later --execute"
        )
        {
            target,
            host,
            execute,
        };
        return command.WithQueueChange(common, async (context, queue) =>
        {
            var survey = new QueueSurvey(context.Admin, context.Cancellation);
            var near = context.Get(host) ?? (queue.IsDeclared ? queue.Vhost : null);
            var found = await survey.RequireAsync(context.Get(target), near);
            if (near is null && found.Vhost is not ("" or ManagementClient.DefaultHost))
                throw new LogctlException(
                    $"The queue {found.Name} is in another virtual host, '{found.Vhost}'. Specify it with --target-vhost."
                );
            await EmptyAsync(context, execute, queue, found);
        });
    }

    public static LogctlCommand Redrive(CommonOptions common)
    {
        var origin = Parameter.WithValue<string?>(
            "--origin",
            "QUEUE|TOPIC",
            "Only messages that were dead-lettered from this queue or topic."
        );
        var reason = Parameter.WithValue<string?>("--reason", "TEXT", "Only messages whose dead-letter reason contains this text.");
        var (allowExpired, execute) = (AllowExpiredOption.Create(), ExecuteOption.Create());
        var command = new LogctlCommand(
            "redrive",
            "Redrive each dead letter in a queue to its origin once. "
                + "For a share group with a dead-letter topic, redrive that group's dead letters.",
            "logctl queues redrive parked --execute"
        )
        {
            origin,
            reason,
            allowExpired,
            execute,
        };
        return command.WithQueueChange(common, async (context, queue) =>
        {
            var topic = context.Get(origin) is { } typed ? await context.Queues.TargetInAsync(queue.Vhost, typed) : null;
            var redrive = new QueueRedrive(context.Admin, queue, new(topic, Reason: context.Get(reason)));
            var plan = await redrive.PlanAsync(context.Cancellation);
            if (context.Get(execute))
            {
                AllowExpiredOption.Require(context, allowExpired, plan);
                await redrive.ApplyAsync(plan, context.Cancellation);
            }

            using (var rows = context.List("No dead letters are left to redrive.", "origin", "messages", "action", "reason"))
            {
                foreach (var count in plan.Open)
                {
                    var name = await context.Queues.NameOfTopicAsync(count.Kind.Topic!);
                    rows.Write(name, count.Waiting, ExecuteOption.Action(context, execute, "send back"), count.Kind.Reason);
                }
            }

            if (plan.Open.Count > 0 || plan.Warnings.Count > 0)
                ExecuteOption.Remind(context, execute, plan.Warnings);
        });
    }

    public static LogctlCommand Hold(CommonOptions common, bool isHeld)
    {
        var (verb, description) = isHeld
            ? ("pause", "Pause deliveries from a queue. Consumers stay connected, and publishers are not affected.")
            : ("resume", "Resume deliveries from a paused queue.");
        var command = new LogctlCommand(verb, description, $"logctl queues {verb} jobs");
        return command.WithQueueChange(common, async (context, queue) =>
        {
            var hold = new GroupHold(context.Admin, queue.RequireGroup());
            var plan = await hold.PlanAsync(isHeld);
            if (context.OnlyPreviews($"{verb} the queue {queue.Name}"))
                return;
            var hasChanged = await hold.ApplyAsync(plan);
            using var rows = context.Rows("queue", "action");
            rows.Write(queue.Name, Shown.PauseOutcome(isHeld, hasChanged));
        });
    }

    public static LogctlCommand Delete(CommonOptions common)
    {
        var execute = ExecuteOption.Create();
        var force = new Option<bool>("--force") { Description = "Also discard dead letters that wait at an operator's length limit." };
        var command = new LogctlCommand(
            "delete",
            "Delete an AMQP queue and its messages, or a share group but not its topics.",
            "logctl queues delete jobs --execute"
        )
        {
            execute,
            force,
        };
        return command.WithQueueChange(common, async (context, queue) =>
        {
            var deletion = new QueueDeletion(context.Admin, queue);
            var warnings = deletion.Plan();
            if (context.Get(execute))
                await deletion.ApplyAsync(context.Get(force));
            using (var rows = context.Rows("queue", "vhost", "ready", "action"))
                rows.Write(queue.Name, queue.Vhost, queue.Figures.Ready, ExecuteOption.Action(context, execute, "delete"));
            ExecuteOption.Remind(context, execute, warnings);
        });
    }

    /// <summary>Adds the queue name argument to a command, and sets a handler that changes the named queue.</summary>
    private static LogctlCommand WithQueueChange(
        this LogctlCommand command,
        CommonOptions common,
        Func<CommandContext, QueueInfo, Task> change
    )
    {
        var named = new QueueArgument(command);
        return command.WithChange(common, async context => await change(context, await named.RequireAsync(context)));
    }

    private static async Task EmptyAsync(CommandContext context, Option<bool> execute, QueueInfo queue, QueueInfo? target)
    {
        var emptying = new QueueEmptying(context.Admin, queue, target);
        var plan = await emptying.PlanAsync();
        var count = context.Get(execute) ? await emptying.ApplyAsync(plan, context.Cancellation) : plan.Count;
        using (var rows = context.Rows("queue", "vhost", "messages", "action"))
            rows.Write(
                queue.Name,
                queue.Vhost,
                count,
                ExecuteOption.Action(context, execute, target is null ? "purge" : $"move to {target.Name}")
            );
        ExecuteOption.Remind(context, execute, plan.Warnings);
    }
}
