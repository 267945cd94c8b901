using LogCluster.Admin.Configs;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Moves;
using LogCluster.Admin.Moves.Planning;
using LogCluster.Admin.Nodes;
using LogCluster.Admin.Outages;
using LogCluster.Protocol;

namespace LogCluster.Admin.Health;

/// <summary>The cluster state that <see cref="ProductionChecklist"/> evaluates. It includes only brokers in service. Immutable.</summary>
public sealed record ClusterFacts(
    IReadOnlyList<string> UnhealthyAreas,
    int VoterCount,
    IReadOnlyList<BrokerFacts> Brokers,
    IReadOnlyList<TopicFacts> Topics,
    IReadOnlyList<LogDirectoryInfo> Directories
)
{
    internal const string UncleanKey = "unclean.leader.election.enable";

    /// <summary>The backup status; null if the cluster does not report one, as on Apache Kafka.</summary>
    public BackupResponse.BackupStatus? Backup { get; init; }

    /// <summary>The partitions with more replicas in one rack than necessary.</summary>
    public IReadOnlyList<TopicPartition> Concentrated { get; init; } = [];

    /// <summary>The outages of one node or rack that would stop a partition or the controller quorum.</summary>
    public IReadOnlyList<string> HarmfulOutages { get; init; } = [];

    /// <summary>
    /// Collects the facts from a cluster. Needs DESCRIBE and DESCRIBE_CONFIGS on the cluster and its topics. Throws
    /// <see cref="AdminException"/>.
    /// </summary>
    public static async Task<ClusterFacts> ReadAsync(AdminClient admin, CancellationToken cancellation)
    {
        var brokers = new List<BrokerFacts>();
        foreach (
            var (info, _, _) in (await admin.Nodes.DescribeBrokersAsync()).Where(broker => broker is { Responds: true, IsFenced: false })
        )
        {
            var configs = await ConfigClient.ReadAllAsync(await admin.Cluster.ConnectAsync(info.Id), ResourceName.Broker(info.Id));
            brokers.Add(new(info, configs.ToDictionary(config => config.Name, config => config.Value, StringComparer.Ordinal)));
        }

        // Full disks have a point of their own.
        var health = await HealthReport.RunAsync(admin, diskPercentMax: 100, cancellation);
        var hasRacks = brokers.Exists(broker => broker.HasRack);
        var concentrated = hasRacks ? RackSpread.FindConcentrated((await LayoutReader.ReadAsync(admin)).Layout) : [];
        var outages = await ReplicationState.TryReadAsync(admin) is { } state ? new Rehearsal(state).TryEach() : null;
        return new(
            [.. health.Where(check => !check.IsHealthy).Select(check => check.Area)],
            (await admin.Cluster.Quorum.TryDescribeAsync())?.Partition.CurrentVoters.Count ?? 0,
            brokers,
            await ReadTopicsAsync(admin),
            await admin.Directories.DescribeAsync()
        )
        {
            Backup = await admin.Backups.TryDescribeAsync(),
            Concentrated = concentrated,
            HarmfulOutages = outages?.FindAll(outage => !outage.IsSafe).ConvertAll(outage => $"{outage.Scenario}") ?? ["any node"],
        };
    }

    private static async Task<List<TopicFacts>> ReadTopicsAsync(AdminClient admin)
    {
        var topics = (await admin.Cluster.DescribeAsync(null)).Topics;
        var minima = await admin.Configs.MinInSyncAsync(topics.Keys);
        var unclean = (await admin.Configs.ReadTopicsAsync(topics.Keys, UncleanKey))
            .Where(config => bool.Parse(config.Value))
            .Select(config => config.Topic)
            .ToHashSet(StringComparer.Ordinal);
        return
        [
            .. topics.Values.Select(topic => new TopicFacts(
                topic.Name,
                topic.Partitions.Min(partition => partition.Replicas.Count),
                minima.GetValueOrDefault(topic.Name, 1),
                unclean.Contains(topic.Name)
            )),
        ];
    }
}

/// <summary>A topic's replication settings. <c>ReplicaCount</c> is the lowest replication factor among its partitions.</summary>
public sealed record TopicFacts(string Name, int ReplicaCount, int MinInSync, bool AllowsUncleanElection);

/// <summary>A broker with the settings that it describes.</summary>
public sealed record BrokerFacts(BrokerInfo Info, IReadOnlyDictionary<string, string?> Settings)
{
    private const string HttpKey = "logcluster.http.listener";

    /// <summary>Returns a setting's value; empty if it has none.</summary>
    internal string this[string key] => Settings.GetValueOrDefault(key) ?? "";

    /// <summary>The names of the broker's listeners and controller listeners.</summary>
    internal IEnumerable<string> Listeners =>
        EntriesOf("listeners").Concat(EntriesOf("controller.listener.names")).Select(entry => entry[0]);

    /// <summary>Whether the broker exports metrics. An Apache Kafka broker lacks the HTTP and OTLP settings, but always has JMX.</summary>
    internal bool HasMetrics => !Settings.ContainsKey(HttpKey) || this[HttpKey].Length > 0 || this["logcluster.otlp.endpoint"].Length > 0;

    internal bool HasRack => !string.IsNullOrEmpty(Info.Rack);

    internal bool RequiresAcls => this["authorizer.class.name"].Length > 0 && !IsOn("allow.everyone.if.no.acl.found");

    internal bool IsOn(string key) => bool.TryParse(this[key], out var isOn) && isOn;

    internal string ProtocolOf(string listener) =>
        EntriesOf("listener.security.protocol.map").FirstOrDefault(entry => entry[0] == listener)?[^1] ?? listener;

    /// <summary>
    /// Returns whether a listener is known to require client certificates. False is inconclusive, because a broker may hide per-listener
    /// settings.
    /// </summary>
    internal bool RequiresCertificate(string listener) =>
        (Settings.GetValueOrDefault($"listener.name.{listener.ToLowerInvariant()}.ssl.client.auth") ?? this["ssl.client.auth"]).Equals(
            "required",
            StringComparison.OrdinalIgnoreCase
        );

    private IEnumerable<string[]> EntriesOf(string key) =>
        this[key]
            .ToUpperInvariant()
            .Split(',', StringSplitOptions.RemoveEmptyEntries)
            .Select(entry => entry.Split(':', StringSplitOptions.TrimEntries));
}
