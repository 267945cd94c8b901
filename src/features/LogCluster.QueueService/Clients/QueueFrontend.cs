using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Links;
using LogCluster.QueueService.Publishing;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Clients;

/// <summary>The parts of a node that all its AMQP connections share. Thread-safe.</summary>
internal sealed record QueueFrontend(AmqpContext Node, TopologyCache Topology, NodeLinks Links, WriterTable Writers)
{
    /// <summary>The attachments of channels to queues, and the consumers of direct replies.</summary>
    public Registry<ILinkReceiver> Addresses { get; } = new();

    public Registry<IOpenConnection> Connections { get; } = new();

    public IsolationMonitor Isolation { get; } = new(Node, Topology);
}

/// <summary>A connection, as other threads see it.</summary>
internal interface IOpenConnection
{
    void PostClose(AmqpException reason);

    /// <summary>Closes it if it has lost something with the fencing of this node, so that its client sets that up again.</summary>
    void PostFenced();

    /// <summary>Null if it is closing.</summary>
    Task<SurveyResult.ConnectionFacts?> DescribeAsync();
}

/// <summary>Things by their ids. It lists them in the same order in each run of the simulator. Thread-safe.</summary>
internal sealed class Registry<T>
    where T : class
{
    private readonly Dictionary<Uuid, T> _items = [];

    public List<T> All
    {
        get
        {
            lock (_items)
                return [.. _items.Values];
        }
    }

    public T? Find(Uuid id)
    {
        lock (_items)
            return _items.GetValueOrDefault(id);
    }

    public void Add(Uuid id, T item)
    {
        lock (_items)
            _items.Add(id, item);
    }

    public void Remove(Uuid id)
    {
        lock (_items)
            _items.Remove(id);
    }
}
