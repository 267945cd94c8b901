using LogCluster.Storage.Disk;

namespace LogCluster.Simulation.InjectedBugs;

/// <summary>The node never flushes some files.</summary>
internal sealed class UnflushedFiles(IDisk disk, Predicate<string> isForgotten) : DiskDecorator(disk)
{
    protected override void Flush(string path, IDiskFile file)
    {
        if (!isForgotten(path))
            file.Flush();
    }
}

/// <summary>The node flushes only the active segment of a log, but the recovery point passes sealed segments too.</summary>
internal sealed class UnflushedSealedSegments(IDisk disk) : DiskDecorator(disk)
{
    protected override void Flush(string path, IDiskFile file)
    {
        if (!DataFiles.IsLog(path) || IsActive(path))
            file.Flush();
    }

    private bool IsActive(string path) =>
        Inner.ListFiles(Path.GetDirectoryName(path)!).Last(name => DataFiles.Has(name, ".log")) == Path.GetFileName(path);
}

/// <summary>The node never flushes the names in some directories.</summary>
internal sealed class UnflushedDirectories(IDisk disk, Predicate<string> isForgotten) : DiskDecorator(disk)
{
    public override void FlushDirectory(string path)
    {
        if (!isForgotten(path))
            Inner.FlushDirectory(path);
    }
}
