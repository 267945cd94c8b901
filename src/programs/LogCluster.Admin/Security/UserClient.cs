using System.Security.Cryptography;
using LogCluster.Admin.Connections;
using LogCluster.Core.Security;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;

namespace LogCluster.Admin.Security;

/// <summary>
/// Lists, sets and deletes the SCRAM credentials of users (KIP-554). A password leaves this process only salted and hashed.
/// </summary>
public sealed class UserClient(Cluster cluster)
{
    private const int SaltBytes = 32;

    /// <summary>Lists each user's SCRAM mechanisms, sorted by user name.</summary>
    public async Task<ILookup<string, ScramMechanism>> ListAsync()
    {
        using var response = await (await cluster.AnyAsync()).SendAsync(new DescribeUserScramCredentialsRequest { Users = null });
        response.Body.ErrorCode.ThrowIfError("Listing users", response.Body.ErrorMessage);
        var credentials =
            from user in response.Body.Results.OrderBy(user => user.User, StringComparer.Ordinal)
            from mechanism in ScramMechanism.All
            where user.CredentialInfos.Exists(info => info.Mechanism == mechanism.Code)
            select (user.User, Mechanism: mechanism);
        return credentials.ToLookup(one => one.User, one => one.Mechanism, StringComparer.Ordinal);
    }

    /// <summary>
    /// Throws if a user name is written as a principal, such as <c>User:alice</c>, because it would never match the user.
    /// </summary>
    internal static void RequirePlainName(string? user)
    {
        if (user?.StartsWith("User:", StringComparison.Ordinal) == true)
            throw new AdminException("Omit the User: prefix, which only ACLs use.", AdminFault.InvalidInput);
    }

    /// <summary>Whether the user owns a delegation token that this client may see. An anonymous client sees none.</summary>
    public async Task<bool> OwnsTokensAsync(string user)
    {
        var broker = await cluster.AnyAsync();
        if (!broker.Supports(ApiKey.DescribeDelegationToken))
            return false;
        using var response = await broker.SendAsync(
            new DescribeDelegationTokenRequest { Owners = [new() { PrincipalType = Principal.UserType, PrincipalName = user }] }
        );
        if (response.Body.ErrorCode is ErrorCode.DelegationTokenAuthDisabled or ErrorCode.DelegationTokenRequestNotAllowed)
            return false;
        response.Body.ErrorCode.ThrowIfError("Listing tokens");
        return response.Body.Tokens.Exists(token => token.PrincipalName == user);
    }

    /// <summary>Returns the principal as which this client is authenticated; null if the broker does not report it, like Kafka.</summary>
    public async Task<Principal?> FindOwnPrincipalAsync() =>
        Principal.TryParse((await cluster.CallAnyAsync(RpcCalls.DescribeVisibility, new())).Response?.Principal ?? "");

    /// <summary>
    /// Sets a user's password, and creates the user if necessary. LogCluster ends the connections and tokens of a former password, and
    /// changes nothing if the password is the same. Kafka changes one mechanism at a time, so repeat the call after a failure.
    /// </summary>
    public async Task SetPasswordAsync(string user, string password)
    {
        // One connection for all: a new one might have to authenticate with the password that has just changed.
        var controller = await cluster.Quorum.ConnectAsync();
        using var described = await controller.SendAsync(new DescribeUserScramCredentialsRequest { Users = [new() { Name = user }] });
        var current = described.Body.Results.SelectMany(result => result.CredentialInfos).ToList();
        var credentials = ScramMechanism
            .All.Select(mechanism => CredentialOf(user, password, mechanism, current.Find(info => info.Mechanism == mechanism.Code)))
            .ToList();
        if (await TryAlterWholeUserAsync(controller, new() { Upsertions = credentials }))
            return;
        foreach (var credential in credentials)
            await AlterAsync(controller, new() { Upsertions = [credential] });
    }

    /// <summary>
    /// Deletes a user with its <see cref="UserGrants"/>. A missing user is not an error. LogCluster does this atomically, and also ends the
    /// user's connections and tokens. On Kafka, the credentials are deleted last, so that the call can be repeated after a failure.
    /// </summary>
    public async Task DeleteAsync(string user)
    {
        var controller = await cluster.Quorum.ConnectAsync();
        var deletions = ScramMechanism
            .All.Select(mechanism => new AlterUserScramCredentialsRequest.ScramCredentialDeletion
            {
                Name = user,
                Mechanism = mechanism.Code,
            })
            .ToList();
        if (await TryAlterWholeUserAsync(controller, new() { Deletions = deletions }))
            return;
        var (acls, quotas) = (new AclClient(cluster), new QuotaClient(cluster));
        foreach (var ofEntity in (await quotas.ListAsync()).Where(quota => UserGrants.Includes(user, quota)).GroupBy(quota => quota.Entity))
            await quotas.ChangeAsync(ofEntity.Key, [.. ofEntity.Select(quota => (quota.Key, (double?)null))]);
        if (await acls.AreEnforcedAsync())
            await acls.DeleteAsync([new(Principal: $"{Principal.User(user)}", Permission: PermissionType.Allow)]);
        foreach (var deletion in deletions)
            await AlterAsync(controller, new() { Deletions = [deletion] });
    }

    private static AlterUserScramCredentialsRequest.ScramCredentialUpsertion CredentialOf(
        string user,
        string password,
        ScramMechanism mechanism,
        DescribeUserScramCredentialsResponse.CredentialInfo? current
    )
    {
#pragma warning disable RS0030 // A salt must be unpredictable.
        var salt = RandomNumberGenerator.GetBytes(SaltBytes);
#pragma warning restore RS0030
        return new()
        {
            Name = user,
            Mechanism = mechanism.Code,
            Iterations = ScramCredential.IterationsMin,
            Salt = salt,
            SaltedPassword = mechanism.SaltPassword(password, salt, ScramCredential.IterationsMin),
            PasswordWithCurrentSalt = current
                is { Salt.IsEmpty: false, Iterations: >= ScramCredential.IterationsMin and <= ScramCredential.IterationsMax }
                ? mechanism.SaltPassword(password, current.Salt.Span, current.Iterations)
                : [],
        };
    }

    /// <summary>Changes all mechanisms of a user at once. Returns false if the controller, like Kafka's, has changed nothing.</summary>
    private static async Task<bool> TryAlterWholeUserAsync(BrokerConnection controller, AlterUserScramCredentialsRequest request)
    {
        request.IsForWholeUsers = true;
        using var response = await controller.SendAsync(request);
        if (response.Body.Results.Exists(result => result.ErrorCode is ErrorCode.DuplicateResource or ErrorCode.ResourceNotFound))
            return false;
        ThrowIfFailed(response.Body);
        return true;
    }

    private static async Task AlterAsync(BrokerConnection controller, AlterUserScramCredentialsRequest request)
    {
        using var response = await controller.SendAsync(request);
        ThrowIfFailed(response.Body);
    }

    private static void ThrowIfFailed(AlterUserScramCredentialsResponse response)
    {
        foreach (var result in response.Results.Where(result => result.ErrorCode != ErrorCode.ResourceNotFound))
            result.ErrorCode.ThrowIfError($"User {result.User}", result.ErrorMessage);
    }
}
