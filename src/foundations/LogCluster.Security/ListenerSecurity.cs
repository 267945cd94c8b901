using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.Networking;
using LogCluster.Security.Sasl;
using LogCluster.Security.Tls;

namespace LogCluster.Security;

/// <summary>The TLS and SASL settings of one listener, and its limits for clients before authentication. Thread-safe.</summary>
public sealed record ListenerSecurity(TlsServer? Tls, SaslServer? Sasl, TimeProvider Time)
{
    /// <summary>The authentication timeout, measured from when the connection is accepted.</summary>
    public required TimeSpan LoginTimeMax { get; init; }

    /// <summary>Delays the response to a failed authentication, which slows down guessing (KIP-306).</summary>
    public required TimeSpan RefusalDelay { get; init; }

    public required FrameRestriction BeforeLogin { get; init; }

    public required AuthenticationThrottle Guesses { get; init; }

    /// <summary>Called for each refusal with the address, the reason, and the <see cref="SaslSession.RefusedUser"/>.</summary>
    public required Action<PeerAddress, string, string?> Refused { get; init; }

    public bool AdmitsStrangers => Sasl is null && Tls is not { RequiresCertificate: true };

    public IConnectionGuard GuardOf(IFrameChannel channel) => new Guard(this, channel);

    private sealed class Guard(ListenerSecurity listener, IFrameChannel channel) : IConnectionGuard
    {
        /// <summary>
        /// How long a revoked Kafka connection stays open without accepting requests, so that a user that changes its own password gets the
        /// response.
        /// </summary>
        private static readonly TimeSpan ResponseTime = TimeSpan.FromMilliseconds(500);

        private readonly long _acceptedAt = listener.Time.GetTimestamp();
        private readonly SaslSession? _session = listener.Sasl is null
            ? null
            : new(listener.Sasl, listener.Guesses, channel.Remote.Host, listener.Time);
        private volatile Identity? _admitted;
        private volatile string? _endReason;
        private long _revokedAt;

        /// <summary>
        /// Whether the peer uses a session protocol, such as AMQP. The node pushes to such a peer, so an expired session must end without a
        /// further request.
        /// </summary>
        private volatile bool _hasSessionProtocol;

        public bool IsAdmitted => _admitted is not null && _endReason is null;

        public Caller Caller { get; private set; } = Caller.Anonymous(channel.Remote.Host);

        public string? Review()
        {
            if (_admitted is not { } identity)
            {
                var isOverdue = listener.Time.GetElapsedTime(_acceptedAt) > listener.LoginTimeMax;
                return isOverdue ? "it did not complete its handshake and authentication in time" : null;
            }

            if (_endReason is null && identity.IsRevoked?.Invoke() == true)
            {
                Volatile.Write(ref _revokedAt, listener.Time.GetTimestamp());
                _endReason = $"the credentials with which {identity.Principal} authenticated were changed or deleted";
            }

            if (_hasSessionProtocol && _session!.HasExpired)
                _endReason = $"the session of {identity.Principal} has expired";
            return _hasSessionProtocol || listener.Time.GetElapsedTime(Volatile.Read(ref _revokedAt)) >= ResponseTime ? _endReason : null;
        }

        public async Task OpenAsync(int frameBytesMin, string? applicationProtocol)
        {
            channel.Restrict(listener.BeforeLogin with { BytesMax = Math.Max(listener.BeforeLogin.BytesMax, frameBytesMin) });
            if (listener.Tls is not { } tls)
                return;
            try
            {
                await channel.SecureAsync(new TlsHandshake(IsServer: true, stream => tls.AcceptAsync(stream, applicationProtocol)));
                if (_session is null)
                    Admit(new Identity(tls.PrincipalOf(channel.Certificate)));
            }
            catch (LoginException e)
            {
                await RefuseAsync(e.Message);
                throw;
            }
        }

        public async ValueTask<GuardReply?> InspectAsync(PooledBuffer frame)
        {
            if (_session is null)
                return null;
            if (_endReason is { } endReason)
            {
                await RefuseAsync($"The connection is closed, because {endReason}.");
                return new(Response: null, IsLast: true);
            }

            var reply = await _session.InspectAsync(frame.Memory);
            if (_session.Refusal is { } reason)
                await RefuseAsync(reason);
            else if (reply is not null && _session.Identity is { } identity)
                Admit(identity);
            return reply;
        }

        public Task<LoginOutcome> LogInAsync(string user, string secret) => LogInAsync(session => session.LogInAsync(user, secret));

        public ValueTask<LoginOutcome> VerifySignatureAsync(string accessKey, Func<string, bool> isSignedWith) =>
            _endReason is not null ? new(LoginOutcome.Refused)
            : _session?.IsSignedByUser(accessKey, isSignedWith) == true ? new(LoginOutcome.Admitted)
            : new(LogInAsync(session => session.LogInAsync(accessKey, isSignedWith)));

        private async Task<LoginOutcome> LogInAsync(Func<SaslSession, Task<LoginOutcome>> logIn)
        {
            if (_session is null)
                return LoginOutcome.NotRequired;
            if (_session.Refusal is not null)
                return LoginOutcome.Refused;
            _hasSessionProtocol = true;
            var outcome = await logIn(_session);
            if (outcome == LoginOutcome.Admitted)
                Admit(_session.Identity!);
            else
                await RefuseAsync(_session.Refusal!);
            return outcome;
        }

        private void Admit(Identity identity)
        {
            Caller = Caller with { Principal = identity.Principal, IsTokenAuthenticated = identity.IsTokenAuthenticated };
            channel.Restrict(null);
            _admitted = identity;
        }

        private Task RefuseAsync(string reason)
        {
            listener.Refused(channel.Remote, reason, _session?.RefusedUser);
            return Task.Delay(listener.RefusalDelay, listener.Time);
        }
    }
}
