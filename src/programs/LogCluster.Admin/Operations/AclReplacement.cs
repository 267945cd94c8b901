using LogCluster.Core.Security;

namespace LogCluster.Admin.Operations;

/// <summary>Replaces all ACLs of some users, unless that would open a resource to everyone.</summary>
public sealed class AclReplacement(AdminClient admin)
{
    /// <inheritdoc cref="UserDeletion.IsForced"/>
    public bool IsForced { get; init; }

    /// <summary>Returns the ACL changes by user name; null if the cluster has no authorizer.</summary>
    public async Task<IReadOnlyDictionary<string, AclChanges>?> PlanAsync(IReadOnlyDictionary<string, IReadOnlyList<Acl>> wanted)
    {
        if (!await admin.Acls.AreEnforcedAsync())
            return null;
        var acls = await admin.Acls.ListAsync(new());
        var byPrincipal = acls.ToLookup(acl => acl.Principal, StringComparer.Ordinal);
        var plan = wanted.ToDictionary(user => user.Key, user => ChangesOf(user.Key, user.Value), StringComparer.Ordinal);
        foreach (var added in plan.Values.SelectMany(changes => changes.Added))
            AclChange.RequireMatchable(added);
        var deleted = plan.Values.SelectMany(changes => changes.Deleted).ToList();
        var remaining = acls.Except(deleted).Concat(plan.Values.SelectMany(changes => changes.Added));
        if (UserGrants.FindSoleProtection(deleted, remaining) is { } sole)
            await admin.Acls.RequireClosedWithoutAsync(sole, $"Replacing the ACLs of {sole.Principal}", IsForced);
        return plan;

        AclChanges ChangesOf(string user, IReadOnlyList<Acl> own)
        {
            var present = byPrincipal[$"{Principal.User(user)}"];
            return new([.. own.Except(present)], [.. present.Except(own)]);
        }
    }

    /// <summary>
    /// Adds the ACLs of all users before it deletes any. A client is then never denied what both lists allow, and a resource that passes to
    /// another user always has an ACL.
    /// </summary>
    public async Task ApplyAsync(IReadOnlyDictionary<string, AclChanges> plan)
    {
        foreach (var changes in plan.Values.Where(changes => changes.Added.Count > 0))
            await admin.Acls.AddAsync(changes.Added);
        foreach (var changes in plan.Values.Where(changes => changes.Deleted.Count > 0))
            await admin.Acls.DeleteAsync(changes.Deleted.Select(AclFilter.Exactly));
    }
}

/// <summary>The ACLs that one user gains and loses.</summary>
public sealed record AclChanges(IReadOnlyList<Acl> Added, IReadOnlyList<Acl> Deleted);
