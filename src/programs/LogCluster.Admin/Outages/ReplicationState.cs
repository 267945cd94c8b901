using System.Globalization;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Moves.Planning;

namespace LogCluster.Admin.Outages;

/// <summary>The nodes and partitions on which an outage is rehearsed. Immutable.</summary>
/// <param name="Voters">The controller quorum; empty if the cluster has none, as with ZooKeeper.</param>
public sealed record ReplicationState(
    IReadOnlyList<BrokerPlace> Brokers,
    IReadOnlyList<PartitionLayout> Partitions,
    IReadOnlyList<VoterAtStop> Voters
)
{
    private const string MinInSyncKey = "min.insync.replicas";
    private const string UncleanKey = "unclean.leader.election.enable";

    /// <summary>The maximum lag of a voter that counts as caught up. Controllers fetch the metadata log at least twice a second.</summary>
    private const long LagMsMax = 3_000;

    /// <summary>The topics whose settings the user may not read. Their <c>min.insync.replicas</c> counts as 1.</summary>
    public IReadOnlyList<string> Unreadable { get; init; } = [];

    /// <summary>Reads the state of any Kafka-compatible cluster; null if it has no active controller.</summary>
    public static async Task<ReplicationState?> TryReadAsync(AdminClient admin)
    {
        var quorum = await admin.Cluster.Quorum.TryDescribeAsync();
        if (quorum is null && admin.Cluster.Gaps.HasNoController)
            return null;
        var brokers = await admin.Nodes.DescribeBrokersAsync();
        var topics = (await admin.Cluster.DescribeAsync(null, withHidden: true)).Topics;
        return await WithSettingsAsync(admin, topics.Values, [.. brokers.Select(BrokerPlace.Of)], VotersOf(quorum));
    }

    internal static async Task<ReplicationState> WithSettingsAsync(
        AdminClient admin,
        IReadOnlyCollection<TopicInfo> topics,
        IReadOnlyList<BrokerPlace> brokers,
        IReadOnlyList<VoterAtStop> voters
    )
    {
        var settings = (await admin.Configs.ReadTopicsAsync(topics.Select(topic => topic.Name), MinInSyncKey, UncleanKey)).ToDictionary(
            setting => (setting.Topic, setting.Key),
            setting => setting.Value
        );
        var partitions =
            from topic in topics
            let minInSync = int.Parse(settings.GetValueOrDefault((topic.Name, MinInSyncKey), "1"), CultureInfo.InvariantCulture)
            let allowsUnclean = bool.Parse(settings.GetValueOrDefault((topic.Name, UncleanKey), "false"))
            from place in topic.Places
            select new PartitionLayout(place.Id, place.Info.Leader, IdsOf(place.Info.Replicas), IdsOf(place.Info.InSync), minInSync)
            {
                AllowsUncleanElection = allowsUnclean,
            };
        return new(brokers, [.. partitions], voters)
        {
            Unreadable = [.. topics.Select(topic => topic.Name).Where(topic => !settings.ContainsKey((topic, MinInSyncKey)))],
        };
    }

    internal static NodeId[] IdsOf(IEnumerable<int> nodes) => [.. nodes.Select(id => new NodeId(id))];

    private static List<VoterAtStop> VotersOf(QuorumInfo? quorum)
    {
        var voters = quorum?.Partition.CurrentVoters ?? [];
        // The clock of the leader, which has its own log.
        var wallClockMs = voters.Select(voter => voter.LastCaughtUpTimestamp).DefaultIfEmpty().Max();
        return voters.ConvertAll(voter => new VoterAtStop(
            new NodeId(voter.ReplicaId),
            wallClockMs - voter.LastCaughtUpTimestamp <= LagMsMax
        ));
    }
}
