using System.Buffers.Binary;
using LogCluster.Core.Wire;

namespace LogCluster.Storage.Journals;

/// <summary>
/// The entries that one flush of the journal makes durable, as they are in its file. A header has sync marker, number, length and a CRC-32C
/// of everything else. An entry says where a log ended, and has the batches that were appended there; without batches it is a truncation.
/// Under the journal's locks.
/// </summary>
/// <param name="syncMarker">
/// The first bytes of each frame in a file. It is random, because a start searches for it behind damage: with a fixed one, a client could
/// hide a frame in a record.
/// </param>
internal sealed class JournalFrame(int syncMarker, long number, int capacityBytes = 512) : IDisposable
{
    public const int HeaderBytes = 20;

    private const int NumberAt = 4;
    private const int LengthAt = 12;
    private const int CrcAt = 16;

    private readonly Dictionary<IJournaledLog, JournaledEnd> _ends = [];
    private WireWriter? _bytes;

    public long Number => number;

    public bool IsEmpty => _ends.Count == 0;

    public int SizeBytes => _bytes?.Position ?? 0;

    /// <summary>The logs that have entries here, with their ends after the last one.</summary>
    public IReadOnlyDictionary<IJournaledLog, JournaledEnd> Ends => _ends;

    /// <param name="batches">Empty for a truncation.</param>
    public void Add(IJournaledLog log, long from, long end, ReadOnlySpan<byte> batches)
    {
        Invariant.Check(batches.IsEmpty ? from == end : from < end);
        if (_bytes is null)
        {
            _bytes = new WireWriter(capacityBytes);
            _bytes.WriteInt32(syncMarker);
            _bytes.WriteInt64(number);
            _bytes.WriteInt64(0);
        }

        _bytes.WriteString(log.Partition.Topic);
        _bytes.WriteInt32(log.Partition.Partition);
        _bytes.WriteUuid(log.TopicId ?? Uuid.Zero);
        _bytes.WriteInt64(from);
        _bytes.WriteInt64(end);
        _bytes.WriteBytes(batches);
        _ends[log] = new JournaledEnd(end, batches.IsEmpty || (_ends.TryGetValue(log, out var known) && known.IsTruncated));
    }

    /// <summary>The whole frame, ready to be written.</summary>
    public ReadOnlySpan<byte> Seal()
    {
        Invariant.Check(_bytes is not null);
        _bytes.PatchInt32(LengthAt, _bytes.Position - HeaderBytes);
        _bytes.PatchInt32(CrcAt, (int)Checksum(_bytes.WrittenSpan));
        return _bytes.WrittenSpan;
    }

    private static uint Checksum(ReadOnlySpan<byte> frame) => Crc32C.Append(Crc32C.Compute(frame[..CrcAt]), frame[HeaderBytes..]);

    /// <summary>The number of a frame and the length of its entries; null if no frame begins here.</summary>
    public static (long Number, int EntriesBytes)? ReadHeader(ReadOnlySpan<byte> header, int syncMarker) =>
        header.Length == HeaderBytes
        && BinaryPrimitives.ReadInt32BigEndian(header) == syncMarker
        && BinaryPrimitives.ReadInt32BigEndian(header[LengthAt..]) is > 0 and var length
            ? (BinaryPrimitives.ReadInt64BigEndian(header[NumberAt..]), length)
            : null;

    public static bool IsSound(ReadOnlySpan<byte> frame) => BinaryPrimitives.ReadUInt32BigEndian(frame[CrcAt..]) == Checksum(frame);

    /// <param name="position">Of the frame in its file.</param>
    public static List<JournalEntry> ReadEntries(ReadOnlyMemory<byte> frame, long position)
    {
        var entries = new List<JournalEntry>();
        var reader = new WireReader(frame[HeaderBytes..]);
        while (reader.Remaining > 0)
        {
            var partition = new TopicPartition(reader.ReadString(), reader.ReadInt32());
            var (topicId, from, end) = (reader.ReadUuid(), reader.ReadInt64(), reader.ReadInt64());
            var length = reader.ReadBytes().Length;
            entries.Add(new JournalEntry(partition, topicId, from, end, position + HeaderBytes + reader.Position - length, length));
        }

        Invariant.Check(!reader.Failed);
        return entries;
    }

    public void Dispose() => _bytes?.Dispose();
}

/// <summary>Where a log ended after its last entry, and whether it was truncated before.</summary>
internal readonly record struct JournaledEnd(long Offset, bool IsTruncated);

/// <summary>An entry of the journal: the log ended at <paramref name="From"/>, and then at <paramref name="End"/>.</summary>
/// <param name="Position">Where its batches are in the file.</param>
/// <param name="LengthBytes">Of the batches; 0 for a truncation.</param>
internal readonly record struct JournalEntry(TopicPartition Partition, Uuid TopicId, long From, long End, long Position, int LengthBytes);
