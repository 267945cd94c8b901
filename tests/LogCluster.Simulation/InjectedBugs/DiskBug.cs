using LogCluster.Simulation.Disk;
using LogCluster.Storage.Disk;

namespace LogCluster.Simulation.InjectedBugs;

/// <summary>A bug between the node and its disk.</summary>
internal sealed class DiskBug(Func<IDisk, DiskDecorator> wrap) : StorageBug
{
    public override IDisk Wrap(SimulatedDisk disk) => wrap(disk);
}
