using LogCluster.Admin.Connections;

namespace LogCluster.Admin.Operations;

/// <summary>Creates and revokes the access keys of RocketMQ clients.</summary>
public sealed class AccessKeyOperations(AdminClient admin)
{
    public async Task<ChangePlan> PlanCreationAsync(string user, string id, string secret) =>
        (await admin.Users.ListAsync()).Contains(user)
            ? new([new($"Access key of {user}", Now: null, id)], () => admin.AccessKeys.CreateAsync(user, id, secret))
            : throw new AdminException($"There is no user {user}.", AdminFault.UserUnknown);

    public async Task<(string User, ChangePlan Plan)> PlanRevocationAsync(string id)
    {
        var key = (await admin.AccessKeys.ListAsync()).Find(one => one.Id == id)
            ?? throw new AdminException($"There is no access key {id}.", AdminFault.AccessKeyUnknown);
        return (key.User, new([new($"Access key of {key.User}", id, After: null)], () => admin.AccessKeys.RevokeAsync(key.User, id)));
    }
}
