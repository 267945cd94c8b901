using LogCluster.Admin.Configs;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Nodes;
using LogCluster.Protocol.Rpc;

namespace LogCluster.Admin.Health;

/// <summary>Checks of controllers, brokers and their disks.</summary>
public static class NodeChecks
{
    private static readonly TimeSpan RenewalTimeMin = TimeSpan.FromDays(14);

    public static async Task<(Finding? Summary, List<Finding> Problems)> ControllersAsync(AdminClient admin)
    {
        if (await admin.Cluster.Quorum.TryDescribeAsync() is { } quorum)
            return (Describe(quorum), Silent(quorum));
        if (!admin.Cluster.Gaps.HasNoController)
            return (new Finding.ControllersUnknown(), []);
        var controllers = await admin.Controllers.ProbeAsync();
        var missing = controllers.Where(controller => !controller.Responds).ToList();

        List<Finding> problems =
        [
            new Finding.NoActiveController(controllers.Count - missing.Count, controllers.Count),
            .. missing.Select(controller => new Finding.ControllerSilent(controller)),
        ];
        // A recovery can destroy data, so silence is not enough. One controller must respond, or a firewall may refuse for all of them.
        if (missing.Count < controllers.Count && missing.Count(controller => controller.Refuses) * 2 >= controllers.Count)
            problems.Add(new Finding.MajorityLost());
        else if (missing.Count * 2 >= controllers.Count)
            problems.Add(new Finding.MajorityUnreachable());
        return (null, problems);
    }

    private static Finding.QuorumLed Describe(QuorumInfo quorum)
    {
        var late = LaterThan(quorum, QuorumInfo.ResponseSecondsMax);
        var count = quorum.Partition.CurrentVoters.Count;
        return new Finding.QuorumLed(quorum.Partition.LeaderId, quorum.Partition.LeaderEpoch, count, late);
    }

    private static List<Finding> Silent(QuorumInfo quorum) => LaterThan(quorum, QuorumInfo.SilenceSecondsMax);

    private static List<Finding> LaterThan(QuorumInfo quorum, double seconds) =>
        [
            .. quorum
                .Partition.CurrentVoters.Select(voter => (Id: voter.ReplicaId, Silence: quorum.SecondsSinceFetch(voter.ReplicaId)))
                .Where(voter => voter.Id != quorum.Partition.LeaderId && !(voter.Silence <= seconds))
                .OrderBy(voter => voter.Id)
                .Select(voter => new Finding.ControllerLate(voter.Id, voter.Silence)),
        ];

    /// <summary>
    /// Finds brokers that are running but unreachable from this client: they have fetched the metadata log since the connection failed.
    /// </summary>
    internal static async Task<IReadOnlySet<int>> FindRunningElsewhereAsync(Cluster cluster)
    {
        if (cluster.Gaps.RunningElsewhere is { } known)
            return known;
        var silent = await cluster.Probes.FindSilentAsync();
        if (silent.Count == 0 || !await cluster.Quorum.HasControllerAsync())
            return new HashSet<int>();
        await Task.Delay(TimeSpan.FromSeconds(QuorumInfo.ResponseSecondsMax), cluster.Time);
        var quorum = await cluster.Quorum.TryDescribeAsync();
        return cluster.Gaps.RunningElsewhere = silent
            .Where(id => id != cluster.Gaps.WrongAddress?.Broker && quorum?.SecondsSinceFetch(id) < QuorumInfo.ResponseSecondsMax)
            .ToHashSet();
    }

    public static async Task<(Finding? Summary, List<Finding> Problems)> BrokersAsync(AdminClient admin)
    {
        var elsewhere = await FindRunningElsewhereAsync(admin.Cluster);
        var brokers = await admin.Nodes.DescribeBrokersAsync();
        var known = brokers.Select(broker => broker.Info.Id.Value).ToHashSet();
        var withReplicas = (await admin.Cluster.DescribeAsync(null, withHidden: true))
            .Topics.Values.SelectMany(topic => topic.Partitions)
            .SelectMany(partition => partition.Replicas)
            .ToHashSet();
        var missing = withReplicas.Except(known).Order();
        var former = await admin.Nodes.FindFormerBrokersAsync(
            brokers.Where(broker => !withReplicas.Contains(broker.Info.Id.Value)),
            TimeSpan.FromSeconds(QuorumInfo.SilenceSecondsMax)
        );
        var stranded = await Task.WhenAll(
            brokers
                .Where(broker => broker is { Responds: true, IsFenced: false })
                .Select(broker => FindStrandedAsync(admin.Cluster, broker.Info.Id))
        );
        return (
            new Finding.BrokersInService(brokers.Count - former.Count, former),
            [
                .. brokers
                    .Where(broker => (broker.IsFenced || !broker.Responds) && !former.Contains(broker.Info.Id.Value))
                    .Select(broker =>
                        admin.Cluster.Gaps.WrongAddress is { } wrong && wrong.Broker == broker.Info.Id.Value
                            ? (Finding)new Finding.WrongAddress(wrong)
                        : !broker.IsFenced && elsewhere.Contains(broker.Info.Id.Value) ? new Finding.UnreachableFromHere(broker.Info)
                        : new Finding.BrokerOutOfService(broker)
                    ),
                .. missing.Select(id => new Finding.BrokerUnregistered(id)),
                .. stranded.SelectMany(found => found).DistinctBy(found => (found.Listener, found.GivenAddress)),
            ]
        );
    }

