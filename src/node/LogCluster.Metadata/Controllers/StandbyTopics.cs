using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Decides which topics a standby hides and a fence closes (docs/internals/standby.md). Both follow from the cluster's role and its name
/// patterns, so one metadata record changes all topics together, including those that do not exist yet. Pure.
/// </summary>
public static class StandbyTopics
{
    /// <summary>Returns whether the cluster fetches records from a source.</summary>
    public static bool IsFollowing(this StandbyState state) =>
        state.Role is StandbyRole.Following or StandbyRole.Switching or StandbyRole.Cancelling;

    /// <summary>Returns whether the selected topics are hidden from clients.</summary>
    public static bool IsStandby(this StandbyState state) => state.IsFollowing() || state.Role == StandbyRole.Promoting;

    /// <summary>Returns whether a coordinator has work to do.</summary>
    public static bool IsCoordinated(this StandbyState state) => state.IsStandby() || state.Role == StandbyRole.Verifying;

    /// <summary>Returns whether the patterns select a topic, by the rules of a backup.</summary>
    public static bool Selects(this StandbyState state, string topic) => Selects(topic, state.Include, state.Exclude);

    /// <inheritdoc cref="Selects(StandbyState, string)"/>
    public static bool Selects(string topic, IReadOnlyList<string> include, IReadOnlyList<string> exclude) =>
        SystemTopic.HasPortableLog(topic) && BackupKeys.Selects(topic, include, exclude);

    /// <summary>Returns whether a topic name belongs to the source of this standby.</summary>
    public static bool IsStandbyCopy(this MetadataImage image, string topic) =>
        (image.Standby.IsStandby() && image.Standby.Selects(topic)) || image.IsDeferred(topic);

    /// <summary>Returns whether a promotion has left a topic hidden, because one of its partitions was unavailable.</summary>
    public static bool IsDeferred(this MetadataImage image, string topic) =>
        image.Standby.Role is StandbyRole.Promoting or StandbyRole.Verifying
        && image.ConfigsOf(ConfigResource.Topic(topic)).ContainsKey(StandbyKeys.Deferred);

    /// <summary>Returns whether a topic of this former primary rejects new records.</summary>
    public static bool IsFenced(this MetadataImage image, string topic) =>
        image.Standby.Role == StandbyRole.Fenced && image.Standby.Selects(topic);

    /// <summary>
    /// Returns whether clients can neither read nor write a topic, because a restore or a standby is filling it. The sync points are
    /// hidden too, because they contain credentials.
    /// </summary>
    public static bool IsHidden(this MetadataImage image, string topic) =>
        image.IsRestoring(topic) || image.IsStandbyCopy(topic) || (image.Standby.IsCoordinated() && topic == SystemTopic.SyncPoints.Name);

    /// <summary>
    /// Returns whether the queues belong to the other cluster of the pair. AMQP clients must then be rejected: without the current
    /// bindings, their messages would be confirmed and discarded.
    /// </summary>
    public static bool HasForeignQueues(this MetadataImage image) =>
        (image.Standby.IsStandby() || image.Standby.Role == StandbyRole.Fenced)
        && (image.Standby.Include is [] || image.Topics.Keys.Any(name => image.RoleOf(name).IsOfQueue && image.Standby.Selects(name)));

    /// <summary>Returns INVALID_CONFIG for a change to one of the <see cref="StandbyKeys"/>.</summary>
    internal static Fault? FaultOfChange(IReadOnlyDictionary<string, string> old, IReadOnlyDictionary<string, string> values) =>
        StandbyKeys.All.FirstOrDefault(key => old.GetValueOrDefault(key) != values.GetValueOrDefault(key)) is { } changed
            ? new(ErrorCode.InvalidConfig, $"Only logctl standby changes {changed}.")
            : null;
}
