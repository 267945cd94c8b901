using System.Globalization;
using LogCluster.Core;
using LogCluster.Metadata.Images;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// The value of <c>standby.copy</c>: which source topic a topic copies, and in which phase. It remains after a promotion, as the proof of
/// common history that a failback requires. Immutable.
/// </summary>
/// <param name="Generation">The period of following in which the phase was set.</param>
/// <param name="Timeline">
/// One more than the timeline of the source topic, which is 0 if that was never a copy. Of two related topics, the one with the higher
/// timeline has followed the other more recently. Leader epochs cannot show this, because a quorum recovery raises them too.
/// </param>
/// <param name="Detail">
/// The <see cref="InheritedSettings"/> of a following topic, the reason why a topic is blocked, or the time of its deletion in milliseconds
/// since 1970.
/// </param>
public sealed record TopicCopy(Uuid Generation, Uuid SourceId, int Timeline, CopyPhase Phase, string Detail = "")
{
    /// <summary>The topic's settings, as <c>name=value</c>, that come from a source's broker defaults.</summary>
    public List<string> InheritedSettings =>
        Phase == CopyPhase.Following ? [.. Detail.Split(';', StringSplitOptions.RemoveEmptyEntries)] : [];

    /// <summary>Describes a topic that follows its source.</summary>
    public static TopicCopy Following(Uuid generation, Uuid sourceId, int timeline, IEnumerable<string> inheritedSettings) =>
        new(generation, sourceId, timeline, CopyPhase.Following, string.Join(';', inheritedSettings));

    /// <summary>Reads the setting of a topic, from any generation; null if the topic was never a copy.</summary>
    public static TopicCopy? Of(string topic, MetadataImage image) =>
        TextOf(topic, image).Split('/', 5) is [var generation, var source, var timeline, var phase, var detail]
        && Uuid.TryParse(generation, out var generationId)
        && Uuid.TryParse(source, out var sourceId)
        && int.TryParse(timeline, CultureInfo.InvariantCulture, out var number)
        && Enum.TryParse<CopyPhase>(phase, out var known)
            ? new(generationId, sourceId, number, known, detail)
            : null;

    /// <summary>Reads the setting of the current generation; null for a former primary's topic that a failback has not changed.</summary>
    public static TopicCopy? CurrentOf(string topic, MetadataImage image) =>
        Of(topic, image) is { } copy && copy.Generation == image.Standby.Generation ? copy : null;

    /// <summary>Returns the stored text; empty without one.</summary>
    public static string TextOf(string topic, MetadataImage image) =>
        image.ConfigsOf(ConfigResource.Topic(topic)).GetValueOrDefault(StandbyKeys.Copy, "");

    /// <summary>
    /// Derives the local id of a source queue. It differs in each generation, so a former primary's queue cannot claim the copy.
    /// </summary>
    public static Uuid LocalQueueIdOf(Uuid sourceId, Uuid generation) =>
        new(sourceId.High ^ generation.High, sourceId.Low ^ generation.Low);

    public override string ToString() => $"{Generation}/{SourceId}/{Timeline}/{Phase}/{Detail}";
}

/// <summary>
/// The phases of a standby's topic. Only an operator's command leads to a phase that discards records.
/// <code>
/// Following --differs from the source--> Blocked --resync--> Truncating or Replacing --> Following
/// Following --missing at the source--> Deleted --reappears--> Following, or Blocked with another topic id
/// </code>
/// </summary>
public enum CopyPhase
{
    Following,
    Blocked,
    Deleted,

    /// <summary>The logs are being truncated to the history that they share with the source.</summary>
    Truncating,

    /// <summary>The topic is about to be deleted, and copied in full.</summary>
    Replacing,
}
