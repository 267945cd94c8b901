using System.Text;
using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Core.Wire;
using LogCluster.Records;
using LogCluster.Replication;
using LogCluster.Replication.Snapshots;
using LogCluster.Storage.Checkpoints;
using Microsoft.Win32.SafeHandles;

namespace LogCluster.StateMachines.Tests;

/// <summary>An in-memory replicated log. The test controls its commits, leadership and failures.</summary>
internal sealed class TestLog : IReplicatedLog
{
    private readonly List<(long BaseOffset, byte[] Bytes)> _batches = [];

    public TopicPartition TopicPartition { get; } = new("state", 0);

    public LeaderEpoch LeaderEpoch { get; set; } = new(1);

    public bool IsLeader { get; set; } = true;

    public bool TakesAppends { get; set; } = true;

    /// <summary>True when every append is committed at once.</summary>
    public bool CommitsAtOnce { get; set; } = true;

    /// <summary>The next append throws it.</summary>
    public IOException? NextFailure { get; set; }

    public int BatchBytesMax { get; set; } = int.MaxValue;

    public long LogStartOffset { get; set; }

    public long LogEndOffset { get; private set; }

    public OffsetMonitor HighWatermark { get; } = new(TimeProvider.System);

    /// <summary>The number of records in each batch, in the order of the appends.</summary>
    public List<int> BatchSizes { get; } = [];

    public long? TryAppend(Memory<byte> batch)
    {
        if (!IsLeader)
            return null;
        if (!TakesAppends)
            throw new IOException("Too few replicas are in sync.");
        if (NextFailure is { } failure)
        {
            NextFailure = null;
            throw failure;
        }

        var baseOffset = LogEndOffset;
        var count = 0;
        foreach (var view in new RecordBatchEnumerator(batch.Span))
            count += view.Header.RecordCount;
        _batches.Add((baseOffset, batch.ToArray()));
        BatchSizes.Add(count);
        LogEndOffset += count;
        if (CommitsAtOnce)
            Commit(LogEndOffset);
        return baseOffset;
    }

    public ILogSnapshots? Snapshots { get; set; }

    /// <summary>Appends one batch as another leader would.</summary>
    public void AppendAsLeader(params string[] values)
    {
        using var batch = new RecordBatchBuilder { BaseOffset = LogEndOffset };
        foreach (var value in values)
            batch.Append(1_000, default, Encoding.UTF8.GetBytes(value));
        var wasLeader = IsLeader;
        IsLeader = true;
        TryAppend(batch.Build());
        IsLeader = wasLeader;
    }

    public void Commit(long offset) => HighWatermark.Advance(offset);

    /// <summary>Drops uncommitted records, as a follower does under a new leader.</summary>
    public void Truncate()
    {
        _batches.RemoveAll(batch => batch.BaseOffset >= HighWatermark.Current);
        LogEndOffset = HighWatermark.Current;
    }

    /// <summary>Flips a bit in the last byte of the batch that holds the offset.</summary>
    public void Damage(long offset) => _batches.FindLast(batch => batch.BaseOffset <= offset).Bytes[^1] ^= 1;

    /// <summary>True when the files of the log are gone.</summary>
    public bool IsUnreadable { get; set; }

    public CompactionMark Mark { get; private set; } = CompactionMark.None;

    /// <summary>Just before a read of this offset, a compaction removes its batch and all earlier batches.</summary>
    public long? CompactsAt { get; set; }

    public IByteRegion? Read(long offset, int bytesMax)
    {
        ObjectDisposedException.ThrowIf(IsUnreadable, this);
        if (offset == CompactsAt)
        {
            _batches.RemoveAll(batch => batch.BaseOffset <= offset);
            Mark = new(offset + 1, Id: 1);
        }

        var at = Math.Max(0, _batches.FindLastIndex(batch => batch.BaseOffset <= offset));
        return offset >= LogEndOffset ? null : new Region(_batches[at].Bytes);
    }

    /// <summary>The header of the batch that holds the offset.</summary>
    public RecordBatchHeader HeaderAt(long offset)
    {
        RecordBatchHeader.TryRead(_batches.FindLast(batch => batch.BaseOffset <= offset).Bytes, out var header);
        return header;
    }

    private sealed class Region(byte[] bytes) : IByteRegion
    {
        public int Length => bytes.Length;

        public void CopyTo(int offset, Span<byte> destination) => bytes.AsSpan(offset, destination.Length).CopyTo(destination);

        public SafeFileHandle? LendFile(out long position)
        {
            position = 0;
            return null;
        }

        public void ReturnFile() => throw new InvalidOperationException("memory lends no file");

        public void Dispose() { }
    }
}
