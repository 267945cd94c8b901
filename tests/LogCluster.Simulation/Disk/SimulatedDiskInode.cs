namespace LogCluster.Simulation.Disk;

/// <summary>A file or directory of a <see cref="SimulatedDisk"/>, without its name.</summary>
internal abstract class SimulatedDiskInode
{
    public abstract void FlushAll();

    /// <summary>What the process sees now, in an independent inode.</summary>
    public abstract SimulatedDiskInode Copy();

    /// <summary>Loses unflushed changes, as a power loss does.</summary>
    public abstract void LosePower(Random random);
}

/// <summary>
/// The content that the process sees, the content on the medium, and the writes in between. A power loss keeps any set of sectors of the
/// unflushed writes, so a long write may be torn anywhere, and holes read as zeros.
/// </summary>
internal sealed class SimulatedDiskFile : SimulatedDiskInode
{
    /// <summary>A medium writes a sector completely or not at all.</summary>
    public const int SectorBytes = 512;

    private readonly List<(long Offset, byte[]? Bytes)> _unflushed = [];
    private byte[] _content = [];
    private byte[] _durable = [];
    private int _length;
    private int _durableLength;

    public long Length => _length;

    public long LastModifiedMs { get; private set; }

    public int Read(long offset, Span<byte> destination)
    {
        if (offset >= _length)
            return 0;
        var count = (int)Math.Min(destination.Length, _length - offset);
        _content.AsSpan((int)offset, count).CopyTo(destination);
        return count;
    }

    public void Write(long offset, ReadOnlySpan<byte> source, long nowMs)
    {
        LastModifiedMs = nowMs;
        _unflushed.Add((offset, source.ToArray()));
        Apply(ref _content, ref _length, offset, source);
    }

    public void SetLength(long length, long nowMs)
    {
        LastModifiedMs = nowMs;
        _unflushed.Add((length, null));
        Resize(ref _content, ref _length, (int)length);
    }

    /// <summary>Copies only the changed ranges, because a journal has megabytes and is flushed for each write.</summary>
    public void Flush()
    {
        Resize(ref _durable, ref _durableLength, _length);
        foreach (var (offset, bytes) in _unflushed.Where(change => change.Offset < _length))
        {
            var range = (int)offset..(int)Math.Min(offset + (bytes?.Length ?? _length), _length);
            _content.AsSpan(range).CopyTo(_durable.AsSpan(range));
        }

        _unflushed.Clear();
    }

    public override void FlushAll() => Flush();

    public override SimulatedDiskInode Copy()
    {
        var copy = new SimulatedDiskFile();
        copy.Write(0, _content.AsSpan(0, _length), LastModifiedMs);
        return copy;
    }

    /// <summary>Flips bits on the medium, without an error from the disk.</summary>
    public void Corrupt(long offset, byte mask)
    {
        _content[offset] ^= mask;
        if (offset < _durableLength)
            _durable[offset] ^= mask;
    }

    public override void LosePower(Random random)
    {
        var length = _durableLength;
        var percentKept = random.Next(4) switch
        {
            0 => 0,
            1 => 100,
            _ => random.Next(101),
        };
        foreach (var (offset, bytes) in _unflushed)
        {
            if (bytes is null)
            {
                if (random.Next(100) < percentKept)
                    Resize(ref _durable, ref length, (int)offset);
                continue;
            }

            for (var at = 0; at < bytes.Length; )
            {
                var count = Math.Min(bytes.Length - at, SectorBytes - (int)((offset + at) % SectorBytes));
                if (random.Next(100) < percentKept)
                    Apply(ref _durable, ref length, offset + at, bytes.AsSpan(at, count));
                at += count;
            }
        }

        _unflushed.Clear();
        _durable = _durable.AsSpan(0, length).ToArray();
        _content = [.. _durable];
        _length = _durableLength = length;
    }

    private static void Apply(ref byte[] content, ref int length, long offset, ReadOnlySpan<byte> source)
    {
        var end = checked((int)offset + source.Length);
        if (end > length)
            Resize(ref content, ref length, end);
        source.CopyTo(content.AsSpan((int)offset));
    }

    private static void Resize(ref byte[] content, ref int length, int newLength)
    {
        if (newLength > content.Length)
            Array.Resize(ref content, Math.Max(newLength, content.Length * 2));
        if (newLength < length)
            content.AsSpan(newLength, length - newLength).Clear();
        length = newLength;
    }
}

/// <summary>
/// The names that the process sees, the names on the medium, and the changes in between. A power loss keeps any prefix of the unflushed
/// changes: a journal commits them in order, but at an unknown time.
/// </summary>
internal sealed class SimulatedDiskDirectory : SimulatedDiskInode
{
    private readonly List<Action<SortedDictionary<string, SimulatedDiskInode>>> _unflushed = [];
    private readonly SortedDictionary<string, SimulatedDiskInode> _durable = new(StringComparer.Ordinal);

    public SortedDictionary<string, SimulatedDiskInode> Current { get; private set; } = new(StringComparer.Ordinal);

    public void Link(string name, SimulatedDiskInode inode) => Change(names => names[name] = inode);

    public override SimulatedDiskInode Copy()
    {
        var copy = new SimulatedDiskDirectory();
        CopyInto(copy);
        return copy;
    }

    public void CopyInto(SimulatedDiskDirectory other)
    {
        foreach (var (name, inode) in Current)
            other.Link(name, inode.Copy());
    }

    public void Unlink(string name) => Change(names => names.Remove(name));

    public void Rename(string from, string to) =>
        Change(names =>
        {
            if (names.Remove(from, out var inode))
                names[to] = inode;
        });

    private void Change(Action<SortedDictionary<string, SimulatedDiskInode>> change)
    {
        change(Current);
        _unflushed.Add(change);
    }

    public void Flush()
    {
        foreach (var change in _unflushed)
            change(_durable);
        _unflushed.Clear();
    }

    public override void FlushAll()
    {
        Flush();
        foreach (var inode in Current.Values)
            inode.FlushAll();
    }

    public override void LosePower(Random random)
    {
        var kept = random.Next(_unflushed.Count + 1);
        foreach (var change in _unflushed.Take(kept))
            change(_durable);
        _unflushed.Clear();
        Current = new SortedDictionary<string, SimulatedDiskInode>(_durable, StringComparer.Ordinal);
        foreach (var inode in Current.Values)
            inode.LosePower(random);
    }
}
