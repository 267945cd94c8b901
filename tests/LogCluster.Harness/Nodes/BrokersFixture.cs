using Xunit;

namespace LogCluster.Harness.Nodes;

/// <summary>The same nodes for all tests of a class.</summary>
public abstract class BrokersFixture : IAsyncLifetime
{
    private int _topics;

    public abstract string Bootstrap { get; }

    public abstract IReadOnlyList<BrokerProcess> Nodes { get; }

    /// <summary>A name that no other test of the class uses.</summary>
    public string NewTopic(string name = "topic") => $"{name}-{Interlocked.Increment(ref _topics)}";

    public abstract Task InitializeAsync();

    public abstract Task DisposeAsync();
}

/// <summary>One node with default settings for all tests of a class.</summary>
public sealed class BrokerFixture : BrokersFixture
{
    private BrokerProcess? _broker;

    public BrokerProcess Broker => _broker!;

    public override string Bootstrap => Broker.Bootstrap;

    public override IReadOnlyList<BrokerProcess> Nodes => [Broker];

    public override async Task InitializeAsync() => _broker = await BrokerProcess.StartAsync();

    public override async Task DisposeAsync() => await Broker.DisposeAsync();
}

/// <summary>Three nodes for all tests of a class.</summary>
public sealed class ClusterFixture : BrokersFixture
{
    private BrokerCluster? _cluster;

    private BrokerCluster Cluster => _cluster!;

    public override string Bootstrap => Cluster.Bootstrap;

    public override IReadOnlyList<BrokerProcess> Nodes => Cluster.Nodes;

    public override async Task InitializeAsync() => _cluster = await BrokerCluster.StartAsync();

    public override async Task DisposeAsync() => await Cluster.DisposeAsync();
}
