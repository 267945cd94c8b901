using System.CommandLine;
using LogCluster.Admin.Exchanges;
using LogCluster.Admin.Operations;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Commands.Groups;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Queues;

/// <summary><c>logctl exchanges</c>: creates and inspects exchanges, and cancels or commits their messages.</summary>
internal static class ExchangesCommand
{
    private const string BindingHelp =
        "TOPIC (fanout), TOPIC:KEY (direct), TOPIC:order.*.paid (topic) or TOPIC:name=value&name=value (headers)";

    public static LogctlCommand Create(CommonOptions common) =>
        new(
            "exchanges",
            "Manage exchanges, which delay, route and deduplicate records.",
            "logctl exchanges create --for orders",
            "logctl exchanges describe"
        )
        {
            CreateOne(common),
            Describe(common),
            Bind(common),
            Unbind(common),
            Pending(common),
            Cancel(common),
            Commit(common),
        };

    private static Argument<string> NameArgument() => new("exchange") { Description = "Name of the exchange." };

    private static LogctlCommand CreateOne(CommonOptions common)
    {
        var name = new Argument<string?>("exchange") { Description = "Name of the new exchange.", Arity = ArgumentArity.ZeroOrOne };
        var delays = Parameter.WithValue<string?>("--for", "TOPIC", "Create the delay exchange for this topic, TOPIC.delayed.");
        var type = new Option<string>("--type")
        {
            Description = "The exchange type, which determines how records are routed.",
            DefaultValueFactory = _ => "fanout",
        }.AcceptOnlyFromAmong("direct", "fanout", "topic", "headers");
        var bindings = Parameter.WithValue<string[]>("--bind", "BINDING", $"{BindingHelp}; repeatable.");
        var partitions = Parameter.WithValue<int?>(
            "--partitions",
            "N",
            "Number of partitions, which cannot change later. Default: the cluster default."
        );
        var config = NamedValues.Option("--config", "Another setting, such as exchange.deduplication.window.ms=10m; repeatable.");
        return new LogctlCommand(
            "create",
            "Create an exchange.",
            "logctl exchanges create --for orders",
            "logctl exchanges create events --type topic --bind 'orders:order.#'"
        )
        {
            name,
            delays,
            type,
            bindings,
            partitions,
            config,
        }.WithChange(common, async context =>
        {
            var target = context.Get(delays);
            var exchange = context.Get(name)
                ?? ExchangeClient.DelaysOf(
                    target ?? throw new WrongCommandLineException("logctl exchanges create: name the exchange, or its topic with --for.")
                );
            string[] bound = [.. (context.Get(bindings) ?? []).Append(target).OfType<string>()];
            var (settings, plan) = await new ExchangeChange(context.Admin, exchange).PlanCreationAsync(
                context.Get(type)!,
                bound,
                context.Get(partitions),
                NamedValues.ParseSettings("--config", context.Get(config))
            );
            if (!context.IsDryRun)
                await plan.ApplyAsync();
            using var rows = context.Rows("exchange", "type", "bindings");
            rows.Write(exchange, settings[ExchangeClient.TypeKey], settings[ExchangeClient.BindingsKey]);
        });
    }

    private static LogctlCommand Describe(CommonOptions common)
    {
        var names = Parameter.Words("exchange", "Names of the exchanges. Default: all.");
        var watch = WatchOption.Create();
        var command = new LogctlCommand(
            "describe",
            "Show the bindings and pending message counts of exchanges, including AMQP exchanges.",
            "logctl exchanges describe"
        )
        {
            names,
            watch,
        };
        command.Aliases.Add("list");
        return command.WithAction(common, context => WatchOption.RunAsync(context, watch, async () =>
            {
                var client = new ExchangeClient(context.Admin);
                using var rows = context.List(
                    "No exchanges.",
                    "exchange",
                    "vhost",
                    "type",
                    "delayed",
                    "prepared",
                    "inDoubt",
                    "due",
                    "lateSeconds|late",
                    "bindings",
                    "obstacles"
                );
                foreach (var (name, declared, topic) in await SelectAsync(client, context.Get(names)))
                {
                    var status = topic is null ? null : await client.DescribeAsync(topic);
                    rows.Write(
                        name,
                        declared?.Vhost,
                        declared?.Type ?? topic?.Type,
                        status?.Delayed,
                        status?.Prepared,
                        status?.InDoubt,
                        status?.Undelivered,
                        status is null ? null : LagCell.ShowSeconds(status.LateMs / 1000.0),
                        declared?.Bindings.Select(binding => $"{binding.Target}:{binding.Key}".TrimEnd(':')).ToList() ?? topic?.Bindings,
                        status?.Obstacles
                    );
                    if (status?.LastRejection is { } last && rows is TableRowWriter table)
                        table.WriteBelow([$"Last rejection, at {TimeText.ToIso(last.TimeMs)}:", last.Reason]);
                }
            }));
    }

