using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Records;
using LogCluster.Simulation;
using LogCluster.Storage;

namespace LogCluster.Broker.Tests.Support;

/// <summary>Writes metadata as another program would have done.</summary>
internal static class MetadataLogs
{
    public static FeatureLevelRecord OwnLevel(short level, short metadataVersion = MetadataVersions.Newest) =>
        new()
        {
            Name = MetadataVersions.FeatureName,
            FeatureLevel = metadataVersion,
            OwnLevel = level,
        };

    /// <summary>Stores a catalog entry without the management API.</summary>
    public static async Task StoreAsync(BrokerNode node, CatalogEntry entry)
    {
        var request = new AlterAmqpCatalogRequest { Records = [MetadataRecordCodec.Write(entry.ToRecord())] };
        Assert.True((await node.Services!.Controller.AlterAmqpCatalogAsync(request, node.Services.Metadata.Current)).IsSuccess);
    }

    /// <summary>Appends to the metadata log of a stopped node whose directory is <c>/data</c>.</summary>
    public static void Append(SimulatedNode machine, IMetadataRecord record)
    {
        var partition = new TopicPartition("__cluster_metadata", 0);
        using var log = PartitionLog.Open(machine.Disk, $"/data/{partition}", partition, LogConfig.Default, new LogOpenOptions());
        using var batch = new RecordBatchBuilder();
        batch.Append(Batches.FirstTimestampMs, default, MetadataRecordCodec.Write(record));
        Assert.True(
            log.AppendAsLeader(batch.Build(), log.LeaderEpochs.Latest, AppendOrigin.Coordinator, Batches.FirstTimestampMs).Succeeded
        );
    }
}
