using System.Diagnostics.Metrics;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Rules;

namespace LogCluster.Broker.Metrics;

/// <summary>Counts the partitions that the outage of one broker or one rack would stop, once per metadata image. Thread-safe.</summary>
internal sealed class OutageMetrics(Func<NodeConfig> config)
{
    /// <summary>With fewer brokers or racks, no replica placement survives every outage.</summary>
    private const int DomainsMin = 3;

    private volatile Tuple<MetadataImage, Measurement<long>[]>? _last;

    public Measurement<long>[] Measure(MetadataImage image)
    {
        if (_last is not { } last || !ReferenceEquals(last.Item1, image))
            _last = last = new(
                image,
                [.. Count(image, "broker", broker => $"{broker.Id}"), .. Count(image, "rack", broker => broker.Rack)]
            );
        return last.Item2;
    }

    private IEnumerable<Measurement<long>> Count(MetadataImage image, string kind, Func<BrokerImage, string?> domainOf)
    {
        var domains = image
            .Brokers.Values.Where(broker => !string.IsNullOrEmpty(domainOf(broker)))
            .GroupBy(domainOf, broker => broker.Id, StringComparer.Ordinal)
            .ToList();
        if (domains.Count < DomainsMin)
            return [];
        var outages = new Dictionary<NodeId, Outage>();
        foreach (var domain in domains)
        {
            var outage = new Outage(domain.ToHashSet().Contains);
            foreach (var broker in domain)
                outages[broker] = outage;
        }

        var count = PartitionLayouts
            .Of(image, config())
            .Count(partition => partition.Replicas.Any(id => outages.GetValueOrDefault(id)?.Predict(partition).Impact > OutageImpact.None));
        return [new(count, new KeyValuePair<string, object?>("outage", kind))];
    }
}
