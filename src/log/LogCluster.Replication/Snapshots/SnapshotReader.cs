using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Replication.Voters;
using LogCluster.Storage.Disk;
using LogCluster.Storage.Segments;

namespace LogCluster.Replication.Snapshots;

/// <summary>
/// Reads a snapshot batch by batch. A snapshot starts with a header record, the kraft.version and the voters, and ends with a footer record
/// (KIP-630, KIP-853). Not thread-safe; the caller disposes it. Throws <see cref="InvalidDataException"/> for a damaged or incomplete file.
/// </summary>
public sealed class SnapshotReader : IDisposable
{
    private readonly IDiskFile _file;
    private readonly BatchReader _batches;
    private readonly IQuorumRecordFormat _format;
    private readonly string _path;
    private long? _lastLogTimestampMs;
    private bool _hasFooter;

    internal SnapshotReader(IDisk disk, string path, OffsetAndEpoch id, IQuorumRecordFormat format)
    {
        (_path, _format, Id) = (path, format, id);
        _file = disk.Open(path, DiskOpen.ReadOnly);
        try
        {
            if (_file.Length > int.MaxValue)
                throw Damaged($"has {_file.Length} bytes, more than can be read");
            _batches = new BatchReader(_file, 0, (int)_file.Length);
        }
        catch
        {
            _file.Dispose();
            throw;
        }
    }

    public OffsetAndEpoch Id { get; }

    /// <summary>The timestamp of the last batch that the snapshot covers. Available after the first <see cref="MoveNext"/>.</summary>
    public long LastLogTimestampMs => _lastLogTimestampMs ?? 0;

    /// <summary>The snapshot's voter set, or null if it has none. Available after the first <see cref="MoveNext"/>.</summary>
    public VoterSet? Voters { get; private set; }

    /// <summary>Moves to the next batch of records; false at the end of a complete snapshot.</summary>
    public bool MoveNext()
    {
        while (_batches.MoveNext())
        {
            if (!_batches.IsCrcValid)
                throw Damaged($"is damaged at byte {_batches.Position}");
            if (_hasFooter)
                throw Damaged("has records after its footer");
            if (!_batches.Header.IsControl)
                return _lastLogTimestampMs is null ? throw Damaged("does not begin with a header") : true;
            ReadControlRecords(_batches.View);
        }

        if (_batches.Status != BatchReadStatus.Complete)
            throw Damaged($"is damaged at byte {_batches.NextPosition}");
        return !_hasFooter ? throw Damaged("has no footer") : false;
    }

    /// <summary>The current batch; valid until the next <see cref="MoveNext"/>.</summary>
    public RecordBatchView Batch => _batches.View;

    private void ReadControlRecords(in RecordBatchView batch)
    {
        using var records = new RecordReader(batch);
        while (records.MoveNext())
        {
            if (!ControlRecordKey.TryRead(records.Current.Key, out var key))
                throw Damaged("has a control record without a type");
            var value = records.Current.Value.Span;
            switch (key.Type)
            {
                case ControlRecordType.SnapshotHeader:
                    _lastLogTimestampMs = _format.ReadSnapshotHeader(value);
                    break;
                case ControlRecordType.KRaftVoters:
                    Voters = _format.ReadVoters(value);
                    break;
                case ControlRecordType.SnapshotFooter:
                    _hasFooter = true;
                    break;
            }
        }

        if (records.Fault != RecordFault.None || _lastLogTimestampMs is null)
            throw Damaged("does not begin with a header");
    }

    private InvalidDataException Damaged(string what) => new($"The snapshot {_path} {what}.");

    public void Dispose()
    {
        _batches.Dispose();
        _file.Dispose();
    }
}
