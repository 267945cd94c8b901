using LogCluster.Admin.Connections;
using LogCluster.Admin.Security;

namespace LogCluster.Admin.Operations;

/// <summary>Creates a user with a SCRAM password, changes its password, or deletes it.</summary>
public sealed class UserChange(AdminClient admin, string user)
{
    public async Task<UserPlan> PlanAsync(UserAction action)
    {
        var exists = (await admin.Users.ListAsync()).Contains(user);
        if (action != UserAction.Create)
            return exists
                ? new(action, action == UserAction.Delete ? [new PlanWarning.LoginEnds(user)] : [])
                : throw new AdminException($"There is no user {user}.", AdminFault.UserUnknown);
        if (exists)
            throw new AdminException($"User {user} exists.", AdminFault.UserExists);
        UserClient.RequirePlainName(user);
        // The token of an earlier user of this name would log in as the new one.
        if (await admin.Users.OwnsTokensAsync(user))
            throw new AdminException($"The name {user} still owns delegation tokens. Expire them first, or choose another name.");
        return new(action, []);
    }

    /// <param name="password">A deletion needs none.</param>
    public Task ApplyAsync(UserPlan plan, string password = "") =>
        plan.Action == UserAction.Delete ? admin.Users.DeleteAsync(user)
        : password.Length > 0 ? admin.Users.SetPasswordAsync(user, password)
        : throw new AdminException("The password is empty.", AdminFault.InvalidInput);
}

/// <summary>A change of a user that the cluster's state allows.</summary>
public sealed record UserPlan(UserAction Action, IReadOnlyList<PlanWarning> Warnings);

/// <summary>The changes of a user.</summary>
public enum UserAction
{
    Create,
    ChangePassword,
    Delete,
}
