using System.Buffers.Binary;

namespace LogCluster.Storage.Journals;

/// <summary>Reads a file of the journal after a crash. Skips damaged frames. Used once.</summary>
internal sealed class JournalReader(IDiskFile file, long firstFrame, int syncMarker)
{
    private static int WindowBytes => Knob.Of(1 << 16, min: 2 * sizeof(int));

    private readonly long _fileBytes = file.Length;

    /// <summary>The lowest valid number for the next frame.</summary>
    public long NextFrame { get; private set; } = firstFrame;

    /// <summary>The position after the last valid frame. A crash may leave an incomplete one there.</summary>
    public long EndPosition { get; private set; }

    public bool HasTornEnd => EndPosition < _fileBytes;

    /// <summary>True if a valid frame follows a corrupt one.</summary>
    public bool IsDamaged { get; private set; }

    public IEnumerable<JournalEntry> Read()
    {
        while (true)
        {
            if (ReadFrame(EndPosition) is not { } frame)
            {
                if (FindFrame(EndPosition) is not { } next)
                    yield break;
                (EndPosition, IsDamaged) = (next, true);
                continue;
            }

            foreach (var entry in JournalFrame.ReadEntries(frame, EndPosition))
                yield return entry;
            NextFrame = JournalFrame.ReadHeader(frame.AsSpan(0, JournalFrame.HeaderBytes), syncMarker)!.Value.Number + 1;
            EndPosition += frame.Length;
        }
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
