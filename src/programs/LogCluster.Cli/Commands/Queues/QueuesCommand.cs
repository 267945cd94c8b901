using System.CommandLine;
using LogCluster.Admin.Amqp;
using LogCluster.Admin.Consumers;
using LogCluster.Admin.Operations;
using LogCluster.Admin.Queues;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Commands.Messages;
using LogCluster.Cli.Output;
using LogCluster.Rules.Selectors;

namespace LogCluster.Cli.Commands.Queues;

/// <summary><c>logctl queues</c>: manages AMQP queues and share groups through the same commands, and shows their consumers.</summary>
internal static class QueuesCommand
{
    /// <summary>The interval between the two samples that measure a share group's throughput.</summary>
    private static readonly TimeSpan SampleInterval = TimeSpan.FromSeconds(1);

    private static readonly string[] Columns =
    [
        "queue",
        "vhost",
        "verdict|status",
        "ready",
        "unacked",
        "consumers",
        "publishRate|in",
        "deliverRate|out",
        "ackRate|acks",
        "topics",
        "bindings",
    ];

    public static LogctlCommand Create(CommonOptions common) =>
        new("queues", "Manage AMQP (RabbitMQ) queues and Kafka share groups.", "logctl queues list", "logctl queues describe jobs")
        {
            List(common),
            Describe(common),
            Peek(common),
            QueueChanges.CreateOne(common),
            QueueChanges.Publish(common),
            QueueChanges.Skip(common),
            QueueChanges.Purge(common),
            QueueChanges.Move(common),
            QueueChanges.Redrive(common),
            QueueChanges.Hold(common, isHeld: true),
            QueueChanges.Hold(common, isHeld: false),
            QueueChanges.Delete(common),
            Subscriptions(common),
            Consumers(common),
            Connections(common),
            Links(common),
            Close(common),
        };

    private static LogctlCommand List(CommonOptions common)
    {
        var (host, watch) = (Parameter.WithValue<string?>("--vhost", "NAME", "Only this virtual host."), WatchOption.Create());
        return new LogctlCommand(
            "list",
            "List queues with their status, message counts and throughput in messages/s.",
            "logctl queues list --watch"
        )
        {
            host,
            watch,
        }.WithAction(common, context => WatchOption.RunAsync(context, watch, async () =>
            {
                var queues = await WithRatesAsync(context, () =>
                    new QueueSurvey(context.Admin, context.Cancellation).ListAsync(context.Get(host))
                );
                using (var rows = context.List("No queues.", Columns))
                    queues.ForEach(queue => rows.Write(CellsOf(queue)));
                if (queues.Exists(IsStatusHidden))
                    await context.NoteOnlyPermissionsAsync();
            }));
    }

    private static LogctlCommand Describe(CommonOptions common)
    {
        var watch = WatchOption.Create();
        var command = new LogctlCommand(
            "describe",
            "Show a queue's status, explain any problem, and suggest a fix.",
            "logctl queues describe jobs"
        )
        {
            watch,
        };
        var named = new QueueArgument(command);
        return command.WithAction(common, context => WatchOption.RunAsync(context, watch, async () =>
            {
                var queue = (await WithRatesAsync(context, async () => [await named.RequireAsync(context)]))[0];
                var text = QueueText.DiagnosisOf(queue);
                if (context.Format != OutputFormat.Table)
                {
                    using var all = context.Rows([.. Columns, "group", "arguments", "policy", "sentence", "next"]);
                    all.Write([.. CellsOf(queue), queue.Group, queue.Arguments, queue.Policy, text.Sentence, text.Next]);
                    return;
                }

                await context.Output.WriteLineAsync(SafeText.Escape(text.Sentence));
                using (var rows = context.Rows(Columns))
                    rows.Write(CellsOf(queue));
                foreach (
                    var (title, line) in new[]
                    {
                        ("Arguments", string.Join(", ", queue.Arguments)),
                        ("Policy", queue.Policy),
                        ("Next", text.Next),
                    }
                )
                {
                    if (!string.IsNullOrEmpty(line))
                        await context.Output.WriteLineAsync($"{title}: {SafeText.Escape(line)}");
                }
            }));
    }

