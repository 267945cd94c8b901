using LogCluster.Admin.Configs;
using LogCluster.Admin.Exchanges;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;

namespace LogCluster.Admin.Health;

/// <summary>Finds exchanges with overdue, undelivered messages.</summary>
internal static class ExchangeChecks
{
    private const long LateMs = 60_000;

    /// <summary>Checks each exchange. The summary is null if the cluster has none.</summary>
    public static async Task<(Finding? Summary, List<Finding> Problems)> RunAsync(AdminClient admin)
    {
        var (client, problems) = (new ExchangeClient(admin), new List<Finding>());
        var (exchanges, silent) = (await client.FindAsync(), await admin.Cluster.Probes.FindSilentAsync());
        // Another check reports partitions without a leader.
        foreach (
            var exchange in exchanges.Where(exchange => !exchange.Topic.Partitions.Any(partition => partition.IsOfflineWithout(silent)))
        )
        {
            var status = await client.DescribeAsync(exchange);
            var reasons = status is { Obstacles: [], LateMs: > LateMs }
                ? [WaitReason.Other($"it is {status.LateMs / 1000} s behind, because of a backlog, a quota or an open transaction")]
                : status.WaitReasons;
            problems.AddRange(reasons.Select(reason => FindingOf(exchange, status, reason)));
            if (status.OwnerlessCrons > 0)
                problems.Add(new Finding.CronsOwnerless(exchange.Topic.Name, status.OwnerlessCrons));
        }

        // A RocketMQ exchange requires no owner, because each send is authorized and charged.
        var owned = exchanges.Where(exchange => !exchange.IsManaged);
        var owners = await OwnerChecks.RunAsync(admin, owned.Select(exchange => ResourceName.Topic(exchange.Topic.Name)));

        // The topic of a delayed AMQP exchange needs no owner, because its publishers are authorized and charged.
        var ownerless = owners.OfType<Finding.Ownerless>().Select(finding => finding.Work.Name);
        foreach (var topic in await admin.Configs.ClassifyAsync(ownerless.ToList()))
            owners.RemoveAll(finding => topic.Kind.IsOfQueue() && (finding as Finding.Ownerless)?.Work.Name == topic.Name);
        problems.AddRange(owners);

        return (exchanges.Count == 0 ? null : new Finding.ExchangesOnTime(exchanges.Count), problems);
    }

    /// <summary>The usual remedy for undecided messages is a dead-letter topic, which RocketMQ and AMQP exchanges cannot have.</summary>
    private static Finding FindingOf(ExchangeInfo exchange, ExchangeStatus status, WaitReason reason) =>
        (exchange.IsManaged || exchange.IsOfQueue) && reason.Code == WaitCode.Undecided
            ? new Finding.HalfMessagesUndecided(exchange.Topic.Name, status.InDoubt)
            : new Finding.MessagesWait(ResourceName.Topic(exchange.Topic.Name), reason);
}
