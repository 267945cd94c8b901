using LogCluster.Simulation.InjectedBugs;
using LogCluster.Storage.Disk;

namespace LogCluster.BuggyNode;

/// <summary>Says that segments and journals are durable although they were never flushed.</summary>
internal sealed class SkipsFlush(IDisk disk) : DiskDecorator(disk)
{
    protected override void Flush(string path, IDiskFile file)
    {
        if (!path.EndsWith(".log", StringComparison.Ordinal) && !DataFiles.IsJournal(path))
            file.Flush();
    }
}
