using System.Net;
using LogCluster.Admin.Connections;
using LogCluster.Core.Security;

namespace LogCluster.Admin.Operations;

/// <summary>Adds or deletes ACLs.</summary>
public sealed class AclChange(AdminClient admin, IReadOnlyList<Acl> acls)
{
    /// <summary>Plans adding the ACLs, and rejects those that could never match a request.</summary>
    public ChangePlan PlanAddition()
    {
        foreach (var acl in acls)
            RequireMatchable(acl);
        return new([.. acls.Select(acl => new Difference($"ACL of {acl.Principal}", Now: null, RuleOf(acl)))], () =>
            admin.Acls.AddAsync(acls)
        );
    }

    /// <summary>Returns those of the ACLs that exist, with their preview.</summary>
    public async Task<(List<Acl> Found, List<Difference> Changes)> PlanDeletionAsync()
    {
        var found = acls.Intersect(await admin.Acls.ListAsync(new(Principal: acls[0].Principal))).ToList();
        return (found, found.ConvertAll(acl => new Difference($"ACL of {acl.Principal}", RuleOf(acl), After: null)));
    }

    /// <inheritdoc cref="Security.AclClient.DeleteExactlyAsync"/>
    public Task DeleteAsync(Action<IReadOnlyList<Acl>>? onDeleted = null) => admin.Acls.DeleteExactlyAsync(acls, onDeleted);

    internal static void RequireMatchable(Acl acl)
    {
        var user = Principal.TryParse(acl.Principal)?.Name;
        if (user?.StartsWith($"{Principal.UserType}:", StringComparison.Ordinal) == true)
            throw Invalid($"The principal {acl.Principal} repeats the prefix User:, so it would match no user. Remove one prefix.");
        NewNames.RequireTrimmed("user", user);
        NewNames.RequireTrimmed("resource", acl.Name);
        if (acl.Name.Length == 0)
            throw Invalid("A resource name is required. To match all resources, use *.");
        var isWildcard = acl is { Name: Acl.Wildcard, Pattern: PatternType.Literal };
        if (acl.Type == ResourceType.Topic && !isWildcard && acl.Name.Contains('*', StringComparison.Ordinal))
            throw Invalid($"No topic name contains *, so an ACL for {acl.Name} would match no topic. Use a prefix ACL without the *.");
        if (acl.Host != Acl.Wildcard && !IPAddress.IsValid(acl.Host) && AclSet.NetworkOf(acl.Host) is null)
            throw Invalid($"The host '{acl.Host}' is not an IP address or a CIDR range, so the ACL would match no client.");

        static AdminException Invalid(string message) => new(message, AdminFault.InvalidInput);
    }

    private static string RuleOf(Acl acl)
    {
        var resources = acl switch
        {
            { Type: ResourceType.Cluster } => "the cluster",
            { Pattern: PatternType.Prefixed } => $"every {AclWords.Of(acl.Type)} with the prefix {acl.Name}",
            { Name: Acl.Wildcard } => $"every {AclWords.Of(acl.Type)}",
            _ => $"the {AclWords.Of(acl.Type)} named exactly {acl.Name}",
        };
        return $"{acl.Permission} {AclWords.Of(acl.Operation)} on {resources} from {(acl.Host == Acl.Wildcard ? "any host" : acl.Host)}";
    }
}
