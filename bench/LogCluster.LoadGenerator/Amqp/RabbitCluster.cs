namespace LogCluster.LoadGenerator.Amqp;

/// <summary>The nodes of one RabbitMQ cluster. Disposing kills them and deletes the data.</summary>
internal sealed class RabbitCluster : IAsyncDisposable
{
    public const int Port = 25_200;
    private const int PortStep = 10;

    /// <summary>Empty if RabbitMQ is not installed.</summary>
    public List<RabbitNode> Nodes { get; } = [];

    public AmqpBrokers Brokers => new([.. Nodes.Select(node => node.Port)], [.. Nodes.Select(node => node.ProcessId)]);

    /// <summary>Completes when each node accepts connections.</summary>
    public static async Task<RabbitCluster> StartAsync(int count)
    {
        var cluster = new RabbitCluster();
        var nodes = cluster.Nodes;
        try
        {
            while (RabbitNode.Executable is { } executable && nodes.Count < count)
            {
                nodes.Add(new(executable, Port + (PortStep * nodes.Count), first: nodes.FirstOrDefault()));
                await (await nodes[^1].ConnectAsync()).DisposeAsync();
            }

            return cluster;
        }
        catch
        {
            await cluster.DisposeAsync();
            throw;
        }
    }

    public async ValueTask DisposeAsync() => await Task.WhenAll(Nodes.Select(node => node.DisposeAsync().AsTask()));
}
