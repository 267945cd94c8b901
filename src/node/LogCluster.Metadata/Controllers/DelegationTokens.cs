using System.Runtime.CompilerServices;
using System.Security.Cryptography;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.StateMachines;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Decides the requests that create, renew and expire delegation tokens (KIP-48, KIP-373). The handlers have already checked the caller's
/// authentication method and its permission to act for the owner. Each instance serves one command.
/// </summary>
public sealed class DelegationTokens(CredentialsImage image, NodeConfig config, long wallClockMs)
{
    /// <summary>The token limit per requester. Any user may create tokens, and each occupies metadata on every node.</summary>
    private const int TokensPerRequesterMax = 10_000;

    private const int PrincipalsLengthMax = 4_096;

    /// <summary>Whether the cluster's metadata.version supports delegation token records.</summary>
    public bool IsSupported { get; init; } = true;

    /// <summary>
    /// Caches a hash of each token's HMAC, because any user can trigger a search over all tokens. An entry lives as long as its record.
    /// </summary>
    private static readonly ConditionalWeakTable<DelegationTokenRecord, Fingerprint> Fingerprints = [];

    private readonly string? _secretKey = SecretKeyOf(config);

    private static int RemovalsPerTurnMax => Knob.Of(1_000);

    /// <summary>Returns the key that signs tokens; null where tokens are disabled.</summary>
    public static string? SecretKeyOf(NodeConfig config) => config.DelegationTokenSecretKey is { Length: > 0 } key ? key : null;

    public static Principal OwnerOf(CreateDelegationTokenRequest request, Principal requester) =>
        request.OwnerPrincipalName is { Length: > 0 } name ? new(request.OwnerPrincipalType ?? "", name) : requester;

    /// <summary>Creates a delegation token, and returns its HMAC and expiry times.</summary>
    /// <param name="tokenId">The new token's id, from a secure random number generator.</param>
    public Decision<CreateDelegationTokenResponse> Create(CreateDelegationTokenRequest request, Principal requester, string tokenId)
    {
        if (_secretKey is null)
            return new CreateDelegationTokenResponse { ErrorCode = ErrorCode.DelegationTokenAuthDisabled };
        if (!IsSupported)
            return new CreateDelegationTokenResponse { ErrorCode = ErrorCode.UnsupportedVersion };
        var maxMs = After(AtMost(request.MaxLifetimeMs, "delegation.token.max.lifetime.ms"));
        var token = new DelegationTokenRecord
        {
            TokenId = tokenId,
            Owner = $"{OwnerOf(request, requester)}",
            Requester = $"{requester}",
            Renewers = request.Renewers.ConvertAll(renewer => $"{new Principal(renewer.PrincipalType, renewer.PrincipalName)}"),
            IssueTimestamp = wallClockMs,
            MaxTimestamp = maxMs,
            ExpirationTimestamp = Math.Min(maxMs, After(config.DelegationTokenExpiryTimeMs)),
        };
        if (
            token.Owner.Length + token.Renewers.Sum(renewer => renewer.Length) > PrincipalsLengthMax
            || image.Tokens.Values.Count(other => other.Requester == token.Requester) >= TokensPerRequesterMax
        )
            return new CreateDelegationTokenResponse { ErrorCode = ErrorCode.PolicyViolation };
        var response = new CreateDelegationTokenResponse
        {
            TokenId = tokenId,
            Hmac = CredentialsImage.HmacOf(tokenId, _secretKey),
            IssueTimestampMs = wallClockMs,
            ExpiryTimestampMs = token.ExpirationTimestamp,
            MaxTimestampMs = maxMs,
        };
        return new MetadataDecision<CreateDelegationTokenResponse>(response, [token]);
    }

    public Decision<RenewDelegationTokenResponse> Renew(RenewDelegationTokenRequest request, Principal caller)
    {
        var token = Find(request.Hmac);
        var error = token is not null && HasExpired(token) ? ErrorCode.DelegationTokenExpired : Check(token, caller);
        if (error != ErrorCode.None)
            return new RenewDelegationTokenResponse { ErrorCode = error };
        var renewed = ExpiringAfter(token!, AtMost(request.RenewPeriodMs, "delegation.token.expiry.time.ms"));
        return new MetadataDecision<RenewDelegationTokenResponse>(new() { ExpiryTimestampMs = renewed.ExpirationTimestamp }, [renewed]);
    }

