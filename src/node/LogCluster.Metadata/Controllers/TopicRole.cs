using System.Collections.Immutable;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Rules;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// What a topic is for in one metadata image, and therefore which operations the <see cref="TopicPolicies"/> permits. A role is derived on
/// demand with one lookup and no allocation, so it is never stale. A topic that does not exist has the role of its name. Immutable.
/// </summary>
public readonly struct TopicRole
{
    private readonly ImmutableSortedDictionary<string, string> _settings;

    internal TopicRole(MetadataImage image, string name, NodeConfig? node)
    {
        Image = image;
        Name = name;
        _settings = image.ConfigsOf(ConfigResource.Topic(name));
        System = SystemTopic.Find(name, image, node);
        Rules = System?.Rules ?? TopicPolicies.RowOf(TopicKinds.Of(name, _settings));
    }

    public string Name { get; }

    /// <summary>The topic's row in the table.</summary>
    public TopicRules Rules { get; }

    /// <summary>The definition of a system topic; null for every other kind.</summary>
    public SystemTopic? System { get; }

    public TopicKind Kind => Rules.Kind;

    /// <inheritdoc cref="TopicRules.IsExchange"/>
    public bool IsExchange => Rules.IsExchange;

    /// <summary>Whether an AMQP queue or a delayed exchange owns the topic.</summary>
    public bool IsOfQueue => Kind.IsOfQueue();

    /// <summary>Whether clients store their own read positions in the topic. In the other kinds, only nodes do.</summary>
    public bool HasClientPositions => System is null && !IsExchange && !IsOfQueue;

    public TopicAvailability Availability =>
        Image.IsStandbyCopy(Name) ? TopicAvailability.StandbyCopy
        : Image.IsRestoring(Name) ? TopicAvailability.Restoring
        : Image.IsFenced(Name) ? TopicAvailability.Fenced
        : TopicAvailability.Open;

    /// <summary>The topic or group whose permissions apply to this topic; null if only its own apply.</summary>
    public Resource? Owner => Kind.IsOfRocketMq() ? RocketMqTopics.OwnerOf(Name) : null;

    /// <summary>The topics whose messages this topic stores. <see cref="DerivedTopics"/> makes it as durable as each of them.</summary>
    public IEnumerable<string> Sources => TopicKinds.SourcesOf(Name, _settings);

    /// <summary>The managed exchange that delays this topic's RocketMQ messages, and is deleted with it; null if there is none.</summary>
    public TopicImage? DelayTopic =>
        Image.FindTopic(RocketMqTopics.ExchangeOf(Name)) is { } found && Image.RoleOf(found.Name).Kind == TopicKind.RocketMqDelay
            ? found
            : null;

    internal MetadataImage Image { get; }

    /// <summary>Returns the error for an operation that the topic's kind or availability rejects; null if both permit it.</summary>
    /// <param name="exemption">The exemptions that the caller has verified for its request.</param>
    public Fault? Refuses(TopicOperation operation, Exemption exemption = Exemption.None) =>
        KindRefuses(operation, exemption) ?? AvailabilityRefuses(operation);

    /// <summary>Applies only the row of the topic's kind. Use it where the availability is checked at another point.</summary>
    public Fault? KindRefuses(TopicOperation operation, Exemption exemption = Exemption.None) =>
        Rules.RestrictionOf(operation)?.Apply(this, exemption);

    /// <summary>Applies only the row of the topic's availability.</summary>
    public Fault? AvailabilityRefuses(TopicOperation operation) =>
        Restriction.Find(TopicPolicies.RowOf(Availability), operation)?.Apply(this, Exemption.None);

    /// <summary>Returns an error for the first required setting that a request violates; null if there is none.</summary>
    /// <param name="violates">Receives each key with its required value.</param>
    public Fault? RefusesSettings(Func<string, string, bool> violates) =>
        Rules.RequiredSettings.FirstOrDefault(setting => violates(setting.Key, setting.Value)) is ({ } key, var required)
            ? new(Rules.SettingsError, $"{Name} must have {key}={required}, or it loses {Rules.Contents}.")
            : null;
}

/// <summary>Whether a topic serves clients, or belongs to a restore or to the other cluster of a standby pair.</summary>
public enum TopicAvailability
{
    Open,

    /// <summary>A restore is filling the topic, and hides it from clients.</summary>
    Restoring,

    /// <summary>The topic is a standby's hidden copy of a topic in the source cluster.</summary>
    StandbyCopy,

    /// <summary>Another cluster has taken over the topic.</summary>
    Fenced,
}

/// <summary>Derives the <see cref="TopicRole"/> of a topic.</summary>
public static class TopicRoles
{
    /// <summary>Returns the role of a topic, or of a name without a topic.</summary>
    /// <param name="node">This node's settings, for callers that run before the image contains its registration.</param>
    public static TopicRole RoleOf(this MetadataImage image, string topic, NodeConfig? node = null) => new(image, topic, node);
}
