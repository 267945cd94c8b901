using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;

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
}
