namespace LogCluster.Harness.Nodes;

/// <summary>One node or a cluster, with a listener for AMQP on each node. Disposing kills them.</summary>
public sealed record AmqpNodes(IBrokers Brokers, IReadOnlyList<BrokerProcess> Nodes, int[] AmqpPorts) : IAsyncDisposable
{
    /// <summary>The ports of the management API.</summary>
    public int[] ApiPorts { get; private init; } = [];

    /// <summary>One node that asks for logins, because it has these variables of RabbitMQ's image.</summary>
    public static Task<AmqpNodes> StartWithVariablesAsync(params string[] variables) =>
        StartReleaseWithVariablesAsync(Executables.Server, variables);

    /// <summary>The same with the binary of another release.</summary>
    public static async Task<AmqpNodes> StartReleaseWithVariablesAsync(string executable, string[] variables)
    {
        var (port, apiPort) = (Ports.Free(), Ports.Free());
        var node = BrokerProcess.CreateThrough(
            ["env", .. variables],
            $"amqp.listeners=PLAINTEXT://127.0.0.1:{port}",
            $"amqp.management.listener=127.0.0.1:{apiPort}"
        );
        node.Executable = executable;
        await node.StartAgainAsync();
        return new(node, [node], [port]) { ApiPorts = [apiPort] };
    }

    public static async Task<AmqpNodes> StartAsync(int count, params string[] settings)
    {
        int[] ports = [.. Enumerable.Range(0, count).Select(_ => Ports.Free())];
        int[] apiPorts = [.. ports.Select(_ => Ports.Free())];
        if (count == 1)
        {
            var node = await BrokerProcess.StartAsync(SettingsOf(1));
            return new(node, [node], ports) { ApiPorts = apiPorts };
        }

        var cluster = await BrokerCluster.StartAsync(count, SettingsOf);
        return new(cluster, cluster.Nodes, ports) { ApiPorts = apiPorts };

        string[] SettingsOf(int id) =>
            [
                $"amqp.listeners=PLAINTEXT://127.0.0.1:{ports[id - 1]}",
                $"amqp.management.listener=127.0.0.1:{apiPorts[id - 1]}",
                .. settings,
            ];
    }

    public string UriOf(int id) => $"amqp://guest:guest@127.0.0.1:{AmqpPorts[id - 1]}";

    public ValueTask DisposeAsync() => Brokers.DisposeAsync();
}
