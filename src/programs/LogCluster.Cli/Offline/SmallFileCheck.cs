using System.Text.Json;
using LogCluster.Records;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Disk;
using LogCluster.Storage.Segments;

namespace LogCluster.Cli.Offline;

/// <summary>Verifies a data directory's metadata files, such as meta.properties, offset checkpoints and quorum-state.</summary>
internal static class SmallFileCheck
{
    public static void Properties(string directory, VerifyReport report)
    {
        var path = Path.Combine(directory, MetaProperties.FileName);
        report.Files++;
        try
        {
            if (MetaProperties.Read(PosixDisk.Instance, directory) is null)
                report.Add(path, "is missing: the directory is not formatted, or is not a data directory");
        }
        catch (InvalidDataException fault)
        {
            report.Add(path, fault.Message);
        }
    }

    public static void PartitionId(string directory, VerifyReport report)
    {
        var path = Path.Combine(directory, PartitionMetadata.FileName);
        if (!File.Exists(path))
            return;
        report.Files++;
        if (PartitionMetadata.Read(PosixDisk.Instance, directory) is null)
            report.Add(path, "has no topic id");
    }

    /// <summary>Reads and verifies an offset checkpoint file. A missing file is treated as empty, because it only slows startup.</summary>
    public static SortedDictionary<TopicPartition, long> Offsets(string path, VerifyReport report)
    {
        if (!File.Exists(path))
            return [];
        report.Files++;
        var offsets = OffsetCheckpoint.TryParse(PosixDisk.Instance.TryReadText(path) ?? "");
        if (offsets is null)
            report.Add(path, "is not a valid checkpoint: its version, its count, its checksum or a line is wrong");
        return offsets ?? [];
    }

    /// <summary>Reads the leader epoch in quorum-state; null without the file.</summary>
    public static int? QuorumEpoch(string path, VerifyReport report) => Json(path, report, "leaderEpoch");

    public static void CleanShutdown(string path, VerifyReport report) => Json(path, report, "version");

    private static int? Json(string path, VerifyReport report, string field)
    {
        if (!File.Exists(path))
            return null;
        report.Files++;
        try
        {
            using var json = JsonDocument.Parse(PosixDisk.Instance.ReadAllBytes(path));
            return json.RootElement.GetProperty(field).GetInt32();
        }
        catch (Exception damage) when (damage is JsonException or InvalidOperationException or KeyNotFoundException or FormatException)
        {
            report.Add(path, $"is not a JSON object with {field}: {damage.Message}");
            return null;
        }
    }
}

/// <summary>Checks that the header, records and footer of a metadata snapshot are readable (KIP-630).</summary>
internal static class MetadataSnapshotCheck
{
    public static void Run(DataFile file, VerifyReport report)
    {
        report.Files++;
        using var opened = PosixDisk.Instance.Open(file.FilePath, DiskOpen.ReadOnly);
        using var reader = new BatchReader(opened, 0, (int)Math.Min(opened.Length, int.MaxValue));
        var types = new List<string>();
        while (reader.MoveNext())
        {
            report.Batches++;
            if (!reader.IsCrcValid)
            {
                report.Add(file.FilePath, "the checksum of the batch is wrong", reader.Position, reader.Header.BaseOffset);
                return;
            }

            CheckBatch(file, reader, types, report);
        }

        if (reader.Status != BatchReadStatus.Complete)
            report.Add(file.FilePath, BatchFaults.Describe(opened, reader), reader.NextPosition);
        else if (
            types.Count == 0
            || types[0] != nameof(ControlRecordType.SnapshotHeader)
            || types[^1] != nameof(ControlRecordType.SnapshotFooter)
        )
            report.Add(file.FilePath, "has no header or no footer: it is incomplete");
    }

    private static void CheckBatch(DataFile file, BatchReader reader, List<string> types, VerifyReport report)
    {
        using var records = new RecordReader(reader.View);
        while (records.MoveNext())
        {
            report.Records++;
            var (key, value) = (records.Current.Key.ToArray(), records.Current.Value.ToArray());
            var decoded = reader.Header.IsControl
                ? RecordDecoder.DecodeControl(key, value)
                : RecordDecoder.Decode(Storage.Directories.LogDirectory.MetadataTopic, key, value);
            types.Add(decoded.Type);
            if (decoded.Fault is { } fault)
                report.Add(file.FilePath, fault, reader.Position, records.Current.Offset);
        }

        if (records.Fault != RecordFault.None)
            report.Add(file.FilePath, records.Fault.Describe(), reader.Position, reader.Header.BaseOffset);
    }
}
