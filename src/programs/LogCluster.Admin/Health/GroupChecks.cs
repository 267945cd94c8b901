using LogCluster.Admin.Amqp;
using LogCluster.Admin.Configs;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Diagnosis;
using LogCluster.Admin.Groups;
using LogCluster.Protocol.Rpc;
using LogCluster.Rules.Diagnosis;

namespace LogCluster.Admin.Health;

/// <summary>Warns about groups that are paused or have a problem status. It does not wait for further samples.</summary>
internal static class GroupChecks
{
    /// <summary>
    /// The number of consumer groups without members that are diagnosed. A cluster may have thousands of abandoned groups.
    /// </summary>
    private const int InactiveDiagnosedMax = 500;

    /// <summary>The number of those that get their own warning.</summary>
    private const int InactiveWarningsMax = 5;

    /// <summary>The usage of a group memory pool that deserves a warning. A node deletes idle groups from 75 % on.</summary>
    private const int MemoryPercentMax = 80;

    public static async Task<(Finding? Summary, List<Finding> Problems)> RunAsync(AdminClient admin, CancellationToken cancellation)
    {
        var groups = await admin.Groups.ListAsync();
        var active = groups.Where(group => group.State is not ("Empty" or "Dead")).ToList();

        var problems = await PartitionChecks.UncheckedAsync(admin, CoordinatorKind.Group);
        problems.AddRange(await FindFullPoolsAsync(admin.Cluster));
        var inactive = InactiveGroups.Order(
            groups.Except(active).Where(group => group.Type != "share"),
            group => group.UsedAtMs,
            group => group.LossRank
        );
        var undiagnosed = inactive.Skip(InactiveDiagnosedMax).ToList();
        var (described, gaps) = await admin.Cluster.WithGapsAsync(() =>
            admin.Groups.FindManyAsync([.. groups.Except(undiagnosed).Select(group => group.Group)])
        );
        var isUnserved = gaps.OfflineStates.ToLookup(state => state.Kind == OfflineKind.UnservedGroup);
        admin.Cluster.Gaps.Add(gaps with { OfflineStates = [.. isUnserved[false]] });
        var unlisted = gaps.OfflineStates.Where(state => state.Kind == OfflineKind.GroupCoordinator).Select(state => state.Name).ToList();
        if (unlisted.Count > 0)
            problems.Add(new Finding.GroupsUnlisted([.. unlisted.Order(StringComparer.Ordinal)]));
        if (isUnserved[true].Any())
            problems.Add(new Finding.GroupsUnserved([.. isUnserved[true].Select(state => state.Name).Order(StringComparer.Ordinal)]));
        problems.AddRange(
            from one in described
            where one.DifferingSubscriptions is { Count: > 0 }
            select new Finding.SubscriptionsDiffer(one.Group, one.DifferingSubscriptions!)
        );
        var queues = described.FindAll(group => group.IsQueue);
        problems.AddRange(await OwnerChecks.RunAsync(admin, queues.Select(queue => ResourceName.Group(queue.Group))));
        foreach (var queue in queues)
        {
            if (
                (await admin.Commits.OfAsync([queue]))[0]
                    .Values.Select(offset => offset.Queue?.WaitReason)
                    .FirstOrDefault(reason => reason is not null) is
                { } obstacle
            )
                problems.Add(new Finding.MessagesWait(ResourceName.Group(queue.Group), obstacle));
        }

        foreach (
            var group in await admin.Groups.FindManyAsync([
                .. active.Where(group => group.State == "NotReady").Select(group => group.Group),
            ])
        )
            problems.Add(new Finding.TopologyNotReady(group.Group, [.. (await admin.Cluster.DescribeAsync(group.Subscribed)).Errors.Keys]));

        var diagnosed = await new GroupDiagnosis(admin, cancellation).RunAsync(described, observation: TimeSpan.Zero);
        problems.AddRange(WarningsOf(diagnosed, inactive));
        var declared = await TryListQueuesAsync(admin);
        problems.AddRange(await SubscriptionChecks.RunAsync(admin, declared));
        problems.AddRange(await DeadLetterChecks.RunAsync(admin));
        problems.AddRange(await RetentionChecks.RunAsync(admin, diagnosed));
        // AMQP consumers are not group members.
        var consumed = declared.Where(queue => queue.Figures.Consumers > 0).Select(queue => queue.Group).ToHashSet(StringComparer.Ordinal);
        problems.AddRange(
            from queue in declared
            where queue is { IsOrphaned: true, Figures.Ready: > 0 }
            select new Finding.DeadLettersOrphaned(queue.Name, queue.Vhost, queue.Figures.Ready!.Value)
        );
        var activeCount = active.Union(groups.Where(group => consumed.Contains(group.Group))).Count();
        return (
            new Finding.GroupsCounted(groups.Count, activeCount, diagnosed.Count(group => group.Status.Condition == Condition.Behind))
            {
                UndiagnosedCount = undiagnosed.Count,
            },
            problems
        );
    }

    /// <summary>Warns about each group with a problem, but summarizes the inactive groups beyond the first few.</summary>
    /// <param name="inactive">The consumer groups without members, in the order of <see cref="InactiveGroups"/>.</param>
    private static List<Finding> WarningsOf(List<DiagnosedGroup> diagnosed, List<GroupInfo> inactive)
    {
        var unwell = diagnosed.FindAll(group => group.Status.Condition >= Condition.Held);
        var summarized = inactive
            .Select(group => group.Group)
            .Intersect(unwell.Select(group => group.Description.Group), StringComparer.Ordinal)
            .Skip(InactiveWarningsMax)
            .ToList();
        List<Finding> warnings =
        [
            .. unwell
                .ExceptBy(summarized, group => group.Description.Group, StringComparer.Ordinal)
                .Select(group => new Finding.GroupUnwell(group)),
        ];
        if (summarized.Count > 0)
            warnings.Add(new Finding.InactiveGroupsUnwell(summarized, IsComplete: inactive.Count <= InactiveDiagnosedMax));
        return warnings;
    }

    /// <summary>Finds the brokers whose group memory pool is nearly full. Kafka and older brokers report no pool.</summary>
    private static async Task<IEnumerable<Finding>> FindFullPoolsAsync(Cluster cluster)
    {
        var brokers = (await cluster.DescribeAsync([])).Brokers.Keys.Except(await cluster.Probes.FindSilentAsync());
        return (await Task.WhenAll(brokers.Select(id => CheckAsync(new(id))))).OfType<Finding>();

        async Task<Finding?> CheckAsync(NodeId broker)
        {
            try
            {
                var result = await (await cluster.ConnectAsync(broker)).Rpc.CallAsync(RpcCalls.DescribeGroupMemory, new());
                return
                    result.Response is { LimitBytes: > 0 } pool
                    && pool.UsedBytes * 100 / pool.LimitBytes is >= MemoryPercentMax and var percent
                    ? new Finding.GroupMemoryFull(broker, (int)percent, pool.LimitBytes)
                    : null;
            }
            catch (IOException)
            {
                // A silent broker is a finding of its own.
                return null;
            }
        }
    }

    private static async Task<List<AmqpQueueRow>> TryListQueuesAsync(AdminClient admin)
    {
        try
        {
            return await new ManagementClient(admin.Cluster).QueuesAsync(host: null);
        }
        catch (Exception e) when (e is AdminException or IOException)
        {
            // An unavailable queue service must not hide the findings about the groups.
            return [];
        }
    }
}
