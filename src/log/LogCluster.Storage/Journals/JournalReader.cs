using System.Buffers.Binary;
using System.Numerics;

namespace LogCluster.Storage.Journals;

/// <summary>Reads a file of the journal after a crash. Repairs damaged frames in memory, or skips them. Used once.</summary>
/// <param name="isLast">Whether this is the latest file, which alone may end in a torn write.</param>
internal sealed class JournalReader(IDiskFile file, long firstFrame, int syncMarker, bool isLast)
{
    /// <summary>How much of a damaged range is searched for the offsets of lost entries.</summary>
    private const int SearchedBytesMax = 32 << 20;

    private static int WindowBytes => Knob.Of(1 << 16, min: 2 * sizeof(int));

    private readonly long _fileBytes = file.Length;

    /// <summary>The lowest valid number for the next frame.</summary>
    public long NextFrame { get; private set; } = firstFrame;

    /// <summary>The position after the last valid frame. A crash may leave an incomplete one there.</summary>
    public long EndPosition { get; private set; }

    public bool HasTornEnd => EndPosition < _fileBytes;

    /// <summary>True if a frame is beyond repair, and a valid frame or another file follows it.</summary>
    public bool IsDamaged { get; private set; }

    public IEnumerable<JournalEntry> Read()
    {
        while (EndPosition < _fileBytes)
        {
            var sound = ReadFrame(EndPosition);
            if ((sound ?? RepairFrame(EndPosition)) is not { } frame)
            {
                var next = FindFrame(EndPosition);
                if (next is null && isLast)
                    yield break;
                foreach (var lost in ReadLostEntries(EndPosition, next ?? _fileBytes))
                    yield return lost;
                (EndPosition, IsDamaged) = (next ?? _fileBytes, true);
                continue;
            }

            var entries = JournalFrame.ReadEntries(frame, out var isComplete);
            Invariant.Check(isComplete);
            foreach (var entry in entries)
            {
                yield return sound is null
                    ? entry with
                    {
                        Repaired = frame.AsMemory((int)entry.Position, entry.LengthBytes),
                    }
                    : entry with
                    {
                        Position = EndPosition + entry.Position,
                    };
            }

            NextFrame = JournalFrame.ReadHeader(frame.AsSpan(0, JournalFrame.HeaderBytes), syncMarker)!.Value.Number + 1;
            EndPosition += frame.Length;
        }
    }

    /// <summary>Reads and repairs the damaged frame at a position; null if that is impossible. Frame numbers are consecutive.</summary>
    private byte[]? RepairFrame(long position)
    {
        Span<byte> header = stackalloc byte[JournalFrame.HeaderBytes];
        if (file.Read(position, header) < header.Length || CountWrongBits(header) > 1)
            return null;
        var stored = BinaryPrimitives.ReadInt32BigEndian(header[JournalFrame.LengthAt..]);
        foreach (var length in Enumerable.Range(0, 32).Select(bit => stored ^ (1 << bit)).Prepend(stored))
        {
            if (length <= 0 || length > Math.Min(_fileBytes - position, Array.MaxLength) - header.Length)
                continue;
            var frame = new byte[header.Length + length];
            file.Read(position, frame);
            BinaryPrimitives.WriteInt32BigEndian(frame, syncMarker);
            BinaryPrimitives.WriteInt64BigEndian(frame.AsSpan(JournalFrame.NumberAt), NextFrame);
            BinaryPrimitives.WriteInt32BigEndian(frame.AsSpan(JournalFrame.LengthAt), length);
            if (JournalFrame.IsSound(frame) || (length == stored && FrameRepair.TryRepair(frame)))
                return frame;
        }

        return null;
    }

    /// <summary>Counts the bits in which a header's sync marker and frame number differ from those of the next frame.</summary>
    private int CountWrongBits(ReadOnlySpan<byte> header) =>
        BitOperations.PopCount((uint)(BinaryPrimitives.ReadInt32BigEndian(header) ^ syncMarker))
        + BitOperations.PopCount((ulong)(BinaryPrimitives.ReadInt64BigEndian(header[JournalFrame.NumberAt..]) ^ NextFrame));

    private IEnumerable<JournalEntry> ReadLostEntries(long from, long to)
    {
        var bytes = new byte[Math.Min(to - from, SearchedBytesMax)];
        if (file.Read(from, bytes) < JournalFrame.HeaderBytes)
            return [];
        // Otherwise the bytes may be from the former use of a recycled file.
        var isOwn =
            BinaryPrimitives.ReadInt32BigEndian(bytes) == syncMarker
            || BinaryPrimitives.ReadInt64BigEndian(bytes.AsSpan(JournalFrame.NumberAt)) == NextFrame;
        return isOwn ? FrameRepair.FindLostEntries(bytes) : [];
    }

    /// <summary>Reads the frame at a position; null if there is no valid one.</summary>
    private byte[]? ReadFrame(long position)
    {
        Span<byte> header = stackalloc byte[JournalFrame.HeaderBytes];
        if (file.Read(position, header) < header.Length || JournalFrame.ReadHeader(header, syncMarker) is not var (number, entriesBytes))
            return null;
        if (number < NextFrame || entriesBytes > _fileBytes - position - header.Length)
            return null;
        var frame = new byte[header.Length + entriesBytes];
        return file.Read(position, frame) == frame.Length && JournalFrame.IsSound(frame) ? frame : null;
    }

    private long? FindFrame(long position)
    {
        var window = new byte[WindowBytes];
        Span<byte> wanted = stackalloc byte[sizeof(int)];
        BinaryPrimitives.WriteInt32BigEndian(wanted, syncMarker);
        while (true)
        {
            var bytes = window.AsSpan(0, file.Read(position, window));
            if (bytes.IndexOf(wanted) is >= 0 and var at)
            {
                if (ReadFrame(position + at) is not null)
                    return position + at;
                position += at + 1;
            }
            else if (bytes.Length < window.Length)
            {
                return null;
            }
            else
            {
                // The sync marker may begin in this window and end in the next one.
                position += bytes.Length - wanted.Length;
            }
        }
    }
}
