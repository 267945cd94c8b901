using LogCluster.Admin.Amqp;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Security;
using LogCluster.Core.Security;

namespace LogCluster.Admin.Operations;

/// <summary>Deletes a user with its <see cref="UserGrants"/>, unless that would open a resource or leave no administrator.</summary>
public sealed class UserDeletion(AdminClient admin)
{
    /// <summary>Skips the checks that may be wrong, because this client sees neither certificates nor the settings of Kafka.</summary>
    public bool IsForced { get; init; }

    /// <summary>Whether a name that has only ACLs and quotas counts as a user.</summary>
    public bool AcceptsMissingPassword { get; init; }

    public async Task<UserDeletionPlan> PlanAsync(string user)
    {
        var users = await admin.Users.ListAsync();
        if (!users.Contains(user) && !AcceptsMissingPassword)
            throw new AdminException($"There is no user {user}.", AdminFault.UserUnknown);
        var hasAcls = await admin.Acls.AreEnforcedAsync();
        var acls = hasAcls ? await admin.Acls.ListAsync(new()) : [];
        if (UserGrants.FindSoleProtection(user, acls) is { } sole)
            await admin.Acls.RequireClosedWithoutAsync(sole, $"Deleting {user}", IsForced);
        var others = users.Select(one => one.Key).Where(name => name != user);
        if (!IsForced && await admin.Users.FindOwnPrincipalAsync() == Principal.User(user) && !await HasAdministratorAsync(others, hasAcls))
            throw new AdminException(
                $"{user} cannot delete itself, because no other user with a password may alter the cluster. Create one first.",
                AdminFault.ForceRequired
            );
        return new(
            user,
            [
                new PlanWarning.LoginEnds(user),
                .. await ListGrantsAsync(admin.Cluster, user),
                .. (await new ManagementClient(admin.Cluster).RoutesOfAsync(user)).Select(route => new PlanWarning.RouteLosesOwner(route)),
            ]
        );
    }

    public Task ApplyAsync(UserDeletionPlan plan) => admin.Users.DeleteAsync(plan.User);

    private async Task<bool> HasAdministratorAsync(IEnumerable<string> users, bool hasAcls)
    {
        foreach (var user in users)
        {
            if ((!hasAcls || await MayAlterClusterAsync(user)) && !await HasDisabledPasswordAsync(user))
                return true;
        }

        return false;
    }

    private async Task<bool> MayAlterClusterAsync(string user) =>
        await admin.Acls.CheckAsync(new(Principal.User(user), Acl.Wildcard), AclOperation.Alter, Resource.Cluster)
            is { Decision.IsAllowed: true }
                or { OppositeHosts: [_, ..] };

    /// <summary>A disabled password still has SCRAM credentials. The management API reports it as an empty hash, like RabbitMQ.</summary>
    private async Task<bool> HasDisabledPasswordAsync(string user) =>
        (string?)(await new ManagementClient(admin.Cluster).TryFindUserAsync(user))?["password_hash"] is "";

    /// <summary>Lists the ACLs and quotas that are deleted with a user, as far as the caller may see them.</summary>
    internal static async Task<List<PlanWarning>> ListGrantsAsync(Cluster cluster, string user)
    {
        var warnings = new List<PlanWarning>();
        try
        {
            var client = new AclClient(cluster);
            var acls = await client.AreEnforcedAsync() ? await client.ListAsync(new(Principal: $"{Principal.User(user)}")) : [];
            warnings.AddRange(acls.Where(acl => UserGrants.Includes(user, acl)).Select(acl => new PlanWarning.AclDeleted(acl)));
            var quotas = await new QuotaClient(cluster).ListAsync();
            warnings.AddRange(quotas.Where(quota => UserGrants.Includes(user, quota)).Select(quota => new PlanWarning.QuotaDeleted(quota)));
        }
        catch (AdminException e) when (e.Error.IsDenial())
        {
            warnings.Add(new PlanWarning.GrantsHidden(user));
        }

        return warnings;
    }
}

/// <summary>A validated plan to delete a user. Its warnings list everything that is deleted with the user.</summary>
public sealed record UserDeletionPlan(string User, IReadOnlyList<PlanWarning> Warnings);
