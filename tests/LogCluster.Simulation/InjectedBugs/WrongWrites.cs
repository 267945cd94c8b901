using LogCluster.Simulation.Disk;
using LogCluster.Storage.Disk;

namespace LogCluster.Simulation.InjectedBugs;

/// <summary>
/// Each append to a log stays in memory until the next one, although it is acknowledged. So it is lost when the process dies.
/// </summary>
internal sealed class LateWrites(IDisk disk) : DiskDecorator(disk)
{
    private readonly Dictionary<string, (long Offset, byte[] Bytes)> _held = [];

    protected override void Write(string path, IDiskFile file, long offset, ReadOnlySpan<byte> source)
    {
        if (!DataFiles.IsLog(path))
        {
            file.Write(offset, source);
            return;
        }

        Release(path, file);
        _held[path] = (offset, source.ToArray());
    }

    protected override int Read(string path, IDiskFile file, long offset, Span<byte> destination)
    {
        var count = file.Read(offset, destination);
        if (!_held.TryGetValue(path, out var held))
            return count;
        for (var i = 0; i < destination.Length; i++)
        {
            var at = offset + i - held.Offset;
            if (at < 0 || at >= held.Bytes.Length)
                continue;
            destination[i] = held.Bytes[at];
            count = Math.Max(count, i + 1);
        }

        return count;
    }

    protected override void SetLength(string path, IDiskFile file, long length)
    {
        Release(path, file);
        file.SetLength(length);
    }

    private void Release(string path, IDiskFile file)
    {
        if (_held.Remove(path, out var held))
            file.Write(held.Offset, held.Bytes);
    }
}

/// <summary>Each write to some files has the content of the write before.</summary>
internal sealed class StaleContent(IDisk disk, Predicate<string> isStale) : DiskDecorator(disk)
{
    private readonly Dictionary<string, byte[]> _previous = [];

    protected override void Write(string path, IDiskFile file, long offset, ReadOnlySpan<byte> source)
    {
        var directory = Path.GetDirectoryName(path)!;
        if (!isStale(path))
        {
            file.Write(offset, source);
            return;
        }

        file.Write(offset, _previous.GetValueOrDefault(directory, source.ToArray()));
        _previous[directory] = source.ToArray();
    }
}

/// <summary>The node ignores disk errors.</summary>
internal sealed class IgnoredFaults(IDisk disk, bool ofWrites, bool ofFlushes) : DiskDecorator(disk)
{
    protected override void Write(string path, IDiskFile file, long offset, ReadOnlySpan<byte> source)
    {
        try
        {
            file.Write(offset, source);
        }
        catch (IOException e) when (ofWrites && e is not SimulatedDiskCrashException)
        {
            // Ignoring the error is the bug.
        }
    }

    protected override void Flush(string path, IDiskFile file)
    {
        try
        {
            file.Flush();
        }
        catch (IOException e) when (ofFlushes && e is not SimulatedDiskCrashException)
        {
            // Ignoring the error is the bug.
        }
    }
}
