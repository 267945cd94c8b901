using System.CommandLine;
using LogCluster.Admin.Configs;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Exchanges;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Commands.Groups;
using LogCluster.Cli.Output;
using LogCluster.Protocol;

namespace LogCluster.Cli.Commands.Queues;

/// <summary><c>logctl exchanges</c></summary>
internal static class ExchangesCommand
{
    private const string BindingHelp =
        "TOPIC (fanout), TOPIC:KEY (direct), TOPIC:order.*.paid (topic) or TOPIC:name=value&name=value (headers)";

    public static LogctlCommand Create(CommonOptions common) =>
        new(
            "exchanges",
            "Creates and inspects exchanges, which delay, route and deduplicate records for other topics.",
            "logctl exchanges create --for orders",
            "logctl exchanges describe"
        )
        {
            CreateOne(common),
            Describe(common),
            Bind(common, adds: true),
            Bind(common, adds: false),
            Pending(common),
            Cancel(common),
        };

    private static Argument<string> NameArgument() => new("exchange") { Description = "Name of the exchange." };

    private static LogctlCommand CreateOne(CommonOptions common)
    {
        var name = new Argument<string?>("exchange") { Description = "Name of the new exchange.", Arity = ArgumentArity.ZeroOrOne };
        var delays = new Option<string?>("--for")
        {
            Description = "Gives this topic its exchange for delays, TOPIC.delayed.",
            HelpName = "TOPIC",
        };
        var type = new Option<string>("--type")
        {
            Description = "How it chooses targets.",
            DefaultValueFactory = _ => "fanout",
        }.AcceptOnlyFromAmong("direct", "fanout", "topic", "headers");
        var bindings = new Option<string[]>("--bind") { Description = $"{BindingHelp}; repeatable.", HelpName = "BINDING" };
        var partitions = new Option<int?>("--partitions")
        {
            Description = "The number cannot change later. Default: that of the cluster.",
            HelpName = "N",
        };
        var config = NamedValues.Option("--config", "Another setting, such as exchange.deduplication.window.ms=600000; repeatable.");
        return new LogctlCommand(
            "create",
            "Creates an exchange.",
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
            var targets = await RequireTargetsAsync(context, bound);
            var settings = new Dictionary<string, string>(StringComparer.Ordinal)
            {
                [ExchangeClient.TypeKey] = context.Get(type)!,
                [ExchangeClient.BindingsKey] = string.Join(',', bound),
            };
            foreach (var (key, value) in NamedValues.Parse("--config", context.Get(config)))
                settings[key] = value;
            await context.Admin.Topics.CreateAsync(
                exchange,
                context.Get(partitions),
                targets.Max(topic => (short?)topic.Partitions.Min(partition => partition.Replicas.Count)),
                settings
            );
            using var rows = context.Rows("exchange", "type", "bindings");
            rows.Write(exchange, settings[ExchangeClient.TypeKey], settings[ExchangeClient.BindingsKey]);
        });
    }

    private static LogctlCommand Describe(CommonOptions common)
    {
        var names = new Argument<string[]>("exchange")
        {
            Description = "Names of the exchanges. Default: all.",
            Arity = ArgumentArity.ZeroOrMore,
            DefaultValueFactory = _ => [],
        };
        var watch = WatchOption.Create();
        var command = new LogctlCommand(
            "describe",
            "Shows the bindings of exchanges, and their messages by state.",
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
                    "type",
                    "delayed",
                    "prepared",
                    "inDoubt",
                    "due",
                    "lateSeconds|late",
                    "bindings",
                    "obstacles"
                );
                foreach (
                    var exchange in context.Get(names) is [_, ..] named
                        ? [.. await Task.WhenAll(named.Select(client.RequireAsync))]
                        : await client.FindAsync()
                )
                {
                    var all = (await client.ReportAsync(exchange)).Values;
                    rows.Write(
                        exchange.Topic.Name,
                        exchange.Type,
                        all.Sum(one => one.Delayed),
                        all.Sum(one => one.Prepared - one.InDoubt),
                        all.Sum(one => one.InDoubt),
                        all.Sum(one => one.Undelivered),
                        LagCell.ShowSeconds(all.Max(one => one.LateMs) / 1000.0),
                        exchange.Bindings,
                        all.SelectMany(one => one.Obstacles).Distinct(StringComparer.Ordinal).ToList()
                    );
                }
            }));
    }

    private static LogctlCommand Bind(CommonOptions common, bool adds)
    {
        var (name, verb) = (NameArgument(), adds ? "bind" : "unbind");
        var bindings = new Argument<string[]>("binding") { Description = $"{BindingHelp}.", Arity = ArgumentArity.OneOrMore };
        return new LogctlCommand(
            verb,
            $"{(adds ? "Adds" : "Removes")} bindings. The change also counts for delayed messages.",
            $"logctl exchanges {verb} events 'audit:#'"
        )
        {
            name,
            bindings,
        }.WithChange(common, async context =>
        {
            var exchange = await new ExchangeClient(context.Admin).RequireAsync(context.Get(name));
            if (adds)
                await RequireTargetsAsync(context, context.Get(bindings));
            else if (context.Get(bindings).Except(exchange.Bindings, StringComparer.Ordinal).FirstOrDefault() is { } unknown)
                throw new LogctlException(
                    $"Exchange {exchange.Topic.Name} has no binding {unknown}. It has: {string.Join(' ', exchange.Bindings)}"
                );
            var change = new ConfigChange(
                ExchangeClient.BindingsKey,
                adds ? ConfigChange.AppendOperation : ConfigChange.SubtractOperation,
                string.Join(',', context.Get(bindings))
            );
            await context.Admin.Configs.ApplyAsync(ResourceName.Topic(exchange.Topic.Name), [change], validateOnly: false);
        });
    }

    private static LogctlCommand Pending(CommonOptions common)
    {
        var name = NameArgument();
        var id = new Option<string?>("--id") { Description = "Only the messages with this id.", HelpName = "ID" };
        var count = new Option<int>("--count", "-n")
        {
            Description = "The first N.",
            HelpName = "N",
            DefaultValueFactory = _ => 100,
        };
        return new LogctlCommand(
            "pending",
            "Lists the messages that an exchange has not delivered yet, the next one first.",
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
            Show(
                context,
                await client.ReportAsync(await client.RequireAsync(context.Get(name)), context.Get(count), context.Get(id) ?? ""),
                context.Get(count)
            );
        });
    }

    private static LogctlCommand Cancel(CommonOptions common)
    {
        const int ShownMax = 100;
        var (name, id, execute) = (
            NameArgument(),
            new Argument<string>("id") { Description = "The id of the message." },
            ExecuteOption.Create()
        );
        return new LogctlCommand(
            "cancel",
            "Cancels the delayed, repeating or prepared messages with an id.",
            "logctl exchanges cancel orders.delayed order-17 --execute"
        )
        {
            name,
            id,
            execute,
        }.WithChange(common, async context =>
        {
            var client = new ExchangeClient(context.Admin);
            var exchange = await client.RequireAsync(context.Get(name));
            var reports = await client.ReportAsync(exchange, ShownMax, context.Get(id));
            var partitions = reports.Keys.Where(partition => reports[partition].Pending.Count > 0).ToList();
            if (partitions.Count == 0 || context.Get(id).Length == 0)
                throw new LogctlException(
                    $"Exchange {exchange.Topic.Name} has no pending message with the id '{context.Get(id)}'. "
                        + "One that is due already cannot be cancelled."
                );
            if (context.Get(execute))
                await client.CancelAsync(exchange, context.Get(id), partitions);
            Show(context, reports, ShownMax);
            ExecuteOption.Remind(context, execute);
            if (context.Get(execute))
                CommandContext.Errors.WriteLine("Cancelled.");
        });
    }

    private static void Show(CommandContext context, SortedDictionary<int, ExchangeReport> reports, int count)
    {
        using var rows = context.List("No pending messages.", "due", "state", "id", "key", "partition", "offset");
        foreach (
            var (partition, message) in reports
                .SelectMany(report => report.Value.Pending, (report, message) => (report.Key, message))
                .OrderBy(one => one.message.DueMs)
                .Take(count)
        )
            rows.Write(TimeText.ToIso(message.DueMs), message.State, message.Id, message.Key, partition, message.Offset);
    }

    /// <summary>A node accepts a target that does not exist yet, but here it is more likely a typo.</summary>
    private static async Task<List<TopicInfo>> RequireTargetsAsync(CommandContext context, string[] bindings)
    {
        var names = bindings.SelectMany(list => list.Split(','), (_, binding) => binding.Split(':')[0]).ToList();
        return names.ConvertAll((await context.Cluster.DescribeAsync(names)).Require);
    }
}
