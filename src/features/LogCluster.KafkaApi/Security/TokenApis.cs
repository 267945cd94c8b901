using System.Buffers.Text;
using System.Security.Cryptography;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.KafkaApi.Requests;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Controllers;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;

namespace LogCluster.KafkaApi.Security;

/// <summary>Handles the delegation token APIs (KIP-48, KIP-373). Responses wait until this node has applied the change.</summary>
public sealed class TokenApis(ControllerClient controller, MetadataCache metadata, NodeConfig config, TimeProvider time)
{
    /// <summary>
    /// The first version of CreateDelegationToken and DescribeDelegationToken that distinguishes the requester from the owner.
    /// </summary>
    public const short RequesterVersion = 3;

    public IReadOnlyList<IApiHandler> Handlers =>
        [
            new CreateDelegationTokenHandler(controller, metadata),
            new DescribeDelegationTokenHandler(metadata, config),
            new TokenExpiryHandler<RenewDelegationTokenRequest, RenewDelegationTokenResponse>(
                metadata,
                config,
                time,
                (request, context) => controller.RenewTokenAsync(request, context.Call),
                (request, response) => (request.Hmac, response.ErrorCode, response.ExpiryTimestampMs),
                error => new() { ErrorCode = error, ExpiryTimestampMs = -1 }
            ),
            new TokenExpiryHandler<ExpireDelegationTokenRequest, ExpireDelegationTokenResponse>(
                metadata,
                config,
                time,
                (request, context) =>
                    controller.ExpireTokenAsync(request, context.Call, context.Access.Allows(AclOperation.Alter, Resource.Cluster)),
                (request, response) => (request.Hmac, response.ErrorCode, response.ExpiryTimestampMs),
                error => new() { ErrorCode = error, ExpiryTimestampMs = -1 }
            ),
        ];

    /// <summary>
    /// Returns whether a caller may use the token APIs. Anonymous callers (plaintext or one-way TLS) and token-authenticated callers may
    /// not, even as superusers.
    /// </summary>
    public static bool IsOpenTo(Caller caller) => !caller.IsTokenAuthenticated && caller.Principal != Principal.Anonymous;
}

/// <summary>Handles CreateDelegationToken 1-3. Creating a token for another owner requires CREATE_TOKENS on that user.</summary>
public sealed class CreateDelegationTokenHandler(ControllerClient controller, MetadataCache metadata)
    : ApiHandler<CreateDelegationTokenRequest, CreateDelegationTokenResponse>
{
    protected override Admission Authorize(CreateDelegationTokenRequest request, RequestContext context)
    {
        var owner = DelegationTokens.OwnerOf(request, context.Caller.Principal);
        return owner == context.Caller.Principal || !TokenApis.IsOpenTo(context.Caller)
            ? Allowed
            : Require(context.Access.Check(AclOperation.CreateTokens, Resource.User(owner)), fault =>
                Named(Reject(fault.Code), request, context)
            );
    }

    protected override IEnumerable<string> ChangesOf(CreateDelegationTokenRequest request, CreateDelegationTokenResponse response) =>
        response.ErrorCode == ErrorCode.None ? [$"created delegation-token/{response.TokenId} for user/{response.PrincipalName}"] : [];

    protected override async ValueTask<CreateDelegationTokenResponse?> HandleAsync(
        CreateDelegationTokenRequest request,
        RequestContext context
    ) => Named(await CreateAsync(request, context), request, context);

    private async Task<CreateDelegationTokenResponse> CreateAsync(CreateDelegationTokenRequest request, RequestContext context)
    {
        var call = context.Call;
        if (!TokenApis.IsOpenTo(call.Caller))
            return Reject(ErrorCode.DelegationTokenRequestNotAllowed);
        // An owner of another type would pass the ACLs of that type, and then authenticate as the user of its name.
        if (
            DelegationTokens.OwnerOf(request, call.Caller.Principal).Type != Principal.UserType
            || request.Renewers.Exists(renewer => renewer.PrincipalType != Principal.UserType)
        )
            return Reject(ErrorCode.InvalidPrincipalType);
#pragma warning disable RS0030 // The node's seeded source is predictable.
        var tokenId = Base64Url.EncodeToString(RandomNumberGenerator.GetBytes(16));
#pragma warning restore RS0030
        try
        {
            var response = await controller.CreateTokenAsync(request, call, tokenId);
            await metadata.WaitUntilAsync(image =>
                response.ErrorCode != ErrorCode.None || image.Credentials.Tokens.ContainsKey(response.TokenId)
            );
            if (response.ErrorCode != ErrorCode.None)
                return response;
            // A token outlasts a password change that precedes it in the log. That change has then revoked this connection.
            return context.Connection.NeedsLogin ? Reject(ErrorCode.DelegationTokenRequestNotAllowed)
                : metadata.Current.Credentials.Tokens.ContainsKey(response.TokenId) ? response
                : Reject(ErrorCode.RequestTimedOut);
        }
        catch (Exception e) when (e.IsControllerFault())
        {
            return Reject(ControllerFaults.Of(e).Code);
        }
    }

    private static CreateDelegationTokenResponse Reject(ErrorCode error) =>
        new()
        {
            ErrorCode = error,
            IssueTimestampMs = -1,
            ExpiryTimestampMs = -1,
            MaxTimestampMs = -1,
        };

    private static CreateDelegationTokenResponse Named(
        CreateDelegationTokenResponse response,
        CreateDelegationTokenRequest request,
        RequestContext context
    )
    {
        (response.PrincipalType, response.PrincipalName) = DelegationTokens.OwnerOf(request, context.Caller.Principal);
        if (context.Version >= TokenApis.RequesterVersion)
            (response.TokenRequesterPrincipalType, response.TokenRequesterPrincipalName) = context.Caller.Principal;
        return response;
    }
}

