using System.Globalization;
using System.Net;
using LogCluster.Admin.Nodes;

namespace LogCluster.Admin.Health;

/// <summary>Checks whether a cluster is configured to survive failures and prevent unauthorized access. Pure.</summary>
public static class ProductionChecklist
{
    /// <summary>The highest acceptable disk usage. A fuller disk has no room for the partitions of a lost broker.</summary>
    public const double DiskPercentMax = 80;

    /// <summary>The minimum number of replicas or nodes. With three copies, a majority is left while one node is down.</summary>
    internal const int CopiesMin = 3;

    private const int InSyncMin = 2;

    private static readonly string[] TemporaryFolders = ["/tmp/", "/var/tmp/", "/dev/shm/", "/run/"];

    private static readonly (string Key, int Min)[] Defaults =
    [
        ("default.replication.factor", CopiesMin),
        ("min.insync.replicas", InSyncMin),
        ("offsets.topic.replication.factor", CopiesMin),
        ("transaction.state.log.replication.factor", CopiesMin),
        ("share.coordinator.state.topic.replication.factor", CopiesMin),
    ];

    /// <summary>
    /// Returns whether a checklist item is only a recommendation, which a well-configured cluster may deliberately ignore.
    /// </summary>
    public static bool IsAdvice(this ChecklistItem point) =>
        point is ChecklistItem.Racks or ChecklistItem.Backup or ChecklistItem.AutoCreate or ChecklistItem.MutualTls;

    /// <summary>
    /// Lists the resources that fail a checklist item, or the actual count for an item that requires a minimum. Empty if the item passes.
    /// </summary>
    public static List<string> FaultsOf(ChecklistItem point, ClusterFacts cluster)
    {
        var faults = point switch
        {
            ChecklistItem.Health => cluster.UnhealthyAreas,
            ChecklistItem.Controllers => cluster.VoterCount < CopiesMin ? [$"{cluster.VoterCount}"] : [],
            ChecklistItem.Brokers => cluster.Brokers.Count < CopiesMin ? [$"{cluster.Brokers.Count}"] : [],
            ChecklistItem.Addresses => Brokers(broker => IsLoopback(broker.Info.Address.Host)),
            ChecklistItem.Racks => NeedsRacks(cluster) ? Brokers(broker => !broker.HasRack) : [],
            ChecklistItem.RackSpread => cluster.Concentrated.Select(partition => partition.Topic),
            ChecklistItem.Outages => cluster.HarmfulOutages,
            ChecklistItem.Defaults => cluster.Brokers.SelectMany(LowDefaultsOf),
            ChecklistItem.Replicas => Topics(topic => topic.ReplicaCount < CopiesMin),
            ChecklistItem.MinIsr => Topics(topic => topic.MinInSync < InSyncMin || topic.MinInSync >= topic.ReplicaCount),
            ChecklistItem.Elections => Topics(topic => topic.AllowsUncleanElection)
                .Concat(Brokers(broker => broker.IsOn(ClusterFacts.UncleanKey))),
            ChecklistItem.AutoCreate => Brokers(broker => broker.IsOn("auto.create.topics.enable") && !broker.RequiresAcls),
            ChecklistItem.Directories => Disks(disk =>
                TemporaryFolders.Any(folder => $"{disk.Path}/".StartsWith(folder, StringComparison.Ordinal))
            ),
            ChecklistItem.Disks => Disks(disk => disk.UsedPercent > DiskPercentMax),
            ChecklistItem.Tls => Listeners((broker, name) => broker.ProtocolOf(name) is not ("SSL" or "SASL_SSL")),
            ChecklistItem.Logins => Listeners((broker, name) => broker.ProtocolOf(name) is not ("SSL" or "SASL_SSL" or "SASL_PLAINTEXT")),
            ChecklistItem.MutualTls => Listeners((broker, name) => broker.ProtocolOf(name) == "SSL" && !broker.RequiresCertificate(name)),
            ChecklistItem.Acls => Brokers(broker => !broker.RequiresAcls),
            ChecklistItem.Metrics => Brokers(broker => !broker.HasMetrics),
            ChecklistItem.Backup => cluster.Backup switch
            {
                null or { Address: "" } => ["missing"],
                { IsLate: true } => ["late"],
                { LacksCredentials: true } => ["without a key"],
                _ => [],
            },
            _ => throw new ArgumentOutOfRangeException(nameof(point)),
        };
        return [.. faults.Distinct(StringComparer.Ordinal)];

        IEnumerable<string> Brokers(Func<BrokerFacts, bool> fails) =>
            cluster.Brokers.Where(fails).Select(broker => $"broker {broker.Info.Id}");
        IEnumerable<string> Topics(Func<TopicFacts, bool> fails) => cluster.Topics.Where(fails).Select(topic => topic.Name);
        IEnumerable<string> Disks(Func<LogDirectoryInfo, bool> fails) =>
            cluster.Directories.Where(fails).Select(disk => $"{disk.Path} of broker {disk.Broker}");
        IEnumerable<string> Listeners(Func<BrokerFacts, string, bool> fails) =>
            cluster.Brokers.SelectMany(broker => broker.Listeners.Where(name => fails(broker, name)));
    }

    /// <summary>
    /// Returns whether every broker should have a rack: there are more than three brokers, or some already have a rack. With three brokers,
    /// each has a replica regardless of racks.
    /// </summary>
    private static bool NeedsRacks(ClusterFacts cluster) =>
        cluster.Brokers.Count > CopiesMin || cluster.Brokers.Any(broker => broker.HasRack);

    private static IEnumerable<string> LowDefaultsOf(BrokerFacts broker) =>
        Defaults
            .Where(wanted => int.TryParse(broker[wanted.Key], CultureInfo.InvariantCulture, out var value) && value < wanted.Min)
            .Select(wanted => $"{wanted.Key}={broker[wanted.Key]}");

    private static bool IsLoopback(string host) =>
        host == "localhost" || (IPAddress.TryParse(host, out var address) && IPAddress.IsLoopback(address));
}

/// <summary>The items of docs/operate/production-checklist.md, in document order.</summary>
public enum ChecklistItem
{
    Health,
    Controllers,
    Brokers,
    Addresses,
    Racks,
    RackSpread,
    Outages,
    Defaults,
    Replicas,
    MinIsr,
    Elections,
    AutoCreate,
    Directories,
    Disks,
    Tls,
    Logins,
    MutualTls,
    Acls,
    Metrics,
    Backup,
}
