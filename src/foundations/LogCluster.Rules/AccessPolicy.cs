using LogCluster.Core.Security;

namespace LogCluster.Rules;

/// <summary>Authorizes operations by the rules of Kafka's StandardAuthorizer (KIP-801). Pure and immutable.</summary>
/// <param name="SuperUsers">The principals that bypass all ACLs.</param>
/// <param name="AllowsWithoutAcl"><c>allow.everyone.if.no.acl.found</c>: whether resources without ACLs are open to everyone.</param>
public sealed record AccessPolicy(IReadOnlySet<Principal> SuperUsers, bool AllowsWithoutAcl)
{
    /// <summary>The <c>authorizer.class.name</c> value that enables ACL authorization.</summary>
    public const string ClassName = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

    /// <summary>A suffix that turns a prefix into a sample resource name that no more specific ACL matches.</summary>
    private const string Unnamed = "\0";

    /// <summary>Whether the AMQP administrator tag also grants cluster permissions (<c>amqp.administrator.manages.cluster</c>).</summary>
    public bool AdministratorTagManagesCluster { get; init; }

    /// <summary>Whether this policy applies to a user with the administrator tag, who is allowed everything that no ACL denies.</summary>
    public bool IsForAdministrator { get; init; }

    /// <summary>Parses the semicolon-separated principals of <c>super.users</c>. Returns null if any principal lacks a type.</summary>
    public static IReadOnlySet<Principal>? TryParseUsers(string text)
    {
        var users = text.Split(';', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries)
            .Select(Principal.TryParse)
            .ToList();
        return users.Contains(null) ? null : users.OfType<Principal>().ToHashSet();
    }

    /// <summary>Decides whether a caller may perform an operation on a resource, and gives the reason.</summary>
    /// <param name="acls">The cluster's ACLs; null if they are not loaded yet.</param>
    public AccessDecision Decide(AclSet? acls, Caller caller, AclOperation operation, Resource resource)
    {
        if (SuperUsers.Contains(caller.Principal))
            return new(true, "the user is in super.users");
        if (acls is null)
            return new(false, "only super.users are authorized until this node has loaded the ACLs");
        if (acls.Find(caller, operation, resource) is { } rule)
            return new(rule.Permission == PermissionType.Allow, "an ACL says so", rule);
        if (IsForAdministrator)
            return new(true, "the user has the administrator tag");
        return AllowsWithoutAcl && !acls.Covers(resource)
            ? new(true, "the resource has no ACL, and allow.everyone.if.no.acl.found is true")
            : new(false, "no ACL allows it");
    }

    /// <summary>Returns whether the caller may perform the operation on any resource of this type, existing or not (KIP-679).</summary>
    public bool AllowsAny(AclSet? acls, Caller caller, AclOperation operation, ResourceType type) =>
        SamplesOf(acls?.Of(caller, type)).Any(name => Decide(acls, caller, operation, new(type, name)).IsAllowed);

    /// <summary>
    /// Returns representative resource names for testing a caller's permissions under a prefix. The caller has a permission somewhere under
    /// the prefix exactly if it has the permission on a returned name with that prefix.
    /// </summary>
    public static IEnumerable<string> SamplesFor(AclSet? acls, Caller caller, ResourceType type, string prefix) =>
        SamplesOf(acls?.Of(caller, type)).Prepend(prefix + Unnamed);

    /// <summary>Returns whether the caller may perform the operation on every resource of this type. Costs one lookup per ACL.</summary>
    public bool AllowsAll(AclSet? acls, Caller caller, AclOperation operation, ResourceType type) =>
        SamplesOf(acls?.Of(type)).All(name => Decide(acls, caller, operation, new(type, name)).IsAllowed);

    /// <summary>
    /// Returns one representative name for each set of names that these ACLs treat alike. AMQP permissions do not count as topic
    /// permissions.
    /// </summary>
    private static IEnumerable<string> SamplesOf(IEnumerable<Acl>? rules) =>
        (rules ?? []).Where(rule => !AmqpAclNames.Includes(rule)).Select(SampleOf).Prepend(Unnamed);

    /// <summary>Returns a name that an ACL matches, and that no more specific ACL does.</summary>
    internal static string SampleOf(Acl rule) => rule.Pattern == PatternType.Prefixed ? rule.Name + Unnamed : rule.Name;
}

/// <summary>Whether an operation is allowed, and why.</summary>
/// <param name="Reason">A clause that can follow "because".</param>
/// <param name="Rule">The ACL that decides, if one does.</param>
public readonly record struct AccessDecision(bool IsAllowed, string Reason, Acl? Rule = null)
{
    /// <summary>The reason for the decision, followed by the deciding ACL if there is one.</summary>
    public string Explanation => Rule is null ? Reason : $"{Reason}: {Rule}";
}
