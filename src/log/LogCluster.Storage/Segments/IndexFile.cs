namespace LogCluster.Storage.Segments;

/// <summary>
/// Index entries of a fixed size. They are in memory while their segment is active. <see cref="Seal"/> writes them to the file, from which
/// they are then read one by one, so that a cold segment costs no memory. One writer (the log, under its lock), any number of readers.
/// </summary>
internal sealed class IndexFile(IDisk disk, SegmentFile name, int entryBytes, int countMax) : IDisposable
{
    private volatile byte[]? _entries;
    private int _count = -1;

    /// <summary>How many bytes of the entries are already in the file; -1 if sealing must replace the file.</summary>
    private int _storedBytes = -1;
    private IDiskFile? _file;
    private List<IDiskFile>? _replaced;

    /// <summary>
    /// The cached last entry. A timestamp lookup needs it for every segment, and must not open all their files each time.
    /// </summary>
    private volatile StoredEntry? _last;

    public string Path => name.Path;

    /// <summary>The number of entries, calculated from the file length on first use; 0 for a missing file.</summary>
    public int Count => Volatile.Read(ref _count) is var count and >= 0 ? count : LoadCount();

    /// <summary>The entry count at which the segment should roll. Requires the log's lock.</summary>
    public int CountMax { get; set; } = countMax;

    public bool IsFull(int spare) => Count >= CountMax - spare;

    /// <summary>Resets the index to empty in memory. Sealing then replaces the file.</summary>
    public void StartEmpty()
    {
        (_entries, _storedBytes, _last) = ([], -1, null);
        Volatile.Write(ref _count, 0);
    }

    private int LoadCount()
    {
        var path = Path;
        var count = disk.FileExists(path) ? (int)Math.Min(disk.Stat(path).LengthBytes / entryBytes, int.MaxValue / entryBytes) : 0;
        // Another reader, or the writer, may have set the count meanwhile: then that value counts.
        var first = Interlocked.CompareExchange(ref _count, count, -1);
        return first < 0 ? count : first;
    }

    public void Read(int index, Span<byte> entry)
    {
        // The writer sets the count after the entries, and drops the entries only after writing the file.
        if (_entries is { } entries)
            entries.AsSpan(index * entryBytes, entryBytes).CopyTo(entry);
        else if (_last is { } last && last.Index == index)
            last.Bytes.CopyTo(entry);
        else
            ReadStored(index, entry);
    }

    private void ReadStored(int index, Span<byte> entry)
    {
        if (OpenFile().Read((long)index * entryBytes, entry) < entryBytes)
            throw new EndOfStreamException($"{Path} ends before its entry {index}");
        if (index == Count - 1)
            _last = new StoredEntry(index, entry.ToArray());
    }

    private sealed record StoredEntry(int Index, byte[] Bytes);

    /// <summary>
    /// Reads one entry. False when the file is missing, too short or unreadable. An index is only a hint: the caller reads the log instead.
    /// </summary>
    public bool TryRead(int index, Span<byte> entry)
    {
        try
        {
            Read(index, entry);
            return true;
        }
        catch (IOException fault) when (!DeviceFault.Is(fault))
        {
            return false;
        }
    }

    private IDiskFile OpenFile()
    {
        if (_file is { } open)
            return open;
        var opened = disk.Open(Path, DiskOpen.ReadOnly);
        if (Interlocked.CompareExchange(ref _file, opened, null) is not { } first)
            return opened;
        opened.Dispose();
        return first;
    }

    /// <summary>Opens the index file before it is renamed or deleted, unless its entries are in memory.</summary>
    public void KeepOpen()
    {
        if (_entries is null && Count > 0)
            OpenFile();
    }

    /// <summary>Reads the entries into memory, to append to them.</summary>
    public void Load()
    {
        if (_entries is not null)
            return;
        _entries = ReadAll();
        _storedBytes = _entries.Length;
    }

    public void Append(ReadOnlySpan<byte> entry)
    {
        Load();
        var (count, entries) = (Count, _entries!);
        if ((count + 1) * entryBytes > entries.Length)
            Array.Resize(ref entries, Math.Max(16, entries.Length / entryBytes * 2) * entryBytes);
        entry.CopyTo(entries.AsSpan(count * entryBytes));
        _entries = entries;
        Volatile.Write(ref _count, count + 1);
    }

    /// <summary>A copy of all entries.</summary>
    public byte[] ReadAll()
    {
        var count = Count;
        if (_entries is { } entries)
            return entries[..(count * entryBytes)];
        var bytes = new byte[count * entryBytes];
        if (count > 0 && OpenFile().Read(0, bytes) < bytes.Length)
            throw new EndOfStreamException($"{Path} ends before its entry {count - 1}");
        return bytes;
    }

    /// <summary>Writes entries that are in memory to the file, and releases the memory.</summary>
    public void Seal()
    {
        if (_entries is not { } entries)
            return;
        var bytes = entries.AsSpan(0, _count * entryBytes);
        if (!TryExtendFile(bytes))
            ReplaceFile(bytes);
        _entries = null;
    }

    /// <summary>
    /// Appends the new entries to the file; false if it must be replaced instead. Replacing thousands of files would add seconds to a clean
    /// shutdown.
    /// </summary>
    private bool TryExtendFile(ReadOnlySpan<byte> entries)
    {
        if (_storedBytes < 0)
            return false;
        try
        {
            using var file = disk.Open(Path, DiskOpen.Existing);
            if (file.Length != _storedBytes)
                return false;
            file.Write(_storedBytes, entries[_storedBytes..]);
            return true;
        }
        catch (IOException fault) when (!DeviceFault.Is(fault))
        {
            return false;
        }
    }

    private void ReplaceFile(ReadOnlySpan<byte> entries)
    {
        _storedBytes = -1;
        // A new file, as readers of this or a retired segment may still have the old one open.
        var path = Path;
        var file = disk.Recreate(path);
        try
        {
            file.Write(0, entries);
        }
        catch
        {
            // The disk may be full for long, and each attempt would keep a file open. The entries stay in memory.
            file.Dispose();
            throw;
        }

        if (Interlocked.Exchange(ref _file, file) is { } old)
            (_replaced ??= []).Add(old);
    }

    public void Dispose()
    {
        Interlocked.Exchange(ref _file, null)?.Dispose();
        _replaced?.ForEach(file => file.Dispose());
        _replaced = null;
    }
}
