namespace LogCluster.Interop.Amqp;

/// <summary>One node with a listener for AMQP, for all tests of a class.</summary>
public sealed class AmqpFixture : IAsyncLifetime
{
    private AmqpNodes? _nodes;

    public string Uri => _nodes!.UriOf(1);

    public int ApiPort => _nodes!.ApiPorts[0];

    public string Bootstrap => _nodes!.Brokers.Bootstrap;

    public async Task InitializeAsync() =>
        _nodes = await AmqpNodes.StartAsync(1, "amqp.virtual.hosts=/,shop", "logcluster.diagnosis.window.ms=2000");

    public async Task DisposeAsync() => await _nodes!.DisposeAsync();
}
