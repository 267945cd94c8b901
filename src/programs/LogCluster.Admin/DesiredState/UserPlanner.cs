using LogCluster.Admin.Amqp;
using LogCluster.Admin.Operations;
using LogCluster.Admin.Security;
using LogCluster.Core.Security;

namespace LogCluster.Admin.DesiredState;

/// <summary>
/// Plans ACLs, passwords and the pruning of users. All ACLs are added before any is deleted. A client is then never denied what both the
/// old and the new ACLs allow, and a resource that passes to another user always has an ACL.
/// </summary>
/// <param name="readSecret">Null to read no password.</param>
internal sealed class UserPlanner(PlanContext context, ClusterState wanted, Func<SecretReference, string>? readSecret)
{
    private const string Kind = "user";

    /// <summary>Well below the 10,000 ACLs that a controller accepts in one request.</summary>
    private const int AclsPerRequest = 1_000;

    /// <summary>The most users whose AMQP routes are looked up. For each of them, a node scans all bindings.</summary>
    private const int RouteOwnersMax = 100;

    /// <inheritdoc cref="StateChange.IsForced"/>
    public required bool IsForced { get; init; }

    /// <inheritdoc cref="StateChange.SkipsUnenforcedAcls"/>
    public required bool SkipsUnenforcedAcls { get; init; }

    private AdminClient Admin => context.Admin;

    private StatePlan Plan => context.Plan;

    /// <summary>Reads the ACLs of all principals; null if the cluster has no authorizer.</summary>
    public static async Task<IReadOnlyList<Acl>?> ReadAclsAsync(AdminClient admin) =>
        await admin.Acls.AreEnforcedAsync() ? await admin.Acls.ListAsync(new()) : null;

    public static Principal PrincipalOf(Acl acl) => Principal.TryParse(acl.Principal) ?? Principal.User(acl.Principal);

    public async Task PlanAsync()
    {
        if (wanted.Users is not { } users)
            return;
        var changesBefore = Plan.Changes.Count;
        var acls = await ReadAclsAsync(Admin);
        var withPassword = (await Admin.Users.ListAsync()).Select(user => Principal.User(user.Key)).ToHashSet();
        var own = await Admin.Users.FindOwnPrincipalAsync();
        var unlisted = withPassword
            .Union((acls ?? []).Select(PrincipalOf))
            .Except(users.Select(user => user.Principal))
            .Where(principal => context.Prunes(principal.Name))
            .ToList();
        if (acls is null)
            SkipAcls(users);
        else
            await PlanAclsAsync([.. users, .. unlisted.Select(principal => new WantedUser(principal, Password: null, []))], acls);
        await PlanPruningAsync(unlisted, withPassword, own);
        await PlanPasswordsAsync([.. users.Where(user => user.Password is not null)], withPassword, own);
        if (Plan.Changes.Count > changesBefore)
            await Plan.ValidateAsync(["Changing users or ACLs"], change =>
                context.RequirePermissionAsync(AclOperation.Alter, PermissionScope.Cluster, name: "", change)
            );
    }

    private static ResourceChange ChangeOf(Acl acl, ResourceAction action) =>
        new(
            "acl",
            WantedUser.TitleOf(PrincipalOf(acl)),
            action,
            [action == ResourceAction.Create ? new("rule", Now: null, $"{acl}") : new("rule", $"{acl}", After: null)]
        );

    private void SkipAcls(IReadOnlyList<WantedUser> users)
    {
        var names = users.Where(user => user.Acls.Count > 0).Select(user => user.Title).ToList();
        if (SkipsUnenforcedAcls)
            Plan.Warnings.AddRange(names.Select(name => new PlanWarning.AclsSkipped(name)));
        else if (names.Count > 0)
            Plan.Reject(
                $"The cluster has no authorizer, so it cannot store the ACLs of {Excerpt.OfNames(names)}. Set authorizer.class.name."
            );
    }

