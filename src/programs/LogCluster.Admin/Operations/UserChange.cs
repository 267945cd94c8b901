using LogCluster.Admin.Amqp;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Security;

namespace LogCluster.Admin.Operations;

/// <summary>Creates a user with a SCRAM password, or changes its password. <see cref="UserDeletion"/> deletes a user.</summary>
public sealed class UserChange(AdminClient admin, string user)
{
    private readonly ManagementClient _amqp = new(admin.Cluster);

    /// <summary>Throws <see cref="AdminException"/> unless the user can be created, or exists and can get a new password.</summary>
    public async Task<Difference> PlanAsync(bool isNew)
    {
        var exists = (await admin.Users.ListAsync()).Contains(user);
        if (!isNew && !exists)
            throw new AdminException($"There is no user {user}.", AdminFault.UserUnknown);
        if (!isNew)
            return new($"User {user}", "the old password", "this password");
        if (exists)
            throw new AdminException($"User {user} exists.", AdminFault.UserExists);
        UserClient.RequirePlainName(user);
        NewNames.RequireTrimmed("user", user);
        // The token of an earlier user of this name would authenticate as the new one.
        if (await admin.Users.OwnsTokensAsync(user))
            throw new AdminException($"The name {user} still owns delegation tokens. Expire them first, or choose another name.");
        return new($"User {user}", Now: null, "this password");
    }

    /// <summary>Plans setting only the SCRAM credentials, whether or not the user exists. An unchanged password has no effect.</summary>
    public ChangePlan PlanCredentials(string password)
    {
        UserClient.RequirePlainName(user);
        NewNames.RequireTrimmed("user", user);
        return new([new($"User {user}", Now: null, "this password")], () => admin.Users.SetPasswordAsync(user, password));
    }

    public Task ApplyAsync(string password) =>
        password.Length > 0 ? SetPasswordAsync(password) : throw new AdminException("The password is empty.", AdminFault.InvalidInput);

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
