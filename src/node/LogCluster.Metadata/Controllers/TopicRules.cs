using System.Collections.Immutable;
using LogCluster.Core;
using LogCluster.Rules;

namespace LogCluster.Metadata.Controllers;

/// <summary>One row of the <see cref="TopicPolicies"/>: what a kind of topic permits and requires. Immutable.</summary>
/// <param name="Title">The name of the row in the documentation.</param>
/// <param name="Contents">What such a topic stores, for error messages.</param>
public sealed record TopicRules(TopicKind Kind, string Title, string Contents)
{
    /// <summary>The operations that the topic rejects. It permits all others.</summary>
    public ImmutableArray<Restriction> Restrictions { get; init; } = [];

    /// <summary>Whether the cluster delivers the topic's records to other topics.</summary>
    public bool IsExchange { get; init; }

    /// <summary>The settings without which the topic could lose records. An existing topic may retain another value.</summary>
    public IReadOnlyList<(string Key, string Value)> RequiredSettings { get; init; } = [];

    /// <summary>The settings with which a node creates the topic, and which clients may change.</summary>
    public IReadOnlyList<(string Key, string Value)> InitialSettings { get; init; } = [];

    /// <summary>Whether only nodes may change the <c>exchange.*</c> settings, apart from the <see cref="InitialSettings"/>.</summary>
    public bool HasFixedRouting { get; init; }

    /// <summary>Whether the topic must retain its remote segments once tiered storage is enabled.</summary>
    public bool StaysTiered { get; init; }

    /// <summary>The error code for a change to one of the <see cref="RequiredSettings"/>.</summary>
    internal ErrorCode SettingsError { get; init; } = ErrorCode.InvalidConfig;

    /// <summary>Returns the restriction of an operation; null if the row always permits the operation.</summary>
    public Restriction? RestrictionOf(TopicOperation operation) => Restriction.Find(Restrictions, operation);
}

/// <summary>A cell of the <see cref="TopicPolicies"/> that rejects an operation. Immutable.</summary>
/// <param name="Message">The error message, in which <c>{topic}</c> and <c>{owner}</c> are replaced by names.</param>
public sealed record Restriction(TopicOperation Operation, ErrorCode Error, string Message)
{
    /// <summary>The property of a request that lifts the restriction.</summary>
    public Exemption Exemption { get; init; }

    /// <summary>Limits the restriction to a state of the cluster; null if it always applies.</summary>
    public RestrictionScope? While { get; init; }

    internal static Restriction? Find(ImmutableArray<Restriction> row, TopicOperation operation)
    {
        foreach (var restriction in row)
        {
            if (restriction.Operation == operation)
                return restriction;
        }

        return null;
    }

    /// <summary>Returns the error for a request to a topic; null if the restriction does not apply.</summary>
    internal Fault? Apply(TopicRole role, Exemption claimed)
    {
        if ((Exemption & claimed) != Exemption.None || While?.Holds(role) == false)
            return null;
        var message = Message.Replace("{owner}", role.Owner?.Name, StringComparison.Ordinal);
        return new(Error, message.Replace("{topic}", Excerpt.Of(role.Name), StringComparison.Ordinal));
    }
}

/// <summary>The state of the cluster in which a <see cref="Restriction"/> applies.</summary>
/// <param name="Description">Completes "rejected while …" in the documentation.</param>
public sealed record RestrictionScope(string Description, Func<TopicRole, bool> Holds);

/// <summary>The columns of the <see cref="TopicPolicies"/>. Each operation has the same result through every protocol and tool.</summary>
public enum TopicOperation
{
    /// <summary>Creates a topic with this name.</summary>
    Create,

    /// <summary>Appends a producer's records.</summary>
    Produce,

    /// <summary>Adds the topic to a client's transaction.</summary>
    JoinTransaction,

    /// <summary>Deletes the records below an offset.</summary>
    Trim,
    AddPartitions,

    /// <summary>Changes any setting other than a replication throttle.</summary>
    Configure,
    Delete,

    /// <summary>Becomes a target of an exchange.</summary>
    ReceiveFromExchange,

    /// <summary>Becomes the dead-letter topic of a share group.</summary>
    ReceiveDeadLetters,

    /// <summary>Becomes the <c>x-topic</c> of an AMQP queue.</summary>
    UseAsQueueTopic,

    /// <summary>Is visible to RocketMQ clients.</summary>
    ServeRocketMq,

    /// <summary>Has its log copied by a backup or a standby.</summary>
    BackUp,
}

/// <summary>The properties of a request that lift a <see cref="Restriction"/>.</summary>
[Flags]
public enum Exemption
{
    None = 0,

    /// <summary>The caller has the CLUSTER_ACTION permission.</summary>
    ClusterAction = 1,

    /// <summary>The records only commit or cancel pending messages. The exchange's record rule verifies that.</summary>
    CommitOrCancel = 2,

    /// <summary>Tiered storage has already lost the records.</summary>
    LostRecords = 4,

    /// <summary>The request also deletes the topic's owner.</summary>
    WithOwner = 8,
}
