using LogCluster.Admin;
using LogCluster.Admin.Operations;
using LogCluster.Admin.Security;
using LogCluster.Core.Security;
using LogCluster.WebConsole.Sessions;

namespace LogCluster.WebConsole.Api;

/// <summary>Lists and changes users, ACLs and quotas.</summary>
internal static class AccessApi
{
    public static void Map(RouteGroupBuilder api)
    {
        api.MapGet("/permissions", PermissionsAsync).WithSummary("Your own permissions on a resource; without a name, on any of its kind.");
        api.MapGet("/users", UsersAsync).WithSummary("Lists SCRAM users.");
        api.MapGet("/users/change", PlanPasswordAsync).WithSummary("Previews the creation of a user, or a password change.");
        api.MapPost("/users", SetPasswordAsync).WithSummary("Creates a user. With isNew=false it changes the password of one.");
        api.MapGet("/users/deletion", PlanUserDeletionAsync).WithSummary("Previews the deletion of a user.");
        api.MapDelete("/users", DeleteUserAsync).WithSummary("Deletes a user with its quotas and ALLOW ACLs.");
        api.MapGet("/acls", AclsAsync).WithSummary("All ACLs.");
        api.MapPost("/acls/preview", PlanAclAsync).AsPreview("Validates and previews a new ACL.");
        api.MapPost("/acls", AddAclAsync).WithSummary("Adds an ACL.");
        api.MapPost("/acls/deletion-preview", PlanAclDeletionAsync).AsPreview("Previews the deletion of an ACL.");
        api.MapPost("/acls/deletions", DeleteAclAsync).WithSummary("Deletes exactly this ACL.");
        api.MapGet("/quotas", QuotasAsync).WithSummary("All quotas.");
        api.MapPost("/quotas/preview", PlanQuotaAsync).AsPreview("Validates and previews a quota.");
        api.MapPost("/quotas", SetQuotaAsync).WithSummary("Sets a quota. A null rate removes it.");
    }

    private static Task<PermissionList> PermissionsAsync(Session session, PermissionScope scope, string name = "", string vhost = "") =>
        session.CallAsync(async admin => new PermissionList(await new PermissionClient(admin.Cluster).ListAsync(scope, name, vhost)));

    private static Task<View<UserRow[]>> UsersAsync(Session session) =>
        session.ViewAsync("users", async admin =>
            (await admin.Users.ListAsync()).Select(user => new UserRow(user.Key, [.. user.Select(mechanism => mechanism.Name)])).ToArray()
        );

    private static Task<Preview> PlanPasswordAsync(Session session, string name, bool isNew = true) =>
        session.CallAsync(async admin => Preview.OfChanges(await new UserChange(admin, name).PlanAsync(isNew)));

    private static Task<Outcome> SetPasswordAsync(Session session, Credentials body, bool isNew = true) =>
        session.ChangeAsync(async admin =>
        {
            var change = new UserChange(admin, body.User);
            await change.PlanAsync(isNew);
            await change.ApplyAsync(body.Password);
            return $"Set the password of {body.User}.";
        });

    private static Task<Preview> PlanUserDeletionAsync(Session session, string name) =>
        session.CallAsync(async admin => Preview.Of((await new UserDeletion(admin).PlanAsync(name)).Warnings));

    private static Task<Outcome> DeleteUserAsync(Session session, string name) =>
        session.ChangeAsync(async admin =>
        {
            var deletion = new UserDeletion(admin);
            await deletion.ApplyAsync(await deletion.PlanAsync(name));
            return $"Deleted {name}.";
        });

    private static Task<View<Acl[]>> AclsAsync(Session session) =>
        session.ViewAsync("acls", async admin => (await admin.Acls.ListAsync(new())).ToArray());

    private static Task<Preview> PlanAclAsync(Session session, Acl body) =>
        session.CallAsync(admin => Task.FromResult(Preview.Of(new AclChange(admin, [body]).PlanAddition())));

    private static Task<Outcome> AddAclAsync(Session session, Acl body) =>
        session.ApplyAsync(admin => Task.FromResult(new AclChange(admin, [body]).PlanAddition()), "Added the ACL.");

    private static Task<Preview> PlanAclDeletionAsync(Session session, Acl body) =>
        session.CallAsync(async admin => Preview.OfChanges([.. (await new AclChange(admin, [body]).PlanDeletionAsync()).Changes]));

    private static Task<Outcome> DeleteAclAsync(Session session, Acl body) =>
        session.ChangeAsync(async admin =>
        {
            await new AclChange(admin, [body]).DeleteAsync();
            return "Deleted the ACL.";
        });

    private static Task<View<QuotaRow[]>> QuotasAsync(Session session) =>
        session.ViewAsync("quotas", async admin =>
            (await admin.Quotas.ListAsync())
                .Select(quota => new QuotaRow(quota.Entity.User, quota.Entity.ClientId, quota.Entity.Ip, quota.Key, quota.Rate))
                .ToArray()
        );

    private static Task<Preview> PlanQuotaAsync(Session session, QuotaRow body) =>
        session.CallAsync(async admin => Preview.Of(await PlanAsync(admin, body)));

    private static Task<Outcome> SetQuotaAsync(Session session, QuotaRow body) =>
        session.ApplyAsync(admin => PlanAsync(admin, body), body.Rate is null ? "Removed the quota." : "Set the quota.");

    private static Task<ChangePlan> PlanAsync(AdminClient admin, QuotaRow quota) =>
        new QuotaChange(admin, new(quota.User, quota.ClientId, quota.Ip)).PlanAsync([(quota.Key, quota.Rate)]);
}

/// <summary>The operations that the user may perform; null if the broker does not report them.</summary>
public sealed record PermissionList(AclOperation[]? Allowed);

public sealed record UserRow(string Name, string[] Mechanisms);

/// <summary>One quota. An empty name stands for each user, client or address without a quota of its own.</summary>
public sealed record QuotaRow(string? User, string? ClientId, string? Ip, string Key, double? Rate);
