using System.Buffers.Binary;
using System.Text;
using System.Text.Unicode;
using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.Networking;
using LogCluster.Protocol;

namespace LogCluster.Security.Sasl;

/// <summary>
/// Runs the server side of SASL for one connection. It awaits a handshake, then messages, and then lets requests pass until the session
/// ends. If the session can expire, the same user may re-authenticate (KIP-368). After version 0 of the handshake the messages are bare
/// frames. Not thread-safe, and unusable after a refusal.
/// </summary>
/// <param name="host">The address of the client.</param>
public sealed class SaslSession(SaslServer server, AuthenticationThrottle guesses, string host, TimeProvider time)
{
    /// <summary>Limits ApiVersions requests before authentication. A client retries if its first version was too new.</summary>
    private const int VersionRequestsMax = 4;

    private SaslOffer? _offer;
    private SaslResponder? _next;
    private bool _isBare;
    private int _versionRequests;
    private long _startedAt;
    private TimeSpan? _lifetime;
    private (string Id, string Secret)? _accessKey;

    /// <summary>The user that has authenticated; null before the first authentication.</summary>
    public Identity? Identity { get; private set; }

    /// <summary>The detailed rejection reason for the server log. The client receives a less specific message.</summary>
    public string? Refusal { get; private set; }

    /// <summary>The user name, if the client was rejected after trying a password for an existing user; otherwise null.</summary>
    public string? RefusedUser { get; private set; }

    /// <summary>
    /// Handles an authentication frame and returns the reply. Returns null if the frame may proceed to the request handler.
    /// </summary>
    public ValueTask<GuardReply?> InspectAsync(ReadOnlyMemory<byte> frame)
    {
        Invariant.Check(Refusal is null);
        if (_next is not null)
            return _isBare ? AnswerAsync(header: null, frame) : ReadMessageAsync(frame);
        if (Identity is not null && _lifetime is null)
            return default;
        var key = (ApiKey)(frame.Length < sizeof(short) ? -1 : BinaryPrimitives.ReadInt16BigEndian(frame.Span));
        if (key == ApiKey.SaslHandshake)
            return new(ShakeHands(frame));
        if (Identity is not null)
            return new(time.GetElapsedTime(_startedAt) < _lifetime ? null : Refuse($"The session of {Identity.Principal} has expired."));
        _versionRequests++;
        return new(
            key == ApiKey.ApiVersions && _versionRequests <= VersionRequestsMax
                ? null
                : Refuse($"The client sent {key} before authenticating: set its security.protocol to SASL_SSL or SASL_PLAINTEXT.")
        );
    }

    /// <summary>Whether the authenticated session has expired. Thread-safe.</summary>
    public bool HasExpired => time.GetElapsedTime(_startedAt) >= _lifetime;

    /// <inheritdoc cref="IConnectionGuard.LogInAsync"/>
    public Task<LoginOutcome> LogInAsync(string user, string secret) => LogInAsync(user, () => server.IdentifyAsync(user, secret));

    /// <summary>Authenticates the first signed request. Every later request is verified too, so no re-authentication is due.</summary>
    public Task<LoginOutcome> LogInAsync(string accessKey, Func<string, bool> isSignedWith) => LogInAsync(accessKey, () =>
        {
            if (_accessKey is not null)
                throw new LoginException("A request has a wrong signature, or another access key than its connection.");
            var found = server.FindAccessKey(accessKey);
            if (!isSignedWith(found?.Secret ?? "") || found is not ({ Length: > 0 } secret, var owner))
                throw SaslNames.WrongPassword(accessKey, isKnown: found is not null);
            _accessKey = (accessKey, secret);
            return Task.FromResult((owner, TimeSpan.Zero));
        });

    /// <summary>Returns whether a request is signed with the access key that authenticated this session.</summary>
    public bool IsSignedByUser(string accessKey, Func<string, bool> isSignedWith) =>
        Refusal is null && !HasExpired && _accessKey is var (id, secret) && id == accessKey && isSignedWith(secret);

    private async Task<LoginOutcome> LogInAsync(string user, Func<Task<(Identity Identity, TimeSpan SessionMax)>> identify)
    {
        Invariant.Check(Refusal is null);
        try
        {
            var (identity, sessionMax) = await identify();
            if (identity.ExpiresAt is null && !await guesses.TryWaitAsync(host, user, isWrong: false))
                return Withhold(user);
            Begin(identity, sessionMax);
            return LoginOutcome.Admitted;
        }
        catch (LoginException e)
        {
            RefusedUser = e.Guess is { IsKnown: true } ? user : null;
            if (e.Guess is { } guess && !await guesses.TryWaitAsync(host, user, isWrong: true, guess.IsKnown))
                return Withhold(RefusedUser);
            Refusal = e.Message;
            return LoginOutcome.Refused;
        }

        LoginOutcome Withhold(string? knownUser)
        {
            TurnAway(knownUser);
            return LoginOutcome.Withheld;
        }
    }

