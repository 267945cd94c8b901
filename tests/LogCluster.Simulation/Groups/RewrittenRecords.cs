using LogCluster.Records;
using LogCluster.Simulation.Disk;
using LogCluster.Simulation.InjectedBugs;
using LogCluster.Simulation.Scenarios;
using LogCluster.Storage.Disk;

namespace LogCluster.Simulation.Groups;

/// <summary>
/// The log of a coordinator that appends wrong records. Before a start, it rewrites each record in the last segments of
/// <c>__consumer_offsets</c>. Null omits a record and leaves a gap at its offset.
/// </summary>
internal sealed class RewrittenRecords(RewrittenRecords.Rewrite rewrite) : StorageBug
{
    /// <param name="key">Null for a record without a key.</param>
    /// <param name="value">Null for a tombstone.</param>
    public delegate (byte[]? Key, byte[]? Value)? Rewrite(byte[]? key, byte[]? value);

    public override void BeforeStart(SimulatedDisk disk)
    {
        foreach (var path in GroupFiles.LastSegments(disk).ToList())
        {
            using var file = disk.Open(path, DiskOpen.Existing);
            var bytes = GroupFiles.Read(file);
            var rewritten = new List<byte>();
            foreach (var (at, size) in GroupFiles.Batches(bytes))
                rewritten.AddRange(Rewritten(bytes.AsSpan(at, size)));
            file.SetLength(0);
            file.Write(0, rewritten.ToArray());
        }
    }

    private byte[] Rewritten(ReadOnlySpan<byte> bytes)
    {
        RecordBatchView.TryRead(bytes, out var batch);
        if (batch.Header.IsControl || !batch.IsCrcValid())
            return bytes.ToArray();
        using var builder = new RecordBatchBuilder
        {
            BaseOffset = batch.BaseOffset,
            LeaderEpoch = batch.Header.LeaderEpoch,
            BaseSequence = batch.Header.BaseSequence,
            LastOffset = batch.Header.LastOffset,
            BaseTimestampMs = batch.Header.BaseTimestampMs,
            MaxTimestampMs = batch.Header.MaxTimestampMs,
        };
        using var records = new RecordReader(batch);
        while (records.MoveNext())
        {
            var record = records.Current;
            if (rewrite(Bytes(record.Key), Bytes(record.Value)) is { } kept)
                builder.AppendAt(record.Offset, record.TimestampMs, kept.Key, kept.Value);
        }

        return builder.Build().ToArray();
    }

    private static byte[]? Bytes(NullableBytes bytes) => bytes.HasValue ? bytes.ToArray() : null;
}

/// <summary>The coordinator responds before it appends, so a crash loses the last batch of each partition.</summary>
internal sealed class LostLastBatches : StorageBug
{
    public override void BeforeStart(SimulatedDisk disk)
    {
        foreach (var path in GroupFiles.LastSegments(disk).ToList())
        {
            using var file = disk.Open(path, DiskOpen.Existing);
            if (GroupFiles.Batches(GroupFiles.Read(file)) is [.., var last])
                file.SetLength(last.At);
        }
    }
}

/// <summary>The log files of <c>__consumer_offsets</c> on a simulated disk, for bugs that change them before a start.</summary>
internal static class GroupFiles
{
    public static IEnumerable<string> LastSegments(SimulatedDisk disk)
    {
        if (!disk.DirectoryExists(SimulatedBroker.DataDirectory))
            return [];
        return disk.ListDirectories(SimulatedBroker.DataDirectory)
            .Where(name =>
                name.StartsWith("__consumer_offsets-", StringComparison.Ordinal) && !name.Contains('.', StringComparison.Ordinal)
            )
            .Select(name => DataFiles.Files(disk, $"{SimulatedBroker.DataDirectory}/{name}", ".log"))
            .Where(files => files.Count > 0)
            .Select(files => files[^1]);
    }

    public static byte[] Read(IDiskFile file)
    {
        var bytes = new byte[file.Length];
        file.Read(0, bytes);
        return bytes;
    }

    /// <summary>The position and size of each complete batch.</summary>
    public static List<(int At, int Size)> Batches(ReadOnlySpan<byte> bytes)
    {
        var batches = new List<(int, int)>();
        for (var at = 0; RecordBatchView.TryRead(bytes[at..], out var batch) == BatchReadStatus.Complete; at += batch.SizeBytes)
            batches.Add((at, batch.SizeBytes));
        return batches;
    }

    public static bool IsCommit(in RecordView record) =>
        record.Key.Span.Length >= 2 && record.Key.Span[0] == 0 && record.Key.Span[1] is 0 or 1;
}
