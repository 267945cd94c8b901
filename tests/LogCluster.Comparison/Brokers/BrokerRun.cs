namespace LogCluster.Comparison.Brokers;

/// <summary>The nodes of one kind with their directory. Disposing ends the processes and deletes the directory.</summary>
internal abstract class BrokerRun(string name, int port) : IAsyncDisposable
{
    public string Name { get; } = name;

    /// <summary>The port of node 1. Each further node has the next one.</summary>
    public int Port { get; } = port;

    /// <summary>Has a directory for each node, named by its id.</summary>
    public string Directory { get; } = System.IO.Directory.CreateTempSubdirectory("compare-").FullName;

    public abstract Task StartAsync(IEnumerable<string> properties);

    protected abstract Task StopAsync();

    public async ValueTask DisposeAsync()
    {
        await StopAsync();
        System.IO.Directory.Delete(Directory, recursive: true);
    }
}

/// <summary>Combined nodes of Apache Kafka, started by the script <c>cluster</c>.</summary>
internal sealed class KafkaRun(string scripts, int port, int nodeCount) : BrokerRun("Kafka", port)
{
    public override Task StartAsync(IEnumerable<string> properties) => ClusterAsync(["start", Directory, $"{nodeCount}", .. properties]);

    /// <summary>Kills the nodes. In a controlled shutdown, the last node may wait minutes for a quorum that has stopped.</summary>
    protected override Task StopAsync() => ClusterAsync(["kill", Directory]);

    private Task ClusterAsync(string[] args) => new Tool("env", [$"PORT={Port}", Path.Combine(scripts, "cluster"), .. args]).RunAsync();
}

/// <summary>Our nodes, with the same properties that the script <c>cluster</c> gives to Kafka.</summary>
internal sealed class LogClusterRun(string executable, int port, int nodeCount) : BrokerRun("LogCluster", port)
{
    private readonly List<NodeProcess> _processes = [];

    /// <summary>The only node is two processes: broker 1, which has to forward, and controller 2.</summary>
    public bool IsSplit { get; init; }

    public bool HasEnded => _processes.Exists(process => process.HasEnded);

    /// <summary>The last lines that the nodes printed.</summary>
    public string Said => string.Join('\n', _processes.Select(process => process.LastLines));

    public override async Task StartAsync(IEnumerable<string> properties)
    {
        var processCount = IsSplit ? 2 : nodeCount;
        for (var id = 1; id <= processCount; id++)
        {
            var settings = NodeProcess.Set((IsSplit ? PartOf(id) : CommonOf(id)).Concat(properties));
            if (processCount > 1)
                await new Tool(executable, ["format", "--cluster-id", "Y29tcGFyZWQtY2x1c3Rlcg", .. settings]).RunAsync();
            _processes.Add(new NodeProcess([executable, .. settings]));
        }

        await Task.WhenAll(_processes.Take(nodeCount).Select(process => process.ReadyAsync()));
    }

    private int PortOf(int id) => Port + id - 1;

    private string[] PartOf(int id)
    {
        var listener = id == 1 ? $"PLAINTEXT://127.0.0.1:{Port}" : $"CONTROLLER://127.0.0.1:{Port + 1000}";
        return
        [
            .. CommonOf(id),
            $"process.roles={(id == 1 ? "broker" : "controller")}",
            $"controller.quorum.voters=2@127.0.0.1:{Port + 1000}",
            $"listeners={listener}",
            $"advertised.listeners={listener}",
        ];
    }

    private string[] CommonOf(int id) =>
        [
            "process.roles=broker,controller",
            $"node.id={id}",
            "controller.quorum.voters="
                + string.Join(',', Enumerable.Range(1, nodeCount).Select(voter => $"{voter}@127.0.0.1:{PortOf(voter) + 1000}")),
            "controller.listener.names=CONTROLLER",
            "inter.broker.listener.name=PLAINTEXT",
            $"listeners=PLAINTEXT://127.0.0.1:{PortOf(id)},CONTROLLER://127.0.0.1:{PortOf(id) + 1000}",
            $"advertised.listeners=PLAINTEXT://127.0.0.1:{PortOf(id)}",
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
            $"log.dirs={Directory}/{id}/data",
            $"offsets.topic.replication.factor={nodeCount}",
            $"transaction.state.log.replication.factor={nodeCount}",
            $"transaction.state.log.min.isr={(nodeCount + 1) / 2}",
            $"share.coordinator.state.topic.replication.factor={nodeCount}",
            $"share.coordinator.state.topic.min.isr={(nodeCount + 1) / 2}",
            $"default.replication.factor={nodeCount}",
            $"min.insync.replicas={(nodeCount + 1) / 2}",
        ];

    protected override Task StopAsync()
    {
        _processes.ForEach(process => process.Dispose());
        return Task.CompletedTask;
    }
}
