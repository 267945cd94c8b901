using LogCluster.Admin.Configs;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Nodes;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Diagnosis;

/// <summary>
/// Collects the output of other commands, and the configuration, health and metrics of each broker and controller, several at a time. A
/// part that fails goes to the list of what is missing, and the rest is still collected.
/// </summary>
internal sealed class DebugCollector(CommandContext context, DebugBundle bundle)
{
    /// <summary>
    /// The maximum number of concurrent collection tasks. Concurrency prevents a task that waits for an unavailable controller from
    /// delaying the others.
    /// </summary>
    private const int AtOnceMax = 8;

    private static readonly TimeSpan ControllerTimeout = TimeSpan.FromSeconds(3);

    private static readonly (string File, string Command)[] Parts =
    [
        ("health.json", "health"),
        ("cluster.json", "cluster describe"),
        ("features.json", "cluster describe --features"),
        ("apis.json", "cluster describe --apis"),
        ("controllers.json", "quorum describe"),
        ("log-directories.json", "cluster logdirs"),
        ("sizes.json", "cluster logdirs --topics"),
        ("topics.json", "topics list --internal"),
        ("partitions.json", "topics describe"),
        ("moves.json", "partitions moves"),
        ("groups.json", "groups list"),
        ("lag.json", "offsets lag"),
        ("transactions.json", "txn list"),
        ("broker-defaults.json", "config describe broker"),
    ];

    private readonly NodePages _pages = new(bundle, context.Target, context.Cancellation);

    public async Task RunAsync()
    {
        // Without any broker there is nothing to collect.
        var brokers = await context.Admin.Nodes.DescribeBrokersAsync();
        var silent = brokers.Where(broker => !broker.Responds).Select(broker => broker.Info).ToList();
        foreach (var broker in silent)
            bundle.AddMissing($"node {broker.Id}", $"does not respond on {broker.Address}");
        CommandContext.Errors.WriteLine(
            $"Collecting from {brokers.Count - silent.Count} of {Plural.Of(brokers.Count, "broker")}"
                + $"{(ClusterGaps.Silence(silent.ConvertAll(broker => broker.Id.Value)) is { } silence ? $": {silence}" : "")}"
        );
        var responding = brokers.Where(broker => broker.Responds).Select(broker => broker.Info).ToList();
        var controllers = (await context.Admin.Controllers.FindAsync().WaitAsync(context.Cancellation)).Where(controller =>
            brokers.All(broker => broker.Info.Id.Value != controller.Id)
        );
        List<(string File, string Command)> commands =
        [
            .. Parts,
            .. responding.Select(broker => ($"nodes/{broker.Id}/configuration.json", $"config describe broker/{broker.Id} --all")),
            .. (await context.Cluster.DescribeAsync(null)).Topics.Keys.Select(topic =>
                ($"topics/{topic}.json", $"config describe topic/{topic}")
            ),
        ];
        List<Func<Task>> parts =
        [
            .. commands.ConvertAll<Func<Task>>(command => () => AddAsync(command.File, command.Command)),
            .. responding.ConvertAll<Func<Task>>(broker => () => AddPagesAsync(broker)),
            .. controllers.Select<ControllerStatus, Func<Task>>(controller => () => AddControllerAsync(controller)),
        ];
        using var progress = Progress.Start("parts collected", parts.Count);
        var collecting = Parallel.ForEachAsync(
            parts,
            new ParallelOptions { MaxDegreeOfParallelism = AtOnceMax, CancellationToken = context.Cancellation },
            async (part, _) =>
            {
                await part();
                progress.Add(1);
            }
        );
        // Does not wait for the parts when the user interrupts the command.
        await collecting.WaitAsync(context.Cancellation);
    }

    /// <summary>Runs a command and adds its output to the bundle. Incomplete output is included, and also listed as missing.</summary>
    private async Task AddAsync(string file, string command)
    {
        using var output = new StringWriter();
        using var errors = new StringWriter();
        try
        {
            await context.RunAsync(output, errors, [.. command.Split(' '), "--output", "json"]);
        }
        catch (Exception e) when (e is AdminException or IOException)
        {
            errors.WriteLine(Advice.Explain(e));
        }

        if (output.GetStringBuilder().Length > 0)
            bundle.Add(file, output.ToString());
        if (errors.GetStringBuilder().Length > 0)
            bundle.AddMissing(file, errors.ToString());
    }

    private async Task AddPagesAsync(BrokerInfo broker)
    {
        try
        {
            await _pages.AddAsync(broker.Id, broker.Address.Host, await context.Cluster.ConnectAsync(broker.Id));
        }
        catch (Exception e) when (e is AdminException or IOException)
        {
            bundle.AddMissing($"nodes/{broker.Id}/log.txt and metrics.txt", e.Message);
        }
    }

    /// <summary>Collects the data of a controller-only node, which describes its configuration on the controller listener.</summary>
    private async Task AddControllerAsync(ControllerStatus controller)
    {
        var id = new NodeId(controller.Id);
        try
        {
            using var connection = await context.Cluster.Connections.OpenAsync(controller.Address, ControllerTimeout);
            var configuration = await ConfigClient.ReadAllAsync(connection, ResourceName.Broker(id));
            bundle.Add($"nodes/{id}/configuration.txt", string.Concat(configuration.Select(entry => $"{entry.Name}={entry.Value}\n")));
            await _pages.AddAsync(id, controller.Address.Host, connection);
        }
        catch (Exception e) when (e is AdminException or IOException)
        {
            bundle.AddMissing($"node {id}", $"is a controller on {controller.Address}: {e.Message}");
        }
    }
}
