using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Records;
using LogCluster.Simulation.Scenarios;
using LogCluster.Storage;

namespace LogCluster.Simulation.Clusters;

/// <summary>Changes the metadata log of a stopped node, as another program would.</summary>
public static class StoppedMetadataLog
{
    private static readonly TopicPartition Name = new("__cluster_metadata", 0);

    public static long EndOffsetOf(SimulatedNode machine)
    {
        using var log = Open(machine);
        return log.LogEndOffset;
    }

    /// <summary>Appends one batch in the last epoch, and flushes it.</summary>
    public static void Append(SimulatedNode machine, params IEnumerable<IMetadataRecord> records)
    {
        var timeMs = SimulatedWorld.Epoch.ToUnixTimeMilliseconds();
        using var log = Open(machine);
        using var batch = new RecordBatchBuilder();
        foreach (var record in records)
            batch.Append(timeMs, default, MetadataRecordCodec.Write(record));
        Invariant.Check(log.AppendAsLeader(batch.Build(), log.LeaderEpochs.Latest, AppendOrigin.Coordinator, timeMs).Succeeded);
        log.Close();
    }

    private static PartitionLog Open(SimulatedNode machine) =>
        PartitionLog.Open(machine.Disk, $"{SimulatedBroker.DataDirectory}/{Name}", Name, LogConfig.Default, new LogOpenOptions());
}
