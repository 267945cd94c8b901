namespace LogCluster.Core.Security;

/// <summary>
/// An access control rule that allows or denies an operation on matching resources, for a principal and host (KIP-11, KIP-290).
/// </summary>
/// <param name="Name">The literal name <c>*</c> stands for all resources of the type.</param>
/// <param name="Principal">A name such as <c>User:alice</c>. <c>User:*</c> matches all users.</param>
/// <param name="Host">A numeric address, a network such as <c>10.0.0.0/8</c>, or <c>*</c> for all.</param>
public sealed record Acl(
    ResourceType Type,
    string Name,
    PatternType Pattern,
    string Principal,
    string Host,
    AclOperation Operation,
    PermissionType Permission
)
{
    public const string Wildcard = "*";

    /// <summary>The resource pattern as text, such as <c>topic/orders</c>, or <c>topic/shop.*</c> for a prefix.</summary>
    public string Resources => $"{new Resource(Type, Name)}{(Pattern == PatternType.Prefixed ? Wildcard : "")}";

    public bool CoversName(string name) =>
        Pattern == PatternType.Prefixed ? name.StartsWith(Name, StringComparison.Ordinal) : Name == name || Name == Wildcard;

    /// <summary>
    /// Returns whether this ACL applies to an operation. Permission to use or change a resource implies permission to describe it. A deny
    /// rule has no implied operations.
    /// </summary>
    public bool Covers(AclOperation operation) =>
        (Operation, operation) switch
        {
            (AclOperation.All, _) => true,
            (AclOperation.Read or AclOperation.Write or AclOperation.Delete or AclOperation.Alter, AclOperation.Describe)
            or (AclOperation.AlterConfigs, AclOperation.DescribeConfigs) => Permission == PermissionType.Allow,
            _ => Operation == operation,
        };

    public override string ToString() =>
        $"{AclWords.Of(Permission)} {Principal} {AclWords.Of(Operation)} {Resources}{(Host == Wildcard ? "" : $" from {Host}")}";
}

/// <summary>Selects ACLs to list or to delete. Null and <c>Any</c> match all; a wildcard matches only a wildcard.</summary>
public sealed record AclFilter(
    ResourceType Type = ResourceType.Any,
    string? Name = null,
    PatternType Pattern = PatternType.Any,
    string? Principal = null,
    string? Host = null,
    AclOperation Operation = AclOperation.Any,
    PermissionType Permission = PermissionType.Any
)
{
    /// <summary>Whether any enum field has a value that this version does not know.</summary>
    public bool HasUnknown => !(IsKnown(Type) && IsKnown(Pattern) && IsKnown(Operation) && IsKnown(Permission));

    /// <summary>Whether the filter specifies every field, so that at most one ACL can match.</summary>
    public bool IsExact =>
        this is { Type: not ResourceType.Any, Name: not null, Pattern: PatternType.Literal or PatternType.Prefixed }
        && this is { Principal: not null, Host: not null, Operation: not AclOperation.Any, Permission: not PermissionType.Any };

    public static AclFilter Exactly(Acl acl) =>
        new(acl.Type, acl.Name, acl.Pattern, acl.Principal, acl.Host, acl.Operation, acl.Permission);

    public bool Matches(Acl acl) =>
        (Type == ResourceType.Any || Type == acl.Type)
        && (Pattern is PatternType.Any or PatternType.Match || Pattern == acl.Pattern)
        && (Name is null || (Pattern == PatternType.Match ? acl.CoversName(Name) : Name == acl.Name))
        && (Principal is null || Principal == acl.Principal)
        && (Host is null || Host == acl.Host)
        && (Operation == AclOperation.Any || Operation == acl.Operation)
        && (Permission == PermissionType.Any || Permission == acl.Permission);

    private static bool IsKnown<T>(T value)
        where T : struct, Enum => Enum.IsDefined(value) && !value.Equals(default(T));
}

/// <summary>
/// How an ACL's name is matched against resource names, with Kafka's numbers (KIP-290). <see cref="Any"/> and <see cref="Match"/> are for
/// filters only; the latter selects all patterns that cover the name.
/// </summary>
public enum PatternType
{
    Unknown,
    Any,
    Match,
    Literal,
    Prefixed,
}

/// <summary>Whether an ACL allows or denies, with Kafka's numbers (KIP-140). Any is for filters only.</summary>
public enum PermissionType
{
    Unknown,
    Any,
    Deny,
    Allow,
}
