using System.Buffers.Binary;
using LogCluster.Core.Wire;

namespace LogCluster.Storage.Journals;

/// <summary>
/// The on-disk unit of the journal: the entries that one flush makes durable. The header contains a sync marker, the frame number, the
/// length and a CRC-32C of the rest. Each entry contains a log's previous end offset and the batches appended there; an entry without
/// batches is a truncation. An entry without a topic pads the frame to whole blocks. A <em>flush mark</em> states that a log's segments are
/// durable up to an offset. Its topic has a prefix that no topic name contains, so every release can skip it. Requires the journal's locks.
/// </summary>
internal sealed class JournalFrame(long number, int capacityBytes = 512) : IDisposable
{
    public const int HeaderBytes = 20;

    public const int NumberAt = 4;
    public const int LengthAt = 12;
    public const int CrcAt = 16;

    /// <summary>The size of an entry with an empty topic name and no batches.</summary>
    public const int EntryBytesMin = 42;

    private const char FlushMarkPrefix = '/';

    private static readonly byte[] Zeros = new byte[DirectWriter.BlockBytes];

    private readonly Dictionary<IJournaledLog, JournaledEnd> _ends = [];
    private WireWriter? _bytes;

    public long Number => number;

    public bool IsEmpty => _bytes is null;

    public int SizeBytes => _bytes?.Position ?? 0;

    /// <summary>The logs with appends or truncations in this frame, each with its end offset after its last entry.</summary>
    public IReadOnlyDictionary<IJournaledLog, JournaledEnd> Ends => _ends;

    /// <summary>Adds an entry for a log's append or truncation to this frame.</summary>
    /// <param name="batches">The appended batches; empty for a truncation.</param>
    public void Add(IJournaledLog log, long from, long end, ReadOnlySpan<byte> batches)
    {
        Invariant.Check(batches.IsEmpty ? from == end : from < end);
        Write(log.Partition.Topic, log, from, end, batches);
        _ends[log] = new JournaledEnd(end, batches.IsEmpty || (_ends.TryGetValue(log, out var known) && known.IsTruncated));
    }

    /// <summary>Adds a flush mark for a log's recovery point to this frame.</summary>
    public void AddFlushMark(IJournaledLog log, long offset) => Write(FlushMarkPrefix + log.Partition.Topic, log, offset, offset, []);

    private void Write(string topic, IJournaledLog log, long from, long end, ReadOnlySpan<byte> batches)
    {
        if (_bytes is null)
        {
            _bytes = new WireWriter(capacityBytes);
            _bytes.WriteInt32(0);
            _bytes.WriteInt64(number);
            _bytes.WriteInt64(0);
        }

        _bytes.WriteString(topic);
        _bytes.WriteInt32(log.Partition.Partition);
        _bytes.WriteUuid(log.TopicId ?? Uuid.Zero);
        _bytes.WriteInt64(from);
        _bytes.WriteInt64(end);
        _bytes.WriteBytes(batches);
    }

    /// <summary>
    /// Pads the frame to whole blocks, so that the next frame rewrites no acknowledged block. Call it after the last entry.
    /// </summary>
    public void Pad(int blockBytes)
    {
        Invariant.Check(_bytes is not null && blockBytes <= Zeros.Length);
        if (_bytes.Position % blockBytes == 0)
            return;
        var fillBytes = (blockBytes - ((_bytes.Position + EntryBytesMin) % blockBytes)) % blockBytes;
        _bytes.WriteRaw(Zeros.AsSpan(0, EntryBytesMin - sizeof(int)));
        _bytes.WriteBytes(Zeros.AsSpan(0, fillBytes));
    }

