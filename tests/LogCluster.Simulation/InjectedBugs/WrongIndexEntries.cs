using System.Buffers.Binary;
using LogCluster.Storage.Disk;

namespace LogCluster.Simulation.InjectedBugs;

/// <summary>
/// Index entries point too far ahead: an entry of an offset index has the position of the next one, and an entry of a time index has a
/// later offset. Lookups that use them miss records.
/// </summary>
internal sealed class WrongIndexEntries(IDisk disk, string extension) : DiskDecorator(disk)
{
    private const int OffsetEntryBytes = 8;
    private const int TimeEntryBytes = 12;

    protected override void Write(string path, IDiskFile file, long offset, ReadOnlySpan<byte> source)
    {
        if (!DataFiles.Has(path, extension) || DataFiles.IsMetadata(path))
        {
            file.Write(offset, source);
            return;
        }

        var entries = source.ToArray();
        if (extension == ".index")
            ShiftPositions(entries);
        else
            ShiftOffsets(entries);
        file.Write(offset, entries);
    }

    /// <summary>Each entry gets the position of the next one.</summary>
    private static void ShiftPositions(Span<byte> entries)
    {
        for (var at = 0; at + OffsetEntryBytes < entries.Length; at += OffsetEntryBytes)
            entries.Slice(at + OffsetEntryBytes + sizeof(int), sizeof(int)).CopyTo(entries[(at + sizeof(int))..]);
    }

    /// <summary>Each entry but the last gets the offset of the next one, minus one so that the offsets still grow.</summary>
    private static void ShiftOffsets(Span<byte> entries)
    {
        for (var at = 0; at + TimeEntryBytes < entries.Length; at += TimeEntryBytes)
        {
            var next = BinaryPrimitives.ReadInt32BigEndian(entries[(at + TimeEntryBytes + sizeof(long))..]);
            BinaryPrimitives.WriteInt32BigEndian(entries[(at + sizeof(long))..], next - 1);
        }
    }
}
