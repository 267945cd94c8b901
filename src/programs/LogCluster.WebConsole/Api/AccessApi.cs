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
        api.MapPost("/users", SetPasswordAsync).WithSummary("Creates a user. With isNew=false it changes the password of one.");
        api.MapGet("/users/deletion", PlanUserDeletionAsync).WithSummary("Previews the deletion of a user.");
        api.MapDelete("/users", DeleteUserAsync).WithSummary("Deletes a user with its quotas and ALLOW ACLs.");
        api.MapGet("/acls", AclsAsync).WithSummary("All ACLs.");
        api.MapPost("/acls", AddAclAsync).WithSummary("Adds an ACL.");
        api.MapPost("/acls/deletions", DeleteAclAsync).WithSummary("Deletes exactly this ACL.");
        api.MapGet("/quotas", QuotasAsync).WithSummary("All quotas.");
        api.MapPost("/quotas", SetQuotaAsync).WithSummary("Sets a quota. A null rate removes it.");
    }

    private static Task<PermissionList> PermissionsAsync(Session session, PermissionScope scope, string name = "", string vhost = "") =>
        session.CallAsync(async admin => new PermissionList(await new PermissionClient(admin.Cluster).ListAsync(scope, name, vhost)));

    private static Task<View<UserRow[]>> UsersAsync(Session session) =>
        session.ViewAsync("users", async admin =>
            (await admin.Users.ListAsync()).Select(user => new UserRow(user.Key, [.. user.Select(mechanism => mechanism.Name)])).ToArray()
        );

    private static Task<Outcome> SetPasswordAsync(Session session, Credentials body, bool isNew = true) =>
        session.ChangeAsync(async admin =>
        {
            var change = new UserChange(admin, body.User);
            await change.CheckAsync(isNew);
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

    private static Task<Outcome> AddAclAsync(Session session, Acl body) =>
        session.ChangeAsync(async admin =>
        {
            await admin.Acls.AddAsync([body]);
            return "Added the ACL.";
        });

    private static Task<Outcome> DeleteAclAsync(Session session, Acl body) =>
        session.ChangeAsync(async admin =>
        {
            await admin.Acls.DeleteExactlyAsync([body]);
            return "Deleted the ACL.";
        });

    private static Task<View<QuotaRow[]>> QuotasAsync(Session session) =>
        session.ViewAsync("quotas", async admin =>
            (await admin.Quotas.ListAsync())
                .Select(quota => new QuotaRow(quota.Entity.User, quota.Entity.ClientId, quota.Entity.Ip, quota.Key, quota.Rate))
                .ToArray()
        );

    private static Task<Outcome> SetQuotaAsync(Session session, QuotaRow body) =>
        session.ChangeAsync(async admin =>
        {
            await admin.Quotas.ChangeAsync(new(body.User, body.ClientId, body.Ip), [(body.Key, body.Rate)]);
            return body.Rate is null ? "Removed the quota." : "Set the quota.";
        });
}

/// <summary>The operations that the user may perform; null if the broker does not report them.</summary>
public sealed record PermissionList(AclOperation[]? Allowed);

public sealed record UserRow(string Name, string[] Mechanisms);

/// <summary>One quota. An empty name stands for each user, client or address without a quota of its own.</summary>
public sealed record QuotaRow(string? User, string? ClientId, string? Ip, string Key, double? Rate);
