using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.DeliveryEngine.Store;
using LogCluster.Node.Replication;
using LogCluster.Replication.InSync;
using LogCluster.Simulation.Disk;
using LogCluster.Storage;
using Microsoft.Extensions.Time.Testing;

namespace LogCluster.Broker.Tests.ExchangeStore;

/// <summary>A partition with one replica on a simulated disk, for a store to live in.</summary>
internal sealed class StoreLog : IDisposable
{
    private static readonly NodeId Self = new(1);

    private readonly PartitionLog _log;

    public StoreLog()
    {
        var disk = new SimulatedDisk(1);
        disk.CreateDirectory("/x-0");
        _log = PartitionLog.Open(disk, "/x-0", new TopicPartition("x", 0), LogConfig.Default, new LogOpenOptions());
    }

    public MemoryBudget Memory { get; } = new("exchanges", 1 << 30);

    public FakeTimeProvider Time { get; } = new();

    public Partition Partition { get; private set; } = null!;

    /// <summary>Begins a new leadership, which has cached nothing.</summary>
    /// <param name="endOffset">The new leader lacks the records from here on.</param>
    public BlobLog Lead(long? endOffset = null)
    {
        _log.TruncateTo(endOffset ?? _log.LogEndOffset, wallClockMs: 0);
        var epoch = new LeaderEpoch((Partition?.Leadership.Epoch.Value ?? 0) + 1);
        var context = new ReplicationContext(Self, Time, new ImageBrokers(Self));
        Partition = new(new Uuid(1), _log, PartitionSettings.Default, new(Self, epoch, 0, [Self], [Self]), context, _log.LogEndOffset);
        return new(Partition, epoch, new(Memory, Knob.Of(1 << 20, min: 1 << 10), Time), new(Time));
    }

    public void Dispose() => _log.Dispose();
}