    private static async Task<List<ListedExchange>> SelectAsync(ExchangeClient client, string[] names)
    {
        var all = await client.ListAsync();
        var selected = all.FindAll(exchange => names.Length == 0 || names.Contains(exchange.Name, StringComparer.Ordinal));
        foreach (var name in names.Where(name => !all.Exists(exchange => exchange.Name == name)))
            selected.Add(new(name, Declared: null, await client.RequireAsync(name)));
        return selected;
    }

    private static LogctlCommand Bind(CommonOptions common)
    {
        var (name, bindings) = (NameArgument(), BindingsArgument());
        return new LogctlCommand(
            "bind",
            "Add bindings. The change also applies to delayed messages.",
            "logctl exchanges bind events 'audit:#'"
        )
        {
            name,
            bindings,
        }.WithChange(common, async context =>
        {
            var plan = await new ExchangeChange(context.Admin, context.Get(name)).PlanBindingsAsync(context.Get(bindings), adds: true);
            if (!context.OnlyPreviews($"bind {string.Join(", ", context.Get(bindings))}"))
                await plan.ApplyAsync();
        });
    }

    private static LogctlCommand Unbind(CommonOptions common)
    {
        var (name, bindings, execute) = (NameArgument(), BindingsArgument(), ExecuteOption.Create());
        return new LogctlCommand(
            "unbind",
            "Remove bindings. The change also applies to delayed messages.",
            "logctl exchanges unbind events 'audit:#' --execute"
        )
        {
            name,
            bindings,
            execute,
        }.WithChange(common, async context =>
        {
            var plan = await new ExchangeChange(context.Admin, context.Get(name)).PlanBindingsAsync(context.Get(bindings), adds: false);
            if (!ExecuteOption.OnlyPreviews(context, execute, $"unbind {string.Join(", ", context.Get(bindings))}"))
                await plan.ApplyAsync();
        });
    }

    private static Argument<string[]> BindingsArgument() =>
        new("binding") { Description = $"{BindingHelp}.", Arity = ArgumentArity.OneOrMore };

    private static LogctlCommand Pending(CommonOptions common)
    {
        var name = NameArgument();
        var id = Parameter.WithValue<string?>("--id", "ID", "Only the messages with this id.");
        var count = Parameter.WithValue<int>("--count", "N", "List the first N messages.", "-n").ByDefault(100);
        return new LogctlCommand(
            "pending",
            "List the pending messages of an exchange, in delivery order.",
            "logctl exchanges pending orders.delayed"
        )
        {
            name,
            id,
            count,
        }.WithAction(common, async context =>
        {
            if (context.Get(count) < 1)
                throw new WrongCommandLineException("--count must be at least 1.");
            var client = new ExchangeClient(context.Admin);
            var exchange = await client.RequireAsync(context.Get(name));
            Show(context, (await client.DescribeAsync(exchange, context.Get(count), context.Get(id) ?? "")).Pending);
        });
    }

    private static LogctlCommand Cancel(CommonOptions common)
    {
        var name = NameArgument();
        var id = new Argument<string>("id") { Description = "The id of the message." };
        var execute = ExecuteOption.Create();
        return new LogctlCommand(
            "cancel",
            "Cancel the delayed, repeating or prepared messages with an id.",
            "logctl exchanges cancel orders.delayed order-17 --execute"
        )
        {
            name,
            id,
            execute,
        }.WithChange(common, async context =>
        {
            var cancellation = new MessageCancellation(context.Admin);
            var plan = await cancellation.PlanAsync(context.Get(name), context.Get(id));
            if (context.Get(execute))
                await cancellation.ApplyAsync(plan);
            Show(context, plan.Messages);
            ExecuteOption.Remind(context, execute, plan.Warnings);
            if (context.Get(execute))
                CommandContext.Errors.WriteLine("Cancelled.");
        });
    }

    private static LogctlCommand Commit(CommonOptions common)
    {
        var (name, execute) = (NameArgument(), ExecuteOption.Create());
        var id = new Argument<string>("id") { Description = "The id of the message." };
        return new LogctlCommand(
            "commit",
            "Commit a half message whose producer cannot decide it.",
            "logctl exchanges commit orders.delayed order-17 --execute"
        )
        {
            name,
            id,
            execute,
        }.WithChange(common, async context =>
        {
            var exchange = await new ExchangeClient(context.Admin).RequireAsync(context.Get(name));
            var commit = new HalfMessageCommit(context.Admin, exchange, context.Get(id));
            var messages = await commit.PlanAsync();
            if (context.Get(execute))
                await commit.ApplyAsync(messages);
            Show(context, messages);
            ExecuteOption.Remind(context, execute);
            if (context.Get(execute))
                CommandContext.Errors.WriteLine("Committed.");
        });
    }

    private static void Show(CommandContext context, IEnumerable<PendingMessage> messages)
    {
        using var rows = context.List("No pending messages.", "due", "state", "id", "key", "partition", "offset");
        foreach (var message in messages)
            rows.Write(TimeText.ToIso(message.DueMs), message.State, message.Id, message.Key, message.Partition, message.Offset);
    }
}
