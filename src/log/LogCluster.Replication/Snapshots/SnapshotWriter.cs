using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Replication.Voters;
using LogCluster.Storage.Disk;

namespace LogCluster.Replication.Snapshots;

/// <summary>
/// Writes a snapshot. Equal records give equal files: every batch has the timestamp of the last batch that the snapshot covers. Not
/// thread-safe. Disposing the writer without <see cref="Complete"/> deletes the file.
/// </summary>
public sealed class SnapshotWriter : IDisposable
{
    /// <summary>The batch size limit, because readers load a whole batch into memory. Kafka writes up to 8 MiB.</summary>
    private static int BatchBytesMax => Knob.Of(256 << 10);

    private readonly SnapshotPart _part;
    private readonly IQuorumRecordFormat _format;
    private readonly long _timestampMs;
    private readonly Action<SnapshotPart, SnapshotInfo> _onComplete;
    private readonly VoterSet? _voters;
    private readonly RecordBatchBuilder _batch = new(BatchBytesMax);
    private long _nextOffset;

    internal SnapshotWriter(
        SnapshotPart part,
        long lastLogTimestampMs,
        VoterSet? voters,
        IQuorumRecordFormat format,
        Action<SnapshotPart, SnapshotInfo> onComplete
    )
    {
        (_part, _format, _timestampMs, _voters, _onComplete) = (part, format, lastLogTimestampMs, voters, onComplete);
        WriteControl(batch =>
        {
            format.AppendSnapshotHeader(batch, _timestampMs, lastLogTimestampMs);
            if (voters is null)
                return;
            format.AppendVersion(batch, _timestampMs);
            format.AppendVoters(batch, _timestampMs, voters);
        });
        Begin(isControl: false);
    }

    public OffsetAndEpoch Id => _part.Id;

    /// <summary>Bytes in the file so far.</summary>
    public long LengthBytes => _part.LengthBytes;

    public void Append(ReadOnlyMemory<byte> value)
    {
        if (_batch.PlainSizeBytes + value.Length > BatchBytesMax && !_batch.IsEmpty)
        {
            Flush();
            Begin(isControl: false);
        }

        _batch.Append(_timestampMs, default, value);
    }

    /// <summary>Finishes writing the snapshot, which is durable on return.</summary>
    public void Complete()
    {
        if (!_batch.IsEmpty)
            Flush();
        WriteControl(batch => _format.AppendSnapshotFooter(batch, _timestampMs));
        _part.Finish();
        _onComplete(_part, new SnapshotInfo(Id, LengthBytes, _timestampMs, _voters));
    }

    private void WriteControl(Action<RecordBatchBuilder> fill)
    {
        Begin(isControl: true);
        fill(_batch);
        Flush();
    }

    private void Begin(bool isControl)
    {
        _batch.Clear();
        (_batch.IsControl, _batch.BaseOffset, _batch.LeaderEpoch) = (isControl, _nextOffset, Id.Epoch);
    }

    private void Flush()
    {
        _nextOffset = _batch.NextOffset;
        _part.Append(_batch.Build().Span);
    }

    public void Dispose()
    {
        _batch.Dispose();
        _part.Dispose();
    }
}

/// <summary>
/// The temporary file of an incomplete snapshot, which the next startup deletes. Not thread-safe. The owner either passes it to the store,
/// or disposes it to delete the file.
/// </summary>
internal sealed class SnapshotPart : IDisposable
{
    private readonly IDisk _disk;
    private IDiskFile? _file;
    private uint _checksum;

    public SnapshotPart(IDisk disk, string path, OffsetAndEpoch id)
    {
        (_disk, Path, Id) = (disk, path, id);
        _file = disk.Recreate(path);
    }

    public string Path { get; }

    public OffsetAndEpoch Id { get; }

    public long LengthBytes { get; private set; }

    /// <summary>True once the store has renamed the file, so that disposing does not delete it.</summary>
    public bool IsAdopted { get; set; }

    public void Append(ReadOnlySpan<byte> bytes)
    {
        Invariant.Check(_file is not null);
        _file.Write(LengthBytes, bytes);
        LengthBytes += bytes.Length;
        _checksum = Crc32C.Append(_checksum, bytes);
    }

    /// <summary>
    /// Flushes the file and verifies it by reading it back, because it will replace log records. On return the content is durable, but the
    /// directory entry is not.
    /// </summary>
    public void Finish()
    {
        Invariant.Check(_file is not null);
        _file.Flush();
        _file.CheckContent(Path, LengthBytes, _checksum);
        _file.Dispose();
        _file = null;
    }

    public void Dispose()
    {
        _file?.Dispose();
        _file = null;
        if (IsAdopted)
            return;
        IsAdopted = true;
        try
        {
            _disk.DeleteFile(Path);
        }
        catch (IOException)
        {
            // The next startup deletes it.
        }
    }
}
