using LogCluster.Core.Security;

namespace LogCluster.Rules;

/// <summary>Selects the ACLs and quotas that are deleted with a user, so that the next user of that name inherits none. Pure.</summary>
public static class UserGrants
{
    /// <summary>Returns whether an ACL is deleted with the user. A DENY ACL remains, because deleting it could grant access.</summary>
    public static bool Includes(string user, Acl acl) =>
        acl.Permission == PermissionType.Allow && user != Acl.Wildcard && acl.Principal == $"{Principal.User(user)}";

    /// <summary>Returns whether a quota is deleted with the user, which includes its quotas for single client ids.</summary>
    public static bool Includes(string user, Quota quota) => user != QuotaEntity.Default && quota.Entity.User == user;

    /// <summary>
    /// Finds one of the user's ACLs whose resources would have no ACL left; null if there is none. With
    /// <c>allow.everyone.if.no.acl.found</c>, deleting it opens them to everyone.
    /// </summary>
    public static Acl? FindSoleProtection(string user, IReadOnlyList<Acl> acls) =>
        FindSoleProtection(acls.Where(acl => Includes(user, acl)), acls.Where(acl => !Includes(user, acl)));

    /// <summary>Finds a deleted ACL whose resources the remaining ACLs do not cover; null if there is none.</summary>
    public static Acl? FindSoleProtection(IEnumerable<Acl> deleted, IEnumerable<Acl> remaining)
    {
        var set = new AclSet(remaining);
        return deleted.FirstOrDefault(acl => !set.Covers(new(acl.Type, AccessPolicy.SampleOf(acl))));
    }
}
