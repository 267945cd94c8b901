using System.CommandLine;
using LogCluster.Admin.Nodes;
using LogCluster.Admin.Operations;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Nodes;

/// <summary><c>logctl clients</c>: shows which clients cause the load, and closes their connections.</summary>
internal static class ClientsCommand
{
    public static LogctlCommand Create(CommonOptions common) =>
        new("clients", "List the connected clients of all protocols, and close their connections.", "logctl clients list --watch")
        {
            List(common),
            Close(common),
        };

    private static LogctlCommand List(CommonOptions common)
    {
        var watch = WatchOption.Create();
        var connections = new Option<bool>("--connections") { Description = "Show one row per connection, instead of each client." };
        var sort = Parameter.WithValue<string?>("--sort", "bytes|requests|errors|throttled", "The order of the rows. Default: bytes.");
        sort.AcceptOnlyFromAmong("bytes", "requests", "errors", "throttled");
        var command = new LogctlCommand(
            "list",
            "List the clients with their load in the last five to ten seconds, the busiest first.",
            "logctl clients list",
            "logctl clients list --watch --sort requests",
            "logctl clients list --principal shop --connections"
        )
        {
            connections,
            sort,
            watch,
        };
        var filter = new FilterOptions(command);
        return command.WithAction(common, context => WatchOption.RunAsync(context, watch, async () =>
            {
                var survey = await ClientSurvey.ReadAsync(context.Cluster, filter.Read(context));
                var loads = context.Get(connections) ? survey.ByConnection() : survey.ByClient();
                Show(context, loads.OrderByDescending(load => SortKeyOf(load, context.Get(sort))));
                await context.Output.FlushAsync(context.Cancellation);
                if (survey.IsOwn)
                    CommandContext.Errors.WriteLine("This shows only your own connections. To see all, you need DESCRIBE on the cluster.");
                if (survey.OmittedCount > 0)
                    CommandContext.Errors.WriteLine(
                        $"The brokers have omitted their {Plural.Of(survey.OmittedCount, "quietest connection")}."
                    );
            }));
    }

    private static LogctlCommand Close(CommonOptions common)
    {
        var execute = ExecuteOption.Create();
        var command = new LogctlCommand(
            "close",
            "Close the connections of a user, a client or an address.",
            "logctl clients close --client nightly-import",
            "logctl clients close --address 10.0.0.7:51234 --execute"
        )
        {
            execute,
        };
        var filter = new FilterOptions(command);
        return command.WithChange(common, async context =>
        {
            var disconnection = new ClientDisconnection(context.Admin);
            var plan = await disconnection.PlanAsync(filter.Read(context));
            Show(context, plan.Connections);
            await context.Output.FlushAsync(context.Cancellation);
            if (context.Get(execute))
                CommandContext.Errors.WriteLine($"Closed {Plural.Of(await disconnection.ApplyAsync(plan), "connection")}.");
            ExecuteOption.Remind(context, execute, plan.Warnings);
        });
    }

    private static double SortKeyOf(ClientLoad load, string? key) =>
        key switch
        {
            "requests" => load.Requests,
            "errors" => load.Errors,
            "throttled" => load.ThrottledShare,
            _ => load.BytesIn + load.BytesOut,
        };

    private static void Show(CommandContext context, IEnumerable<ClientLoad> loads)
    {
        using var rows = context.List(
            "No clients.",
            "client",
            "user",
            "protocol",
            "software",
            "address",
            "brokers",
            "connections|open",
            "bytesInPerSecond|in/s",
            "bytesOutPerSecond|out/s",
            "requestsPerSecond|requests/s",
            "errorsPerSecond|errors/s",
            "throttledPercent|throttled",
            "topics"
        );
        foreach (var load in loads)
        {
            var percent = (int)Math.Ceiling(100 * load.ThrottledShare);
            rows.Write(
                load.Client,
                load.User,
                load.Protocol,
                load.Software,
                load.Address,
                load.Brokers,
                load.ConnectionCount,
                Shown.Bytes((long)load.BytesIn),
                Shown.Bytes((long)load.BytesOut),
                Math.Round(load.Requests, 1),
                Shown.BadIf(load.Errors > 0, Math.Round(load.Errors, 1)),
                new Shown(percent, $"{percent} %", percent > 0 ? Tone.Warning : Tone.Plain),
                load.Topics
            );
        }
    }

    private sealed class FilterOptions
    {
        private readonly Option<string?> _user = Parameter.WithValue<string?>("--principal", "USER", "Only the connections of this user.");
        private readonly Option<string?> _client = Parameter.WithValue<string?>(
            "--client",
            "NAME",
            "Only this client id or connection name."
        );
        private readonly Option<string?> _address = Parameter.WithValue<string?>("--address", "HOST[:PORT]", "Only this address.");

        public FilterOptions(Command command)
        {
            foreach (var option in new[] { _user, _client, _address })
                command.Options.Add(option);
        }

        public ClientFilter Read(CommandContext context) => new(context.Get(_user), context.Get(_client), context.Get(_address));
    }
}
