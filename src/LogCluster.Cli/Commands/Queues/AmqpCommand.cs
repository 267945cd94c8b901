using System.CommandLine;
using LogCluster.Admin.Amqp;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Positions;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Commands.Messages;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Queues;

/// <summary><c>logctl amqp</c>: shows the queues and the clients of RabbitMQ's protocol.</summary>
internal static class AmqpCommand
{
    public static LogctlCommand Create(CommonOptions common) =>
        new("amqp", "Shows the queues, exchanges and clients of AMQP, RabbitMQ's protocol.", "logctl amqp queues")
        {
            Listing(
                common,
                "queues",
                "Lists the queues, with their messages and their rates per second.",
                (amqp, host) => amqp.QueuesAsync(host),
                ["vhost", "queue", "state", "ready", "unacked", "consumers", "publishRate|in", "deliverRate|out", "ackRate|acks", "topic"],
                row =>
                    [
                        row.Vhost,
                        row.Name,
                        Shown.BadIf(row.Ready is null, row.State),
                        row.Ready,
                        row.Unacknowledged,
                        row.Consumers,
                        row.PublishRate,
                        row.DeliverRate,
                        row.AckRate,
                        row.Topic,
                    ]
            ),
            Listing(
                common,
                "exchanges",
                "Lists the exchanges. For the messages of a delayed one, pass its topic to logctl exchanges pending.",
                (amqp, host) => amqp.ExchangesAsync(host),
                ["vhost", "exchange", "type", "arguments", "topic"],
                row => [row.Vhost, row.Name, row.Type, row.Arguments, row.Topic]
            ),
            Listing(
                common,
                "bindings",
                "Lists the bindings.",
                (amqp, host) => amqp.BindingsAsync(host),
                ["vhost", "source", "key", "target", "kind", "arguments"],
                row => [row.Vhost, row.Source, row.Key, row.Target, row.TargetKind, row.Arguments]
            ),
            Listing(
                common,
                "consumers",
                "Lists the consumers of all nodes.",
                (amqp, host) => amqp.ConsumersAsync(host),
                ["vhost", "queue", "tag", "user", "prefetch", "acks", "channel"],
                row => [row.Vhost, row.Queue, row.Tag, row.User, row.Prefetch, row.Acknowledges, row.Channel]
            ),
            Listing(
                common,
                "connections",
                "Lists the connections of all nodes.",
                (amqp, host) => amqp.ConnectionsAsync(host),
                ["vhost", "connection", "client", "user", "state", "channels", "since"],
                row => [row.Vhost, row.Name, row.Client, row.User, row.State, row.Channels, TimeText.ToIso(row.ConnectedMs)]
            ),
            Peek(common),
        };

    private static LogctlCommand Listing<T>(
        CommonOptions common,
        string name,
        string description,
        Func<AmqpReader, string?, Task<List<T>>> read,
        string[] columns,
        Func<T, object?[]> cellsOf
    )
    {
        var host = Parameter.WithValue<string?>("--vhost", "NAME", "Only this virtual host.");
        var watch = WatchOption.Create();
        return new LogctlCommand(name, description, $"logctl amqp {name}") { host, watch }.WithAction(common, context =>
            WatchOption.RunAsync(context, watch, async () =>
            {
                var found = await read(new(context.Cluster), context.Get(host));
                using var rows = context.List($"No AMQP {name}.", columns);
                found.ForEach(row => rows.Write(cellsOf(row)));
            })
        );
    }

    private static LogctlCommand Peek(CommonOptions common)
    {
        var name = new Argument<string>("queue") { Description = "Name of the queue." };
        var host = Parameter.WithValue<string>("--vhost", "NAME", "Its virtual host.").ByDefault("/");
        var count = CountOption.Create("Prints the first N messages.", 10);
        var print = new PrintOptions(RecordFormat.Table);
        var command = new LogctlCommand(
            "peek",
            "Prints the messages of a queue from the oldest unacknowledged one on. It takes none away, and marks none as redelivered.",
            "logctl amqp peek orders"
        )
        {
            name,
            host,
            count,
        };
        print.AddTo(command);
        return command.WithAction(common, async context =>
        {
            print.CheckFormat(context);
            var queue = (await new AmqpReader(context.Cluster).DescribeAsync(context.Get(host)!, context.Get(name))).Queue;
            var group = queue.Group ?? throw new AdminException($"The queue {queue.Name} is temporary, so it has no log to read.");
            using var printer = print.CreatePrinter(context);
            await ConsumeCommand.PrintAsync(
                new GroupPosition(context.Admin, group, context.Cancellation).PeekAsync(_ => true, context.Get(count)),
                printer,
                long.MaxValue
            );
        });
    }
}
