using LogCluster.Admin.Configs;
using LogCluster.WebConsole.Sessions;

namespace LogCluster.WebConsole.Api;

/// <summary>Serves the page of one broker, also while it is down.</summary>
internal static class BrokerApi
{
    private const int ReplicasMax = 1_000;

    public static void Map(RouteGroupBuilder api)
    {
        api.MapGet("/brokers/{broker}", DescribeAsync)
            .WithSummary("Up to 1,000 replicas of a broker: those out of sync, then the largest.");
        api.MapGet("/brokers/{broker}/config", ConfigAsync).WithSummary("The settings of a broker. Secrets have no value.");
    }

    private static Task<View<BrokerDetails>> DescribeAsync(Session session, int broker, string search = "") =>
        session.ViewAsync($"broker {broker} {search}", async admin =>
        {
            var sizes = (await admin.Directories.DescribeAsync())
                .Where(disk => disk.Broker.Value == broker)
                .SelectMany(disk => disk.Logs)
                .ToLookup(log => log.Partition, log => (long?)log.Bytes);
            var replicas = (await admin.Cluster.DescribeAsync(null, withHidden: true))
                .Topics.Values.SelectMany(topic => topic.Places)
                .Where(place => place.Info.Replicas.Contains(broker))
                .Select(place => new ReplicaRow(
                    place.Id.Topic,
                    place.Id.Partition,
                    place.Info.Leader.Value == broker,
                    place.Info.InSync.Contains(broker),
                    [.. place.Info.Replicas],
                    sizes[place.Id].Max()
                ))
                .OrderBy(row => row.IsInSync)
                .ThenByDescending(row => row.Bytes)
                .ToList();
            return new BrokerDetails(
                replicas.Count,
                replicas.Count(row => row.IsLeader),
                replicas.Count(row => !row.IsInSync),
                [.. replicas.Where(row => Input.Matches($"{row.Topic}-{row.Partition}", search)).Take(ReplicasMax)]
            );
        });

    private static Task<View<ConfigRow[]>> ConfigAsync(Session session, int broker) =>
        session.ViewAsync($"broker config {broker}", admin => ConfigRow.ReadAsync(admin, ResourceName.Broker(new(broker))));
}

public sealed record BrokerDetails(int ReplicaCount, int LeaderCount, int OutOfSyncCount, ReplicaRow[] Replicas);

public sealed record ReplicaRow(string Topic, int Partition, bool IsLeader, bool IsInSync, int[] Brokers, long? Bytes);
