using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Records;
using LogCluster.Replication.Snapshots;
using LogCluster.Rules;
using LogCluster.Storage;

namespace LogCluster.Node.Quorum;

/// <summary>Reads the metadata of a stopped node: its newest snapshot and all records after it, committed or not.</summary>
public static class StoppedMetadata
{
    /// <summary>
    /// Builds the metadata image from a stopped node's files. Throws <see cref="InvalidDataException"/> for a record that this version
    /// cannot read.
    /// </summary>
    public static MetadataImage Read(PartitionLog log, SnapshotStore snapshots)
    {
        var builder = new MetadataImageBuilder();
        ForEach(log, snapshots, null, record => builder.Apply(MetadataRecordCodec.Reveal(record)));
        return builder.Build(log.LogEndOffset);
    }

    /// <summary>
    /// Reads the latest level of each feature, without decoding other records. A corrupt log gives an empty result, and is left to the
    /// node's regular readers.
    /// </summary>
    public static SortedDictionary<string, short> ReadLevels(PartitionLog log, SnapshotStore snapshots)
    {
        var levels = new SortedDictionary<string, short>(StringComparer.Ordinal);
        try
        {
            ForEach(log, snapshots, MetadataRecordType.FeatureLevelRecord, record =>
            {
                var level = (FeatureLevelRecord)record;
                levels[level.Name] = level.FeatureLevel;
                if (level.OwnLevel >= 0)
                    levels[SupportedFeatures.Own.Name] = level.OwnLevel;
            });
        }
        catch (Exception e) when (e is IOException or InvalidDataException)
        {
            levels.Clear();
        }

        return levels;
    }

    /// <summary>Visits the records of the newest snapshot, then the log records after it.</summary>
    /// <param name="only">Null for records of all types.</param>
    private static void ForEach(PartitionLog log, SnapshotStore snapshots, MetadataRecordType? only, Action<IMetadataRecord> apply)
    {
        var startOffset = 0L;
        if (snapshots.Newest is { Id.Offset: > 0 } newest)
        {
            using var reader = snapshots.OpenReader(newest);
            while (reader.MoveNext())
                Apply(reader.Batch, 0, only, apply);
            startOffset = newest.Id.Offset;
        }

        using var cursor = new LogCursor(log, startOffset);
        while (cursor.MoveNext())
        {
            if (!cursor.Header.IsControl)
                Apply(cursor.View, startOffset, only, apply);
        }

        if (cursor.Error != ErrorCode.None)
            throw new InvalidDataException(
                $"The metadata log in {log.Directory} cannot be read at offset {cursor.NextOffset}: {cursor.Error}."
            );
    }

    private static void Apply(in RecordBatchView batch, long startOffset, MetadataRecordType? only, Action<IMetadataRecord> apply)
    {
        using var records = new RecordReader(batch);
        while (records.MoveNext())
        {
            var record = records.Current;
            if (record.Offset < startOffset || (only is { } type && !MetadataRecordFrame.HasType(record.Value.Span, type)))
                continue;
            apply(
                MetadataRecordFrame.Read(record.Value.ToArray(), out _, out var error)
                    ?? throw new InvalidDataException($"The metadata record at offset {record.Offset} cannot be read: {error}.")
            );
        }
    }
}