/// <summary>
/// Handles RenewDelegationToken and ExpireDelegationToken 1-2. A token's owner and renewers may use both. A caller with ALTER on the
/// cluster may expire any token.
/// </summary>
public sealed class TokenExpiryHandler<TRequest, TResponse>(
    MetadataCache metadata,
    NodeConfig config,
    TimeProvider time,
    Func<TRequest, RequestContext, Task<TResponse>> send,
    Func<TRequest, TResponse, (ReadOnlyMemory<byte> Hmac, ErrorCode Error, long ExpiryMs)> outcomeOf,
    Func<ErrorCode, TResponse> reject
) : ApiHandler<TRequest, TResponse>
    where TRequest : class, IRequest<TRequest, TResponse>
    where TResponse : class, IMessage<TResponse>
{
    protected override Admission Authorize(TRequest request, RequestContext context) => CheckedByHandler;

    protected override async ValueTask<TResponse?> HandleAsync(TRequest request, RequestContext context)
    {
        if (!TokenApis.IsOpenTo(context.Caller))
            return reject(ErrorCode.DelegationTokenRequestNotAllowed);
        try
        {
            var before = new DelegationTokens(metadata.Current.Credentials, config, time.WallClockMs());
            var response = await send(request, context);
            var (hmac, error, expiryMs) = outcomeOf(request, response);
            if (error != ErrorCode.None)
                return response;
            var id = before.Find(hmac)?.TokenId ?? "unknown";
            context.Audit([$"set the expiry of delegation-token/{id} to {expiryMs}"]);
            await metadata.WaitUntilAsync(image =>
                !image.Credentials.Tokens.TryGetValue(id, out var token) || token.ExpirationTimestamp == expiryMs
            );
            return response;
        }
        catch (Exception e) when (e.IsControllerFault())
        {
            return reject(ControllerFaults.Of(e).Code);
        }
    }
}

/// <summary>
/// Handles DescribeDelegationToken 1-3: lists tokens, including their secrets. Callers see the tokens in which they are named. Other tokens
/// require DESCRIBE on the token or DESCRIBE_TOKENS on its owner.
/// </summary>
public sealed class DescribeDelegationTokenHandler(MetadataCache metadata, NodeConfig config)
    : ApiHandler<DescribeDelegationTokenRequest, DescribeDelegationTokenResponse>
{
    protected override Admission Authorize(DescribeDelegationTokenRequest request, RequestContext context) => CheckedByHandler;

    protected override ValueTask<DescribeDelegationTokenResponse?> HandleAsync(
        DescribeDelegationTokenRequest request,
        RequestContext context
    )
    {
        if (!TokenApis.IsOpenTo(context.Caller))
            return new(new DescribeDelegationTokenResponse { ErrorCode = ErrorCode.DelegationTokenRequestNotAllowed });
        if (DelegationTokens.SecretKeyOf(config) is not { } secretKey)
            return new(new DescribeDelegationTokenResponse { ErrorCode = ErrorCode.DelegationTokenAuthDisabled });
        var wanted = request.Owners?.Select(owner => new Principal(owner.PrincipalType, owner.PrincipalName)).ToHashSet();
        var tokens =
            from token in metadata.Current.Credentials.Tokens.Values
            let named = token.Renewers.Append(token.Owner).Append(token.Requester).Select(Parse)
            where wanted is null || wanted.Overlaps(named)
            where
                named.Contains(context.Caller.Principal)
                || context.Access.Allows(AclOperation.Describe, Resource.DelegationToken(token.TokenId))
                || context.Access.Allows(AclOperation.DescribeTokens, Resource.User(Parse(token.Owner)))
            select Describe(token, secretKey, context.Version);
        return new(new DescribeDelegationTokenResponse { Tokens = [.. tokens] });
    }

    private static Principal Parse(string text) => Principal.TryParse(text) ?? new("", text);

    private static DescribeDelegationTokenResponse.DescribedDelegationToken Describe(
        DelegationTokenRecord token,
        string secretKey,
        short version
    )
    {
        var described = new DescribeDelegationTokenResponse.DescribedDelegationToken
        {
            TokenId = token.TokenId,
            Hmac = CredentialsImage.HmacOf(token.TokenId, secretKey),
            IssueTimestamp = token.IssueTimestamp,
            ExpiryTimestamp = token.ExpirationTimestamp,
            MaxTimestamp = token.MaxTimestamp,
        };
        (described.PrincipalType, described.PrincipalName) = Parse(token.Owner);
        if (version >= TokenApis.RequesterVersion)
            (described.TokenRequesterPrincipalType, described.TokenRequesterPrincipalName) = Parse(token.Requester);
        foreach (var (type, name) in token.Renewers.Select(Parse))
            described.Renewers.Add(new() { PrincipalType = type, PrincipalName = name });
        return described;
    }
}