    /// <summary>Fills in the header, and returns the frame's bytes.</summary>
    /// <param name="syncMarker">
    /// The first bytes of each frame in a file, which recovery searches for after corrupt data. It is random, so that neither a frame
    /// inside a client's record nor a frame from the former use of a recycled file is replayed.
    /// </param>
    public ReadOnlySpan<byte> Seal(int syncMarker)
    {
        Invariant.Check(_bytes is not null);
        _bytes.PatchInt32(0, syncMarker);
        _bytes.PatchInt32(LengthAt, _bytes.Position - HeaderBytes);
        _bytes.PatchInt32(CrcAt, (int)Checksum(_bytes.WrittenSpan));
        return _bytes.WrittenSpan;
    }

    public static uint Checksum(ReadOnlySpan<byte> frame) => Crc32C.Append(Crc32C.Compute(frame[..CrcAt]), frame[HeaderBytes..]);

    /// <summary>Parses a frame header, and returns the frame number and the size of its entries; null if no frame starts here.</summary>
    public static (long Number, int EntriesBytes)? ReadHeader(ReadOnlySpan<byte> header, int syncMarker) =>
        header.Length == HeaderBytes
        && BinaryPrimitives.ReadInt32BigEndian(header) == syncMarker
        && BinaryPrimitives.ReadInt32BigEndian(header[LengthAt..]) is > 0 and var length
            ? (BinaryPrimitives.ReadInt64BigEndian(header[NumberAt..]), length)
            : null;

    public static bool IsSound(ReadOnlySpan<byte> frame) => BinaryPrimitives.ReadUInt32BigEndian(frame[CrcAt..]) == Checksum(frame);

    /// <summary>
    /// Decodes the entries of a journal frame, up to the first malformed entry. Their positions are relative to the frame.
    /// </summary>
    /// <param name="isComplete">Whether the entries fill the frame exactly.</param>
    public static List<JournalEntry> ReadEntries(ReadOnlyMemory<byte> frame, out bool isComplete)
    {
        var entries = new List<JournalEntry>();
        var reader = new WireReader(frame[HeaderBytes..]);
        while (reader.Remaining > 0)
        {
            var topic = reader.ReadString();
            var partition = new TopicPartition(topic.TrimStart(FlushMarkPrefix), reader.ReadInt32());
            var (topicId, from, end) = (reader.ReadUuid(), reader.ReadInt64(), reader.ReadInt64());
            var batches = reader.ReadBytes();
            if (reader.Failed || partition.Topic.Length == 0)
                continue;
            var isBatch = RecordBatchHeader.TryRead(batches.Span, out var first) == BatchReadStatus.Complete;
            entries.Add(
                new JournalEntry(partition, topicId, from, end, HeaderBytes + reader.Position - batches.Length, batches.Length)
                {
                    Epoch = isBatch ? first.LeaderEpoch : LeaderEpoch.None,
                    IsFlushMark = topic.StartsWith(FlushMarkPrefix),
                }
            );
        }

        isComplete = !reader.Failed;
        return entries;
    }

    public void Dispose() => _bytes?.Dispose();
}

/// <summary>A log's end offset after its last entry in a frame, and whether the frame contains a truncation of that log.</summary>
internal readonly record struct JournaledEnd(long Offset, bool IsTruncated);

/// <summary>
/// A journal entry: an append that advanced a log's end offset from <paramref name="From"/> to <paramref name="End"/>, a truncation, or a
/// flush mark.
/// </summary>
/// <param name="Position">The byte position of the batches in the journal file.</param>
/// <param name="LengthBytes">The size of the batches; 0 for a truncation.</param>
internal readonly record struct JournalEntry(TopicPartition Partition, Uuid TopicId, long From, long End, long Position, int LengthBytes)
{
    /// <summary>The leader epoch of the first batch.</summary>
    public LeaderEpoch Epoch { get; init; }

    /// <summary>The batches of a repaired frame, which the file does not contain; otherwise null.</summary>
    public ReadOnlyMemory<byte>? Repaired { get; init; }

    /// <summary>Whether the entry is from a frame beyond repair. It then only shows that its log has reached <see cref="End"/>.</summary>
    public bool IsLost { get; init; }

    /// <summary>Whether the entry only states that the log's segments were flushed up to <see cref="End"/>.</summary>
    public bool IsFlushMark { get; init; }
}
