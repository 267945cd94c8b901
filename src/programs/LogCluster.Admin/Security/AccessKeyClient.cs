using LogCluster.Admin.Connections;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;

namespace LogCluster.Admin.Security;

/// <summary>Manages the access keys with which RocketMQ clients sign requests. Throws <see cref="AdminException"/>.</summary>
public sealed class AccessKeyClient(Cluster cluster)
{
    /// <summary>Lists all access keys without their secrets, ordered by user.</summary>
    public async Task<List<AccessKeyList.ListedKey>> ListAsync() =>
        Require(await cluster.CallAnyAsync(RpcCalls.ListAccessKeys, new()), "list the access keys").Keys;

    /// <summary>Adds an access key to a SCRAM user. The request contains the secret, so the connection should use TLS.</summary>
    public Task CreateAsync(string user, string id, string secret) => AlterAsync("create", user, id, secret);

    /// <summary>Deletes an access key, which closes its connections. A missing key is not an error.</summary>
    public Task RevokeAsync(string user, string id) => AlterAsync("revoke", user, id, secret: null);

    private async Task AlterAsync(string verb, string user, string id, string? secret)
    {
        var change = new AccessKeyChange
        {
            User = user,
            Id = id,
            Secret = secret,
        };
        Require(await cluster.CallAnyAsync(RpcCalls.AlterAccessKey, change), $"{verb} the access key");
    }

    private static T Require<T>(RpcResult<T> result, string action)
        where T : class =>
        result.IsSuccess
            ? result.Response
            : throw new AdminException($"Cannot {action}: {(result.Error.Message ?? result.Code.Describe()).TrimEnd('.')}.")
            {
                Error = result.Code,
            };
}
