using System.Security.Cryptography;
using LogCluster.Admin.Connections;
using LogCluster.Core.Security;
using LogCluster.Protocol;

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

    /// <summary>
    /// Sets a user's password, and creates the user if necessary. Each mechanism needs its own request, so repeat the call after a failure.
    /// </summary>
    public async Task SetPasswordAsync(string user, string password)
    {
        // One connection for all: a new one might have to authenticate with the password that has just changed.
        var controller = await cluster.Quorum.ConnectAsync();
        foreach (var mechanism in ScramMechanism.All)
        {
#pragma warning disable RS0030 // A salt must be unpredictable.
            var salt = RandomNumberGenerator.GetBytes(SaltBytes);
#pragma warning restore RS0030
            var credential = new AlterUserScramCredentialsRequest.ScramCredentialUpsertion
            {
                Name = user,
                Mechanism = mechanism.Code,
                Iterations = ScramCredential.IterationsMin,
                Salt = salt,
                SaltedPassword = mechanism.SaltPassword(password, salt, ScramCredential.IterationsMin),
            };
            await AlterAsync(controller, new() { Upsertions = [credential] });
        }
    }

    /// <summary>
    /// Deletes a user's SCRAM credentials. A missing user is not an error. This call does not itself close the user's connections.
    /// </summary>
    public async Task DeleteAsync(string user)
    {
        var controller = await cluster.Quorum.ConnectAsync();
        foreach (var mechanism in ScramMechanism.All)
            await AlterAsync(controller, new() { Deletions = [new() { Name = user, Mechanism = mechanism.Code }] });
    }

    private static async Task AlterAsync(BrokerConnection controller, AlterUserScramCredentialsRequest request)
    {
        using var response = await controller.SendAsync(request);
        foreach (var result in response.Body.Results.Where(result => result.ErrorCode != ErrorCode.ResourceNotFound))
            result.ErrorCode.ThrowIfError($"User {result.User}", result.ErrorMessage);
    }
}