    private GuardReply ShakeHands(ReadOnlyMemory<byte> frame)
    {
        if (Read<SaslHandshakeRequest>(frame, ApiKey.SaslHandshake) is not var (header, request))
            return Refuse("The SASL handshake is malformed.");
        var offers = _offer is null ? server.Offers : [_offer];
        _offer = offers.FirstOrDefault(offer => offer.Name == request.Mechanism);
        (_next, _isBare) = (_offer?.First, header.RequestApiVersion == 0);
        var names = offers.Select(offer => offer.Name).ToList();
        var response = Write(
            header,
            new SaslHandshakeResponse
            {
                ErrorCode = _offer is null ? ErrorCode.UnsupportedSaslMechanism : ErrorCode.None,
                Mechanisms = names,
            }
        );
        return _offer is null
            ? Refuse($"The client requested a mechanism other than {string.Join(", ", names)}.", response)
            : new(response);
    }

    private ValueTask<GuardReply?> ReadMessageAsync(ReadOnlyMemory<byte> frame) =>
        Read<SaslAuthenticateRequest>(frame, ApiKey.SaslAuthenticate) is var (header, request)
            ? AnswerAsync(header, request.AuthBytes)
            : new(Refuse("The client sent a request other than SaslAuthenticate during authentication."));

    private async ValueTask<GuardReply?> AnswerAsync(RequestHeader? header, ReadOnlyMemory<byte> message)
    {
        Invariant.Check(_next is not null && _offer is not null);
        try
        {
            var step = await _next(Utf8.IsValid(message.Span) ? Encoding.UTF8.GetString(message.Span) : throw SaslNames.Malformed());
            // Only passwords have no expiry. A token is too long to guess.
            if (step is SaslStep.Success { Identity: { ExpiresAt: null, Principal.Name: var user } })
            {
                if (!await guesses.TryWaitAsync(host, user, isWrong: false))
                    return TurnAway(user);
            }

            var lifetimeMs = step is SaslStep.Success success ? Begin(success.Identity, _offer.SessionMax) : 0;
            _next = (step as SaslStep.Challenge)?.Next;
            var answer = Encoding.UTF8.GetBytes(step.Answer);
            if (header is not null)
                return new(Write(header, new SaslAuthenticateResponse { AuthBytes = answer, SessionLifetimeMs = lifetimeMs }));
            var bare = Frame.Begin();
            bare.WriteRaw(answer);
            return new(bare);
        }
        catch (LoginException e)
        {
            if (e.Guess is var (user, isKnown))
            {
                RefusedUser = isKnown ? user : null;
                if (!await guesses.TryWaitAsync(host, user, isWrong: true, isKnown))
                    return TurnAway(RefusedUser);
            }

            var response = new SaslAuthenticateResponse
            {
                ErrorCode = ErrorCode.SaslAuthenticationFailed,
                ErrorMessage = "Authentication failed: the credentials are not valid.",
            };
            return Refuse($"{_offer.Name}: {e.Message}", header is null ? null : Write(header, response));
        }
    }

    /// <summary>Starts an authenticated session, and returns its lifetime in milliseconds; 0 for no limit.</summary>
    private long Begin(Identity identity, TimeSpan sessionMax)
    {
        if (Identity is not null && Identity.Principal != identity.Principal)
            throw new LoginException($"The connection of {Identity.Principal} cannot reauthenticate as {identity.Principal}.");
        var lifetime = identity.ExpiresAt - time.GetUtcNow();
        if (lifetime <= TimeSpan.Zero)
            throw new LoginException($"The token of {identity.Principal} has expired.");
        if (sessionMax > TimeSpan.Zero && (lifetime is null || sessionMax < lifetime))
            lifetime = sessionMax;
        (Identity, _lifetime, _startedAt) = (identity, lifetime, time.GetTimestamp());
        // Clients put it into timers of 32 bits.
        return int.CreateSaturating(Math.Ceiling(lifetime?.TotalMilliseconds ?? 0));
    }

    /// <summary>
    /// Closes a throttled connection without a response. Clients retry after a disconnect, but not after failed authentication.
    /// </summary>
    private GuardReply TurnAway(string? knownUser)
    {
        RefusedUser = knownUser;
        return Refuse(AuthenticationThrottle.Refusal);
    }

    private GuardReply Refuse(string reason, WireWriter? response = null)
    {
        Refusal = reason;
        return new(response, IsLast: true);
    }

    private static (RequestHeader Header, TRequest Request)? Read<TRequest>(ReadOnlyMemory<byte> frame, ApiKey key)
        where TRequest : IMessage<TRequest>
    {
        var reader = new WireReader(frame);
        var header = RequestHeader.Read(ref reader);
        if (reader.Failed || header.RequestApiKey != (short)key || !ApiVersions.Get(key).Supports(header.RequestApiVersion))
            return null;
        var request = TRequest.Read(ref reader, header.RequestApiVersion);
        return reader.Failed ? null : (header, request);
    }

    private static WireWriter Write(RequestHeader header, IMessage response)
    {
        var frame = Frame.Begin();
        ResponseHeader.Write(frame, (ApiKey)header.RequestApiKey, header.RequestApiVersion, header.CorrelationId);
        response.Write(frame, header.RequestApiVersion);
        return frame;
    }
}