    private async Task PlanAclsAsync(List<WantedUser> users, IReadOnlyList<Acl> acls)
    {
        var managed = users.Select(user => user.Principal).ToHashSet();
        var listed = users.SelectMany(user => user.Acls).ToList();
        var added = listed.Except(acls).ToList();
        var deleted = acls.Where(acl => managed.Contains(PrincipalOf(acl)))
            .Except(listed)
            .OrderBy(acl => $"{acl.Principal} {acl}", StringComparer.Ordinal)
            .ToList();
        await Plan.ValidateAsync(added, acl =>
        {
            AclChange.RequireMatchable(acl);
            return Task.CompletedTask;
        });
        if (UserGrants.FindSoleProtection(deleted, acls.Except(deleted).Concat(added)) is { } sole && context.Validates)
            await Plan.ValidateAsync([sole], acl =>
                Admin.Acls.RequireClosedWithoutAsync(acl, $"Replacing the ACLs of {acl.Principal}", IsForced)
            );
        foreach (var some in added.Chunk(AclsPerRequest))
            Plan.Add(new StatePlan.Step([.. some.Select(acl => ChangeOf(acl, ResourceAction.Create))], () => Admin.Acls.AddAsync(some)));
        foreach (var some in deleted.Chunk(AclsPerRequest))
            Plan.Add(
                new StatePlan.Step([.. some.Select(acl => ChangeOf(acl, ResourceAction.Delete))], () =>
                    Admin.Acls.DeleteAsync(some.Select(AclFilter.Exactly))
                )
            );
    }

    private async Task PlanPruningAsync(List<Principal> unlisted, HashSet<Principal> withPassword, Principal? own)
    {
        var withQuota = (wanted.Quotas ?? []).Select(quota => quota.Entity.User).ToHashSet(StringComparer.Ordinal);
        var quotas = unlisted.Exists(withPassword.Contains) && wanted.Quotas is null ? await Admin.Quotas.ListAsync() : [];
        var quotasByUser = quotas.ToLookup(quota => quota.Entity.User, StringComparer.Ordinal);
        var deletions = new List<StatePlan.Step>();
        foreach (var principal in unlisted)
        {
            var (name, hasPassword) = (WantedUser.TitleOf(principal), withPassword.Contains(principal));
            if (principal == own)
                Plan.Reject($"Pruning would delete {name}, the user that applies the file. Add that user to the file.");
            if (hasPassword && withQuota.Contains(name))
                Plan.Reject($"Pruning would delete the user {name} with its quotas, which the file lists. Add the user, or remove them.");
            if (hasPassword)
                Plan.Warnings.AddRange([
                    new PlanWarning.LoginEnds(name, KeepsDenials: false),
                    .. quotasByUser[name].Select(quota => new PlanWarning.QuotaDeleted(quota)),
                ]);
            // A principal without a password exists only through its ACLs, which are deleted by now.
            deletions.Add(new([context.Prune(Kind, name)], () => hasPassword ? Admin.Users.DeleteAsync(name) : Task.CompletedTask));
        }

        await FindOwnedRoutesAsync([.. unlisted.Where(principal => principal.Type == Principal.UserType)]);
        Plan.Add(deletions);
    }

    private async Task FindOwnedRoutesAsync(List<Principal> users)
    {
        var api = new ManagementClient(Admin.Cluster);
        if (users.Count == 0 || !await api.IsServedAsync())
            return;
        await Plan.CheckAsync(users.Take(RouteOwnersMax), async user =>
            (await api.RoutesOfAsync(user.Name)).Select(route => new PlanWarning.OfResource(
                $"{Kind}/{user.Name}",
                new PlanWarning.RouteLosesOwner(route)
            ))
        );
        if (users.Count > RouteOwnersMax)
            Plan.Warnings.Add(new PlanWarning.RoutesUnchecked(users.Count - RouteOwnersMax));
    }

    /// <summary>A password cannot be read back, so each plan sets it. The caller's own is last, as it ends its connections.</summary>
    private async Task PlanPasswordsAsync(List<WantedUser> users, HashSet<Principal> existing, Principal? own)
    {
        var credentials = new Dictionary<Principal, ChangePlan>();
        await Plan.ValidateAsync(readSecret is null ? [] : users, user =>
        {
            credentials[user.Principal] = new UserChange(Admin, user.Principal.Name).PlanCredentials(readSecret!(user.Password!));
            return Task.CompletedTask;
        });
        foreach (var stage in users.GroupBy(user => user.Principal == own).OrderBy(stage => stage.Key))
            Plan.Add(
                from user in stage
                let action = existing.Contains(user.Principal) ? ResourceAction.Set : ResourceAction.Create
                let change = new ResourceChange(Kind, user.Principal.Name, action, [new("password", Now: null, "(secret)")])
                select new StatePlan.Step([change], () => credentials[user.Principal].ApplyAsync())
            );
    }
}