    private static async Task<List<Finding.ClientStranded>> FindStrandedAsync(Cluster cluster, NodeId broker)
    {
        try
        {
            var connection = await cluster.ConnectAsync(broker);
            var result = await connection.Rpc.CallAsync(RpcCalls.ListStrandedClients, new());
            if (result.Response?.Clients is not { Count: > 0 } clients)
                return [];
            var settings = await ConfigClient
                .ReadAllAsync(connection, ResourceName.Broker(broker), "logcluster.gateway.listeners")
                .IfAllowedAsync();
            var gateways = settings?.FirstOrDefault()?.Value?.Split(',', StringSplitOptions.TrimEntries) ?? [];
            return clients.ConvertAll(one => new Finding.ClientStranded(
                one.Host,
                one.Listener,
                one.GivenAddress,
                gateways.Contains(one.Listener, StringComparer.OrdinalIgnoreCase)
            ));
        }
        catch (IOException)
        {
            // A silent broker is a finding of its own.
            return [];
        }
    }

    /// <summary>Finds the brokers that have suspended deletion because of their clock. Kafka brokers never do.</summary>
    public static async Task<(Finding? Summary, List<Finding> Problems)> ClocksAsync(Cluster cluster)
    {
        var brokers = (await cluster.DescribeAsync([])).Brokers.Keys.Except(await cluster.Probes.FindSilentAsync());
        var findings = await Task.WhenAll(brokers.Select(id => CheckClockAsync(cluster, new(id))));
        return (findings.OfType<Finding.DeletionDeferred>().FirstOrDefault(), [.. findings.OfType<Finding.ClockUntrusted>()]);
    }

    private static async Task<Finding?> CheckClockAsync(Cluster cluster, NodeId broker)
    {
        var result = await (await cluster.ConnectAsync(broker)).Rpc.CallAsync(RpcCalls.DescribeClock, new());
        return result.Response switch
        {
            { Problem: { } problem } clock => new Finding.ClockUntrusted(broker, problem, clock.IsAlone),
            { Deferral: { } reason } => new Finding.DeletionDeferred(broker, reason),
            _ => null,
        };
    }

    public static async Task<(Finding? Summary, List<Finding> Problems)> DisksAsync(AdminClient admin, double percentMax)
    {
        var directories = await admin.Directories.DescribeAsync();
        var problems = new List<Finding>();
        foreach (var directory in directories)
        {
            if (directory.HasFailed)
                problems.Add(new Finding.DiskFailed(directory));
            else if (directory.UsedPercent > percentMax)
                problems.Add(new Finding.DiskFull(directory) { QueueTopics = await FindQueueTopicsAsync(admin, directory) });
            if (directory.DamagedJournal is { } journal)
                problems.Add(new Finding.JournalDamaged(directory.Broker, journal));
            if (directory.Logs.Where(log => log.WasTruncated).Select(log => log.Partition).ToList() is [_, ..] truncated)
                problems.Add(new Finding.LogsTruncated(directory.Broker, truncated));
            if (directory.Logs.Where(log => log.IsRefetching).Select(log => log.Partition).ToList() is [_, ..] refetching)
                problems.Add(new Finding.ReplicasRefetching(directory.Broker, refetching));
            problems.AddRange(
                directory
                    .Logs.Where(log => log.Damage is not null)
                    .Select(log => new Finding.LogDamaged(log.Partition, directory.Broker, log.Damage!.Value.Offset, log.Damage.Value.File))
            );
        }

        var fullest = directories.Max(directory => directory.UsedPercent);
        problems.AddRange(BucketChecks.FindProblems(directories));
        return (new Finding.DisksInOrder(directories.Count, fullest, BucketChecks.RemoteBytesOf(directories)), problems);
    }

    /// <summary>
    /// Checks the expiry of the brokers' TLS certificates. A short-lived certificate is reported only in the last quarter of its lifetime.
    /// </summary>
    public static async Task<(Finding? Summary, List<Finding> Problems)> CertificatesAsync(Cluster cluster)
    {
        var silent = await cluster.Probes.FindSilentAsync();
        var (expiries, problems) = (new List<DateTimeOffset>(), new List<Finding>());
        foreach (var broker in (await cluster.DescribeAsync([])).Brokers.Values.Where(broker => !silent.Contains(broker.Id.Value)))
        {
            // An older connection would not show a renewed certificate.
            using var connection = await cluster.Connections.OpenAsync(cluster.AddressOf(broker), cluster.Timeout);
            var certificate = connection.Certificate;
            Invariant.Check(certificate is not null);
            expiries.Add(certificate.NotAfter);
            var left = certificate.NotAfter - cluster.Time.GetUtcNow();
            if (left < RenewalTimeMin && left < (certificate.NotAfter - certificate.NotBefore) / 4)
                problems.Add(new Finding.CertificateExpiring(broker.Id, certificate.NotAfter));
        }

        return (expiries.Count == 0 ? null : new Finding.CertificatesValid(expiries.Min()), problems);
    }

    private static async Task<List<string>> FindQueueTopicsAsync(AdminClient admin, LogDirectoryInfo directory)
    {
        var topics = directory.Logs.Select(log => log.Partition.Topic).Distinct(StringComparer.Ordinal);
        var classified = await admin.Configs.ClassifyAsync(topics).IfAllowedAsync() ?? [];
        return [.. classified.Where(topic => topic.Kind.IsOfQueue()).Select(topic => topic.Name)];
    }
}