    private static LogctlCommand Peek(CommonOptions common)
    {
        var (count, print) = (CountOption.Create("Print the first N messages.", 10), new PrintOptions(RecordFormat.Table));
        var selector = Parameter.WithValue<string?>("--selector", "CONDITION", "Only messages that match this JMS selector.");
        var command = new LogctlCommand(
            "peek",
            "Print ready and unacknowledged messages without consuming them or marking them as redelivered.",
            "logctl queues peek jobs",
            "logctl queues peek orders --selector 'amount > 100'",
            "logctl queues peek parked --count 1 -o json"
        )
        {
            count,
            selector,
        };
        var named = new QueueArgument(command);
        print.AddTo(command);
        return command.WithAction(common, async context =>
        {
            print.CheckFormat(context);
            var (condition, queue) = (ParseSelector(context.Get(selector)), await named.RequireAsync(context));
            var messages = await OpenMessages.FindAsync(context.Admin, queue.RequireGroup(), queue.DefaultPriority, condition);
            if (!messages.IsExact)
                CommandContext.Errors.WriteLine("Some of these messages may already have been acknowledged out of order.");
            using var printer = print.CreatePrinter(context);
            await ConsumeCommand.PrintAsync(messages.ReadAsync(context.Cancellation), printer, context.Get(count));
        });
    }

    private static MessageSelector? ParseSelector(string? text)
    {
        try
        {
            return MessageSelector.Parse(text);
        }
        catch (FormatException e)
        {
            throw new WrongCommandLineException($"--selector: {e.Message}.");
        }
    }

    private static LogctlCommand Subscriptions(CommonOptions common)
    {
        var host = Parameter.WithValue<string?>("--vhost", "NAME", "Only this virtual host.");
        return new LogctlCommand(
            "subscriptions",
            "List JMS topics and their subscriptions. To delete a subscription, delete its queue.",
            "logctl queues subscriptions"
        )
        {
            host,
        }.WithAction(common, async context =>
        {
            var queues = await new QueueSurvey(context.Admin, context.Cancellation).ListAsync(context.Get(host));
            using var rows = context.List(
                "No subscriptions.",
                "topic",
                "name",
                "client",
                "kind",
                "selector",
                "ready",
                "consumers",
                "status",
                "queue",
                "vhost"
            );
            foreach (var queue in queues.OrderBy(queue => queue.Subscription?.Topic, StringComparer.Ordinal))
            {
                if (queue is { Subscription: { } one, Figures: var (ready, _, consumers) })
                    rows.Write(
                        one.Topic,
                        one.Name,
                        one.ClientId,
                        one.Kind,
                        one.Selector,
                        ready,
                        consumers,
                        StatusOf(queue),
                        queue.Name,
                        queue.Vhost
                    );
            }
        });
    }

    private static LogctlCommand Consumers(CommonOptions common)
    {
        var command = new LogctlCommand(
            "consumers",
            "List the consumers of a queue, with their connections and unacknowledged messages.",
            "logctl queues consumers jobs"
        );
        var named = new QueueArgument(command);
        return command.WithAction(common, async context =>
        {
            var queue = await named.RequireAsync(context);
            using (
                var rows = context.List(
                    "No consumers are visible to your user.",
                    "consumer",
                    "client",
                    "prefetch",
                    "acks",
                    "connection",
                    "selector",
                    "name",
                    "unacked",
                    "oldestDeliverySeconds|oldest delivery"
                )
            )
            {
                foreach (var one in queue.Consumers)
                    rows.Write(
                        one.Id,
                        one.Client,
                        one.Prefetch,
                        one.Acknowledges,
                        one.Connection,
                        one.Selector,
                        one.Name,
                        one.Unacknowledged,
                        one.OldestDeliverySeconds is { } age ? new Shown(age, Units.Duration(age)) : null
                    );
            }

            if (
                queue.Diagnosed is { Status.IsProblem: true }
                && queue.Consumers.MaxBy(one => one.OldestDeliverySeconds) is { Connection: { } connection }
            )
            {
                await context.Output.FlushAsync(context.Cancellation);
                CommandContext.Errors.WriteLine(
                    $"To requeue a consumer's unacknowledged messages: logctl queues close {SafeText.Quote(connection.Split(' ')[0])}"
                );
            }
        });
    }

    private static LogctlCommand Connections(CommonOptions common)
    {
        var (host, watch) = (Parameter.WithValue<string?>("--vhost", "NAME", "Only this virtual host."), WatchOption.Create());
        return new LogctlCommand("connections", "List the AMQP connections of all nodes.", "logctl queues connections")
        {
            host,
            watch,
        }.WithAction(common, context =>
            WatchOption.RunAsync(context, watch, async () =>
                Show(context, await new ManagementClient(context.Cluster).ConnectionsAsync(context.Get(host)))
            )
        );
    }

