namespace LogCluster.Core.Security;

/// <summary>A resource that ACLs protect, such as a topic or group. The resource need not exist.</summary>
public readonly record struct Resource(ResourceType Type, string Name)
{
    private static readonly Fault TopicDenial = new(ErrorCode.TopicAuthorizationFailed, "Topic authorization failed.");
    private static readonly Fault GroupDenial = new(ErrorCode.GroupAuthorizationFailed, "Group authorization failed.");
    private static readonly Fault ClusterDenial = new(ErrorCode.ClusterAuthorizationFailed, "Cluster authorization failed.");
    private static readonly Fault TransactionDenial = new(
        ErrorCode.TransactionalIdAuthorizationFailed,
        "Transactional Id authorization failed."
    );
    private static readonly Fault TokenDenial = new(ErrorCode.DelegationTokenAuthorizationFailed, "Delegation Token authorization failed.");

    public static Resource Cluster => new(ResourceType.Cluster, "kafka-cluster");

    /// <summary>The error for a caller without access to this resource.</summary>
    public Fault Denial =>
        Type switch
        {
            ResourceType.Topic => TopicDenial,
            ResourceType.Group => GroupDenial,
            ResourceType.TransactionalId => TransactionDenial,
            ResourceType.DelegationToken or ResourceType.User => TokenDenial,
            _ => ClusterDenial,
        };

    public static Resource Topic(string name) => new(ResourceType.Topic, name);

    public static Resource Group(string id) => new(ResourceType.Group, id);

    public static Resource TransactionalId(string id) => new(ResourceType.TransactionalId, id);

    public static Resource DelegationToken(string id) => new(ResourceType.DelegationToken, id);

    /// <summary>Returns the resource that represents a user as an owner of delegation tokens (KIP-373).</summary>
    public static Resource User(Principal owner) => new(ResourceType.User, owner.ToString());

    /// <summary>Formats the resource, for example as <c>topic/orders</c> or <c>cluster</c>.</summary>
    public override string ToString() => this == Cluster ? "cluster" : $"{AclWords.Of(Type)}/{Name}";
}

/// <summary>The kinds of things that an ACL protects, with Kafka's numbers (KIP-140). Any is for filters only.</summary>
public enum ResourceType
{
    Unknown,
    Any,
    Topic,
    Group,
    Cluster,
    TransactionalId,
    DelegationToken,
    User,
}

/// <summary>
/// The operations that an ACL allows or denies, numbered as in Kafka (KIP-140). <c>Any</c> is only for filters; <c>All</c> covers every
/// operation.
/// </summary>
public enum AclOperation
{
    Unknown,
    Any,
    All,
    Read,
    Write,
    Create,
    Delete,
    Alter,
    Describe,
    ClusterAction,
    DescribeConfigs,
    AlterConfigs,
    IdempotentWrite,
    CreateTokens,
    DescribeTokens,
    TwoPhaseCommit,
}

/// <summary>The words for the parts of an ACL in log lines and commands, such as <c>describe-configs</c>.</summary>
public static class AclWords
{
    public static string Of<T>(T value)
        where T : struct, Enum =>
        string.Concat(
            value.ToString().Select((letter, at) => $"{(at > 0 && char.IsUpper(letter) ? "-" : "")}{char.ToLowerInvariant(letter)}")
        );
}
