using LogCluster.Amqp.Links;
using LogCluster.Amqp.Publishing;
using LogCluster.Amqp.Runtime;
using LogCluster.Amqp.Stores;
using LogCluster.Amqp.Topologies;
using LogCluster.Core;

namespace LogCluster.Amqp.Owners;

/// <summary>The queues that this node owns. A message for one starts its owner, and so does <see cref="StartAll"/>. Thread-safe.</summary>
internal sealed class OwnerTable(
    TopologyCopy topology,
    QueueProvisioner provisioner,
    WriterTable writers,
    NodeLinks links,
    AmqpContext node
)
{
    private const int FailurePauseMs = 100;

    private readonly Lock _lock = new();
    private readonly Dictionary<Uuid, Dictionary<int, QueueOwner>> _byQueue = [];
    private long _endedCount;

    /// <summary>Rises whenever an owner ends, or cannot start.</summary>
    public long EndedCount => Volatile.Read(ref _endedCount);

    public List<QueueOwner> All
    {
        get
        {
            lock (_lock)
                return [.. _byQueue.Values.SelectMany(owners => owners.Values)];
        }
    }

    public void Post(Uuid queue, int partition, Incoming message)
    {
        // No change of the metadata would announce the death of a node that is fenced already.
        var isTaken = node.IsLive(message.From) && Open(queue, partition)?.TryPost(message) == true;
        if (!isTaken)
            QueueOwner.Refuse(message, links);
    }

    /// <summary>Starts the owners that are missing, because a queue expires and is trimmed without any client.</summary>
    public void StartAll()
    {
        foreach (var queue in topology.Queues)
        {
            for (var partition = queue.PartitionCount(node.Image) - 1; partition >= 0; partition--)
                Open(queue.Id, partition);
        }
    }

    public void Stop(Uuid queue)
    {
        lock (_lock)
        {
            foreach (var owner in _byQueue.GetValueOrDefault(queue, []).Values)
                owner.Stop();
        }
    }

    private QueueOwner? Open(Uuid id, int partition)
    {
        lock (_lock)
        {
            var owners = _byQueue.GetValueOrDefault(id);
            if (owners?.GetValueOrDefault(partition) is { } running)
                return running;
            if (node.IsStopped || topology.FindQueue(id) is not { } queue || queue.OwnerOf(partition, node) != node.Self)
                return null;
            if (StoreOf(queue, partition) is not { } store)
            {
                _endedCount++;
                return null;
            }

            var owner = new QueueOwner(queue, partition, store, links, new(node, topology, writers));
            _byQueue[id] = owners ??= [];
            owners.Add(partition, owner);
            node.Spawn(() => RunAsync(queue, partition, store, owner));
            return owner;
        }
    }

    private IQueueStore? StoreOf(AmqpQueue queue, int partition)
    {
        var priorityMax = new QueueArguments(queue.Arguments).PriorityMax;
        if (queue.IsInMemory)
            return new MemoryStore(priorityMax, node);
        // The loops of a share partition stay on the context that starts them, which must not be the strand of a connection.
        var caller = SynchronizationContext.Current;
        SynchronizationContext.SetSynchronizationContext(node.Loop);
        try
        {
            var share = node.Queues.Partitions.Open(new(queue.Record.Resource, new(queue.Record.TopicId, partition)));
            return share is null ? null
                : priorityMax > 0 ? new PriorityStore(priorityMax, queue, share, node)
                : new ShareStore(queue, share, node);
        }
        finally
        {
            SynchronizationContext.SetSynchronizationContext(caller);
        }
    }

    private async Task RunAsync(AmqpQueue queue, int partition, IQueueStore store, QueueOwner owner)
    {
        try
        {
            if (await owner.RunAsync())
                return;
            // The partition may be new, or a loss of power may have taken its state.
            if (store is TopicStore { LacksState: true } && topology.FindQueue(queue.Id) is not null)
                await provisioner.TryChangeGroupAsync(queue, GroupStep.Create);
            await node.PauseAsync(FailurePauseMs);
        }
        finally
        {
            lock (_lock)
            {
                _byQueue[queue.Id].Remove(partition);
                if (_byQueue[queue.Id].Count == 0)
                    _byQueue.Remove(queue.Id);
                _endedCount++;
            }
        }
    }
}
