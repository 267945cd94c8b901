using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;

namespace LogCluster.Coordinators.Groups.Classic;

/// <summary>
/// Pauses and resumes classic consumer groups. A pause triggers a rebalance, in which the coordinator replaces the leader's assignment with
/// an empty one. A <see cref="RestorePause"/> removes only the partitions of its topics.
/// </summary>
internal static class Holds
{
    public const string StreamsProtocol = "stream";

    private static readonly byte[] NoPartitions = ConsumerProtocol.WriteAssignment([]);

    /// <summary>
    /// The empty assignment for Kafka Streams, which requires user data: version 1, no active tasks and no standby tasks.
    /// </summary>
    private static readonly byte[] NoTasks = ConsumerProtocol.WriteAssignment([], new byte[] { 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0 });

    /// <summary>Starts a rebalance if a pause has begun or ended since the last one.</summary>
    public static void Follow(ClassicGroup group, GroupDecisionBuilder decision)
    {
        if (group is not { State: ClassicGroupState.Stable, IsConsumerGroup: true })
            return;
        var image = decision.Image;
        group.WithheldTopics ??= InferWithheldTopics(group, image);
        if (
            group.IsHeldIn(image) != IsEmptied(group)
            || !group.WithheldTopics.SequenceEqual(group.PausedTopicsIn(image), StringComparer.Ordinal)
        )
            Rebalances.Prepare(
                group,
                new(RebalanceCause.HoldChanged, group.HasPauseIn(image) ? "it is paused" : "it was resumed"),
                decision
            );
    }

    /// <summary>Returns the leader's SyncGroup request, without the paused partitions.</summary>
    public static SyncCommand Apply(ClassicGroup group, SyncCommand sync, GroupDecisionBuilder decision)
    {
        group.IsEmptied = group.IsConsumerGroup && group.IsHeldIn(decision.Image);
        var withheld = group.WithheldTopics = group.PausedTopicsIn(decision.Image);
        if (IsEmptied(group))
            return sync with
            {
                Assignments = group.Members.ToDictionary(member => member.Id, _ => NothingFor(group), StringComparer.Ordinal),
            };
        return withheld.Count == 0
            ? sync
            : sync with
            {
                Assignments = sync.Assignments.ToDictionary(one => one.Key, one => Without(withheld, one.Value), StringComparer.Ordinal),
            };
    }

    /// <summary>
    /// Returns whether all members have revoked their partitions. A cooperative member commits and rejoins after receiving the empty
    /// assignment (KIP-429), so this allows it up to the rebalance timeout.
    /// </summary>
    public static bool HasRevokedAll(ClassicGroup group, long monotonicMs) => IsEmptied(group) && OwnsNone(group, _ => true, monotonicMs);

    /// <summary>Like <see cref="HasRevokedAll"/>, for the partitions of some topics.</summary>
    public static bool HasRevoked(ClassicGroup group, List<string> topics, long monotonicMs) =>
        !topics.Except(group.WithheldTopics ?? [], StringComparer.Ordinal).Any() && OwnsNone(group, topics.Contains, monotonicMs);

    private static bool OwnsNone(ClassicGroup group, Func<string, bool> isPaused, long monotonicMs) =>
        group.State == ClassicGroupState.Stable
        && (
            monotonicMs - group.SyncedAtMs > group.RebalanceTimeoutMs
            || group.Members.All(member =>
                ConsumerProtocol.ReadSubscription(member.MetadataOf(group.Protocol))?.Owned().Any(id => isPaused(id.Topic)) != true
            )
        );

    private static ReadOnlyMemory<byte> Without(IReadOnlyList<string> topics, ReadOnlyMemory<byte> encoded) =>
        ConsumerProtocol.ReadAssignment(encoded) is { } assignment
            ? ConsumerProtocol.WriteAssignment(
                assignment.Partitions().Where(id => !topics.Contains(id.Topic, StringComparer.Ordinal)),
                assignment.UserData ?? default
            )
            : NoPartitions;

    /// <summary>Finds the restored topics that no member has, so that a new coordinator ends its predecessor's pause.</summary>
    private static List<string> InferWithheldTopics(ClassicGroup group, MetadataImage image) =>
        [
            .. (group.SubscribedTopics?.AsEnumerable() ?? [])
                .Where(topic => image.ConfigsOf(ConfigResource.Topic(topic)).ContainsKey(BackupKeys.OriginKey))
                .Where(topic => !group.Summarize(image).SelectMany(member => member.Partitions).Any(id => id.Topic == topic)),
        ];

    /// <summary>
    /// Returns whether a pause emptied the current assignment. A new coordinator infers this from the assignments, which at worst costs an
    /// idle group one rebalance.
    /// </summary>
    private static bool IsEmptied(ClassicGroup group) =>
        group.IsEmptied ?? group.Members.All(member => member.Assignment.Span.SequenceEqual(NothingFor(group).Span));

    private static ReadOnlyMemory<byte> NothingFor(ClassicGroup group) => group.Protocol == StreamsProtocol ? NoTasks : NoPartitions;
}
