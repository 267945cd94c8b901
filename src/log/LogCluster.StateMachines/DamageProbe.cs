using LogCluster.Records;
using LogCluster.Replication;

namespace LogCluster.StateMachines;

/// <summary>
/// Finds the first readable offset after a damaged part of a log. Reads enter a segment through its offset index, so the probe succeeds
/// only from the next index entry on.
/// </summary>
internal static class DamageProbe
{
    /// <summary>
    /// Returns the first readable offset after <paramref name="damaged"/>, or <paramref name="upToOffset"/> if there is none.
    /// </summary>
    public static long NextReadable(IReplicatedLog log, long damaged, long upToOffset)
    {
        long distance = 1;
        while (damaged + distance < upToOffset && !CanRead(log, damaged + distance))
            distance *= 2;
        var (unreadable, readable) = (damaged + (distance / 2), Math.Min(damaged + distance, upToOffset));
        while (readable - unreadable > 1)
        {
            var middle = unreadable + ((readable - unreadable) / 2);
            if (CanRead(log, middle))
                readable = middle;
            else
                unreadable = middle;
        }

        return readable;
    }

    private static bool CanRead(IReplicatedLog log, long offset)
    {
        try
        {
            using var region = log.Read(offset, bytesMax: 1);
            if (region is null)
                return false;
            var bytes = new byte[region.Length];
            region.CopyTo(0, bytes);
            return RecordBatchView.TryRead(bytes, out var batch) == BatchReadStatus.Complete
                && batch.IsCrcValid()
                && batch.LastOffset >= offset;
        }
        catch (InvalidDataException)
        {
            return false;
        }
    }
}
