using LogCluster.Admin.Amqp;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Security;

namespace LogCluster.Admin.Operations;

/// <summary>Creates a user with a SCRAM password, changes its password, or deletes it.</summary>
public sealed class UserChange(AdminClient admin, string user)
{
    private readonly ManagementClient _amqp = new(admin.Cluster);

    public async Task<UserPlan> PlanAsync(UserAction action)
    {
        var exists = (await admin.Users.ListAsync()).Contains(user);
        if (action != UserAction.Create)
            return exists
                ? new(
                    action,
                    action == UserAction.Delete
                        ?
                        [
                            new PlanWarning.LoginEnds(user),
                            .. (await _amqp.RoutesOfAsync(user)).Select(route => new PlanWarning.RouteLosesOwner(route)),
                        ]
                        : []
                )
                : throw new AdminException($"There is no user {user}.", AdminFault.UserUnknown);
        if (exists)
            throw new AdminException($"User {user} exists.", AdminFault.UserExists);
        UserClient.RequirePlainName(user);
        // The token of an earlier user of this name would authenticate as the new one.
        if (await admin.Users.OwnsTokensAsync(user))
            throw new AdminException($"The name {user} still owns delegation tokens. Expire them first, or choose another name.");
        return new(action, []);
    }

    /// <summary>Creates, updates or deletes the user as planned.</summary>
    /// <param name="password">The new password; ignored for a deletion.</param>
    public Task ApplyAsync(UserPlan plan, string password = "") =>
        plan.Action == UserAction.Delete ? admin.Users.DeleteAsync(user)
        : password.Length > 0 ? SetPasswordAsync(password)
        : throw new AdminException("The password is empty.", AdminFault.InvalidInput);

    /// <summary>
    /// Sets the user's SCRAM password. A user with a RabbitMQ password hash gets a new hash too, so that exported definitions stay
    /// complete.
    /// </summary>
    private async Task SetPasswordAsync(string password)
    {
        if (await _amqp.TryFindUserAsync(user) is { } known && known["password_hash"] is not null)
            await _amqp.ChangeAsync("PUT", ["users", user], new() { ["password"] = password, ["tags"] = known["tags"]!.DeepClone() });
        else
            await admin.Users.SetPasswordAsync(user, password);
    }
}

/// <summary>A validated plan to create, update or delete a user, with its warnings.</summary>
public sealed record UserPlan(UserAction Action, IReadOnlyList<PlanWarning> Warnings);

/// <summary>The operations that can be applied to a user.</summary>
public enum UserAction
{
    Create,
    ChangePassword,
    Delete,
}
