using System.Globalization;
using LogCluster.Metadata.Images;

namespace LogCluster.QueueService.Topologies;

/// <summary>The RabbitMQ limits of users and virtual hosts. Each counts across the whole cluster.</summary>
internal static class AmqpLimits
{
    public const string Connections = "max-connections";
    public const string Channels = "max-channels";
    public const string Queues = "max-queues";

    /// <summary>Returns a limit; null if it is not set or negative.</summary>
    public static long? Find(MetadataImage image, CatalogKey key) =>
        image.Acls.Catalog.Find(key) is { } entry && ValueOf(entry) is >= 0 and var limit ? limit : null;

    public static long ValueOf(CatalogEntry limit) => long.Parse(limit.Values[0], CultureInfo.InvariantCulture);
}
