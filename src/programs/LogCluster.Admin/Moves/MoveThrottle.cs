using System.Globalization;
using LogCluster.Admin.Configs;
using LogCluster.Admin.Moves.Planning;
using LogCluster.Admin.Topics;

namespace LogCluster.Admin.Moves;

/// <summary>
/// Limits how fast brokers copy the replicas that move (KIP-73): a rate for each broker, and a list of replicas for each topic. Replicas
/// that are in sync are never slowed down. An interrupted run leaves its limits, and the next one replaces or removes them.
/// </summary>
/// <param name="bytesPerSecond">For each broker and direction; null for no limit.</param>
public sealed class MoveThrottle(AdminClient admin, long? bytesPerSecond)
{
    private const string EveryReplica = "*";
    private const string LeaderReplicas = "leader.replication.throttled.replicas";
    private const string FollowerReplicas = "follower.replication.throttled.replicas";

    private static readonly string[] RateKeys = ["leader.replication.throttled.rate", "follower.replication.throttled.rate"];

    /// <summary>True if this run removed the limits of moves that it resumed.</summary>
    public bool HasLiftedLimits { get; private set; }

    /// <summary>Replaces the throttles of an earlier run with those of this run.</summary>
    /// <param name="resumed">
    /// The moves in progress that this run waits for. Without a rate they lose their limits, and the other moves keep theirs.
    /// </param>
    public async Task ReplaceLimitsAsync(IReadOnlyList<MoveUnderWay> underWay, IEnumerable<MoveUnderWay> resumed)
    {
        if (bytesPerSecond is not { } rate)
        {
            await LiftLimitsAsync(resumed);
            await RemoveLimitsAsync(underWay);
            return;
        }

        await ChangeBrokersAsync(key => new ConfigChange(key, ConfigChange.SetOperation, rate.ToString(CultureInfo.InvariantCulture)));
        await LimitAsync([], underWay);
    }

    /// <summary>Updates the throttles after reassignments are cancelled. Does nothing if they were not throttled.</summary>
    public async Task OnCancelledAsync(IEnumerable<MoveUnderWay> cancelled)
    {
        await LiftLimitsAsync(cancelled);
        if (HasLiftedLimits)
            await RemoveLimitsAsync(await admin.Reassignments.ListAsync());
    }

    private async Task LiftLimitsAsync(IEnumerable<MoveUnderWay> moves)
    {
        var partitions = moves.ToLookup(move => move.Partition.Topic, move => $"{move.Partition.Partition}", StringComparer.Ordinal);
        if (partitions.Count == 0)
            return;
        foreach (var key in new[] { LeaderReplicas, FollowerReplicas })
        {
            foreach (var setting in await admin.Configs.ReadTopicsAsync(partitions.Select(topic => topic.Key), key))
            {
                var pairs = setting.Value.Split(',', StringSplitOptions.TrimEntries);
                var kept = pairs.Where(pair => !partitions[setting.Topic].Contains(pair.Split(':')[0], StringComparer.Ordinal)).ToList();
                if (kept.Count == pairs.Length)
                    continue;
                var change =
                    kept.Count > 0
                        ? new ConfigChange(key, ConfigChange.SetOperation, string.Join(',', kept))
                        : new ConfigChange(key, ConfigChange.DeleteOperation, null);
                await admin.Configs.ApplyAsync(ResourceName.Topic(setting.Topic), [change], validateOnly: false);
                HasLiftedLimits = true;
            }
        }
    }

    /// <summary>Throttles the reassignments that are starting or already in progress.</summary>
    public async Task LimitAsync(IEnumerable<ReplicaMove> beginning, IEnumerable<MoveUnderWay> underWay)
    {
        if (bytesPerSecond is null)
            return;
        var all = beginning
            .Select(move => new MoveUnderWay(move.Partition.Id, [.. move.Partition.Replicas, .. move.Adding], [.. move.Adding], []))
            .Concat(underWay)
            .Where(move => move.Adding.Count > 0);
        var topics = all.GroupBy(move => move.Partition.Topic, StringComparer.Ordinal).ToList();
        // Without topics that were deleted meanwhile, and those that somebody limits as a whole.
        var settings = (await admin.Configs.ReadTopicsAsync(topics.Select(topic => topic.Key), LeaderReplicas, FollowerReplicas)).ToLookup(
            setting => setting.Topic,
            setting => setting.Value,
            StringComparer.Ordinal
        );
        foreach (
            var topic in topics.Where(topic =>
                settings.Contains(topic.Key) && !settings[topic.Key].Contains(EveryReplica, StringComparer.Ordinal)
            )
        )
        {
            await admin.Configs.ApplyAsync(
                ResourceName.Topic(topic.Key),
                [
                    new ConfigChange(LeaderReplicas, ConfigChange.SetOperation, Pairs(topic, move => move.Replicas.Except(move.Adding))),
                    new ConfigChange(FollowerReplicas, ConfigChange.SetOperation, Pairs(topic, move => move.Adding)),
                ],
                validateOnly: false
            );
        }
    }

    private static string Pairs(IEnumerable<MoveUnderWay> moves, Func<MoveUnderWay, IEnumerable<int>> brokersOf) =>
        string.Join(
            ',',
            moves.SelectMany(move => brokersOf(move).Select(id => $"{move.Partition.Partition}:{id}")).Distinct(StringComparer.Ordinal)
        );

    /// <summary>
    /// Removes the per-replica throttles, unless another run is still moving replicas and will remove them later. Topic-wide throttles set
    /// by others are retained, as are the broker rates if this run set none.
    /// </summary>
    public async Task RemoveLimitsAsync(IReadOnlyList<MoveUnderWay> underWay)
    {
        if (underWay.Count > 0)
            return;
        var topics = (await admin.Cluster.DescribeAsync(null, withHidden: true)).Topics.Keys;
        var limited = (await admin.Configs.ReadTopicsAsync(topics, LeaderReplicas, FollowerReplicas))
            .Where(config => config.Value is not ("" or EveryReplica))
            .Select(config => config.Topic)
            .Distinct(StringComparer.Ordinal)
            .ToList();
        foreach (var topic in limited)
        {
            await admin.Configs.ApplyAsync(
                ResourceName.Topic(topic),
                [new(LeaderReplicas, ConfigChange.DeleteOperation, null), new(FollowerReplicas, ConfigChange.DeleteOperation, null)],
                validateOnly: false
            );
        }

        if (bytesPerSecond is not null || HasLiftedLimits || limited.Count > 0)
            await ChangeBrokersAsync(key => new ConfigChange(key, ConfigChange.DeleteOperation, null));
    }

    private async Task ChangeBrokersAsync(Func<string, ConfigChange> change)
    {
        foreach (var broker in (await admin.Nodes.DescribeBrokersAsync()).Where(broker => !broker.IsFenced && broker.Responds))
            await admin.Configs.ApplyAsync(ResourceName.Broker(broker.Info.Id), [.. RateKeys.Select(change)], validateOnly: false);
    }
}