    private static LogctlCommand Links(CommonOptions common)
    {
        var host = Parameter.WithValue<string?>("--vhost", "NAME", "Only this virtual host.");
        return new LogctlCommand("links", "List the AMQP 1.0 links of all nodes, with their credit.", "logctl queues links")
        {
            host,
        }.WithAction(common, async context =>
        {
            var connections = await new ManagementClient(context.Cluster).ConnectionsAsync(context.Get(host));
            using var rows = context.List("No AMQP 1.0 links.", "connection", "vhost", "role", "address", "credit", "unsettled", "name");
            foreach (var (connection, link) in connections.SelectMany(connection => connection.Links, ValueTuple.Create))
                rows.Write(connection.Name, connection.Vhost, link.Role, link.Address, link.Credit, link.Unsettled, link.Name);
        });
    }

    private static LogctlCommand Close(CommonOptions common)
    {
        var name = new Argument<string>("connection") { Description = "A client address, or a client name to close all its connections." };
        var execute = ExecuteOption.Create();
        return new LogctlCommand("close", "Close AMQP connections.", "logctl queues close 10.0.0.7:51234 --execute")
        {
            name,
            execute,
        }.WithChange(common, async context =>
        {
            var closing = new ConnectionClosing(context.Admin);
            var plan = await closing.PlanAsync(context.Get(name));
            if (context.Get(execute))
                await closing.ApplyAsync(plan);
            Show(context, plan.Connections.Select(one => context.Get(execute) ? one with { State = "closed" } : one));
            ExecuteOption.Remind(context, execute, plan.Warnings);
        });
    }

    private static void Show(CommandContext context, IEnumerable<AmqpConnectionRow> connections)
    {
        using var rows = context.List(
            "No AMQP connections.",
            "connection",
            "vhost",
            "client",
            "user",
            "state",
            "channels",
            "since",
            "protocol"
        );
        foreach (var row in connections)
            rows.Write(row.Name, row.Vhost, row.Client, row.User, row.State, row.Channels, TimeText.ToIso(row.ConnectedMs), row.Protocol);
    }

    private static async Task<List<QueueInfo>> WithRatesAsync(CommandContext context, Func<Task<List<QueueInfo>>> sample)
    {
        var first = await sample();
        if (first.TrueForAll(queue => queue.IsDeclared))
            return first;
        await Task.Delay(SampleInterval, context.Cancellation);
        var former = first.ToDictionary(queue => (queue.Vhost, queue.Name));
        return (await sample()).ConvertAll(queue => queue.WithRatesSince(former.GetValueOrDefault((queue.Vhost, queue.Name))));
    }

    private static bool IsStatusHidden(QueueInfo queue) => queue is { Group: not null, Diagnosed: null, Figures.Ready: not null };

    private static Shown StatusOf(QueueInfo queue)
    {
        var status = Shown.Status(QueueText.IsProblem(queue), QueueText.ConditionOf(queue));
        return IsStatusHidden(queue) ? status with { Text = "(no access)" } : status;
    }

    private static object?[] CellsOf(QueueInfo queue) =>
        [
            queue.Name,
            queue.Vhost,
            StatusOf(queue),
            queue.Figures.Ready,
            queue.Figures.Unacknowledged,
            queue.Figures.Consumers,
            queue.Figures.PublishRate,
            queue.Figures.DeliverRate,
            queue.Figures.AckRate,
            queue.Topics,
            Array.ConvertAll(queue.Bindings, binding => $"{binding.Source}:{binding.Key}".TrimEnd(':') + (binding.IsDead ? " (dead)" : "")),
        ];
}

/// <summary>The argument and the option that name one queue.</summary>
internal sealed class QueueArgument
{
    private readonly Argument<string> _name = new("queue") { Description = "Name of the queue." };

    private readonly Option<string?> _host = Parameter.WithValue<string?>(
        "--vhost",
        "NAME",
        "The virtual host, if the queue name is ambiguous. Use '' for a share group."
    );

    public QueueArgument(Command command)
    {
        command.Arguments.Insert(0, _name);
        command.Options.Add(_host);
    }

    public Task<QueueInfo> RequireAsync(CommandContext context) =>
        new QueueSurvey(context.Admin, context.Cancellation).RequireAsync(context.Get(_name), context.Get(_host));
}
