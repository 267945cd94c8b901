using System.Buffers.Binary;

namespace LogCluster.Storage.Journals;

/// <summary>
/// Recovers what it can from a journal frame whose checksum does not match. Any damage to the padding, which is most of a small frame, is
/// repairable because the padding's content is known. So is one flipped bit elsewhere, which the checksum locates.
/// </summary>
internal static class FrameRepair
{
    /// <summary>Repairs the bytes after a frame's length field in place. If it returns false, their content is undefined.</summary>
    public static bool TryRepair(byte[] frame) => TryRestorePadding(frame) || TryFlipBit(frame);

    private static bool TryRestorePadding(byte[] frame)
    {
        // Damaged padding may look like more entries, so it may start after any entry in the last block.
        foreach (var start in JournalFrame.ReadEntries(frame, out _).Select(entry => (int)entry.Position + entry.LengthBytes))
        {
            var fillBytes = frame.Length - start - JournalFrame.EntryBytesMin;
            if (fillBytes is < 0 or >= DirectWriter.BlockBytes)
                continue;
            var found = frame[start..];
            frame.AsSpan(start).Clear();
            BinaryPrimitives.WriteInt32BigEndian(frame.AsSpan(frame.Length - fillBytes - sizeof(int)), fillBytes);
            if (JournalFrame.IsSound(frame))
                return true;
            found.CopyTo(frame, start);
        }

        return false;
    }

    private static bool TryFlipBit(byte[] frame)
    {
        var stored = BinaryPrimitives.ReadUInt32BigEndian(frame.AsSpan(JournalFrame.CrcAt));
        var body = frame.AsSpan(JournalFrame.HeaderBytes);
        if (Crc32C.FindFlippedBit(stored, JournalFrame.Checksum(frame), body.Length) is not { } bit)
            return false;
        if (bit / 8 < body.Length)
            body[(int)(bit / 8)] ^= (byte)(1 << (int)(bit % 8));
        // A torn write may look like a flipped bit, but it also breaks the entries or the checksums of their batches.
        var entries = JournalFrame.ReadEntries(frame, out var isComplete);
        return isComplete && entries.TrueForAll(entry => AreIntact(frame.AsSpan((int)entry.Position, entry.LengthBytes)));
    }

    private static bool AreIntact(ReadOnlySpan<byte> bytes)
    {
        var batches = new RecordBatchEnumerator(bytes);
        while (batches.MoveNext())
        {
            if (!batches.Current.IsCrcValid())
                return false;
        }

        return batches.Position == bytes.Length;
    }

    /// <summary>Returns the plausible appends in a frame that is beyond repair, so that their offsets are not reused.</summary>
    public static IEnumerable<JournalEntry> FindLostEntries(byte[] frame) =>
        JournalFrame
            .ReadEntries(frame, out _)
            .Where(entry => entry.From >= 0 && entry.End - entry.From is > 0 and <= int.MaxValue)
            .Where(entry => !ContradictsEnd(frame.AsSpan((int)entry.Position, entry.LengthBytes), entry.End))
            .Select(entry => entry with { IsLost = true });

    private static bool ContradictsEnd(ReadOnlySpan<byte> bytes, long end)
    {
        var batches = new RecordBatchEnumerator(bytes);
        var found = end;
        while (batches.MoveNext())
            found = batches.Current.Header.NextOffset;
        return batches.Position == bytes.Length && found != end;
    }
}