    /// <summary>Sets a token to expire after the requested period. A negative period deletes it immediately.</summary>
    public Decision<ExpireDelegationTokenResponse> Expire(ExpireDelegationTokenRequest request, Principal caller, bool mayExpireAny)
    {
        var token = Find(request.Hmac);
        var error = token is not null && mayExpireAny ? ErrorCode.None : Check(token, caller);
        if (error != ErrorCode.None)
            return new ExpireDelegationTokenResponse { ErrorCode = error };
        if (request.ExpiryTimePeriodMs < 0)
            return new MetadataDecision<ExpireDelegationTokenResponse>(new() { ExpiryTimestampMs = wallClockMs }, [Removal(token!)]);
        if (HasExpired(token!))
            return new ExpireDelegationTokenResponse { ErrorCode = ErrorCode.DelegationTokenExpired };
        var changed = ExpiringAfter(token!, request.ExpiryTimePeriodMs);
        return new MetadataDecision<ExpireDelegationTokenResponse>(new() { ExpiryTimestampMs = changed.ExpirationTimestamp }, [changed]);
    }

    /// <summary>
    /// Finds the token with this HMAC; null if there is none. It compares hashes, so its timing does not reveal how much of the HMAC
    /// matched.
    /// </summary>
    public DelegationTokenRecord? Find(ReadOnlyMemory<byte> hmac)
    {
        if (_secretKey is null)
            return null;
        var wanted = SHA256.HashData(hmac.Span);
        return image.Tokens.Values.FirstOrDefault(token => HashOf(token, _secretKey).AsSpan().SequenceEqual(wanted));
    }

    /// <summary>Removes expired tokens at intervals, while this controller leads.</summary>
    internal static void ScheduleRemoval(ControllerState state, HostTimers timers, bool isSoon = false)
    {
        var config = state.Defaults.Config;
        if (SecretKeyOf(config) is null)
            return;
        timers.Schedule(isSoon ? 1 : (long)NodeConfig.ForTimer(config.DelegationTokenExpiryCheckInterval).TotalMilliseconds, () =>
        {
            var removals = new DelegationTokens(state.Image.Credentials, config, timers.WallClockMs).RemoveExpired();
            ScheduleRemoval(state, timers, isSoon: removals.Count > 0);
            return new MetadataDecision<NoReply>(default, removals);
        });
    }

    private static byte[] HashOf(DelegationTokenRecord token, string secretKey)
    {
        if (Fingerprints.TryGetValue(token, out var known) && known.SecretKey == secretKey)
            return known.Hash;
        var hash = SHA256.HashData(CredentialsImage.HmacOf(token.TokenId, secretKey));
        Fingerprints.AddOrUpdate(token, new(secretKey, hash));
        return hash;
    }

    private List<IMetadataRecord> RemoveExpired() => [.. image.Tokens.Values.Where(HasExpired).Take(RemovalsPerTurnMax).Select(Removal)];

    private ErrorCode Check(DelegationTokenRecord? token, Principal caller) =>
        token switch
        {
            null => _secretKey is null ? ErrorCode.DelegationTokenAuthDisabled : ErrorCode.DelegationTokenNotFound,
            _ when token.Renewers.Append(token.Owner).Contains($"{caller}", StringComparer.Ordinal) => ErrorCode.None,
            _ => ErrorCode.DelegationTokenOwnerMismatch,
        };

    private bool HasExpired(DelegationTokenRecord token) => Math.Min(token.ExpirationTimestamp, token.MaxTimestamp) < wallClockMs;

    private long AtMost(long wantedMs, string key) => wantedMs > 0 ? Math.Min(wantedMs, config.Long(key)) : config.Long(key);

    private long After(long periodMs) => wallClockMs + Math.Min(periodMs, long.MaxValue - wallClockMs);

    private static RemoveDelegationTokenRecord Removal(DelegationTokenRecord token) => new() { TokenId = token.TokenId };

    private DelegationTokenRecord ExpiringAfter(DelegationTokenRecord token, long periodMs) =>
        new()
        {
            TokenId = token.TokenId,
            Owner = token.Owner,
            Requester = token.Requester,
            Renewers = token.Renewers,
            IssueTimestamp = token.IssueTimestamp,
            MaxTimestamp = token.MaxTimestamp,
            ExpirationTimestamp = Math.Min(token.MaxTimestamp, After(periodMs)),
        };

    private sealed record Fingerprint(string SecretKey, byte[] Hash);
}
