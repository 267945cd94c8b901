using Amazon;
using Amazon.Runtime;
using Amazon.Runtime.CredentialManagement;
using Amazon.Runtime.Credentials;
using Amazon.Runtime.SharedInterfaces;
using Amazon.RuntimeDependencies;
using Amazon.SecurityToken;
using Amazon.SSO;
using Amazon.SSOOIDC;
using LogCluster.Storage.Objects;

namespace LogCluster.CloudStores;

/// <summary>
/// Supplies credentials from the address or from the default AWS provider chain, without reflection. Providers run only in
/// <see cref="RefreshAsync"/>, so their failures are never mistaken for a response of the store. Thread-safe.
/// </summary>
internal sealed class CredentialChain(S3Address location) : AWSCredentials
{
    /// <summary>How long a result is reused. Providers have their own caches, and renew credentials minutes before they expire.</summary>
    private const int ReuseMs = 1_000;

    /// <summary>The minimum interval between credential profile reloads after rejected requests.</summary>
    private const int ReloadPauseMs = 5_000;

    /// <summary>
    /// The initial timeout after which a hung credential provider is replaced. It doubles each time, because the SDK cannot terminate the
    /// provider's process.
    /// </summary>
    private const int LoadTimeoutMsMin = 15_000;

    private const int LoadTimeoutMsMax = 900_000;

    /// <summary>
    /// How long a request waits for credentials. It is shorter than the callers' timeouts, so that the error can name the provider.
    /// </summary>
    private static readonly TimeSpan WaitTimeout = TimeSpan.FromSeconds(8);

    private readonly Lock _lock = new();
    private Task _refresh = Task.CompletedTask;
    private long _refreshDueMs;
    private long _reloadDueMs;
    private int _loadTimeoutMs = LoadTimeoutMsMin;
    private volatile bool _isSuspect;
    private (AWSCredentials? Resolved, AWSCredentials? Used) _provider;
    private volatile ImmutableCredentials? _current;

    /// <summary>Registers the clients that the SDK would otherwise load by reflection, which fails in a native binary.</summary>
    static CredentialChain()
    {
        var registry = GlobalRuntimeDependencyRegistry.Instance;
        var anonymous = new AnonymousAWSCredentials();
        registry.RegisterSecurityTokenServiceClient(context => new AmazonSecurityTokenServiceClient(
            anonymous,
            context.SecurityTokenServiceClientContextData.Region ?? RegionEndpoint.USEast1
        ));
        registry.RegisterSSOClient(context => new AmazonSSOClient(anonymous, context.SSOClientContextData.Region));
        registry.RegisterSSOOIDCClient(context => new AmazonSSOOIDCClient(anonymous, context.SSOOIDCClientContextData.Region));
    }

    public override ImmutableCredentials GetCredentials() => _current!;

    /// <summary>Loads current credentials. Call it before each request. Throws <see cref="IOException"/>.</summary>
    public async Task RefreshAsync(CancellationToken cancellation)
    {
        Task refresh;
        lock (_lock)
        {
            // Some providers block their thread, so concurrent requests share one task.
            if (_refresh.IsCompleted && Environment.TickCount64 >= _refreshDueMs)
                _refresh = LoadAsync();
            refresh = _refresh;
        }

        try
        {
            await refresh.WaitAsync(WaitTimeout, cancellation);
        }
        catch (TimeoutException e)
        {
            throw new IOException($"the AWS credentials for {location} cannot be loaded: the credential provider does not respond", e);
        }
    }

    /// <summary>Schedules a reload of the profile. The SDK's file watcher misses the symlink swap of a Kubernetes Secret.</summary>
    public void OnRejected() => _isSuspect = true;

    private async Task LoadAsync()
    {
        try
        {
            _current = location is { AccessKeyId: { } id, SecretAccessKey: { } secret }
                ? new(id, secret, location.SessionToken)
                : await Task.Run(() => ResolveProvider().GetCredentialsAsync()).WaitAsync(TimeSpan.FromMilliseconds(_loadTimeoutMs));
            _loadTimeoutMs = LoadTimeoutMsMin;
        }
        catch (TimeoutException)
        {
            (_isSuspect, _loadTimeoutMs) = (true, Math.Min(2 * _loadTimeoutMs, LoadTimeoutMsMax));
            throw;
        }
        catch (Exception e)
        {
            _isSuspect = true;
            throw new IOException($"the AWS credentials for {location} cannot be loaded: {Describe(e).ReplaceLineEndings(" ")}", e);
        }
        finally
        {
            _refreshDueMs = Environment.TickCount64 + ReuseMs;
        }
    }

    private AWSCredentials ResolveProvider()
    {
        var resolved = DefaultAWSCredentialsIdentityResolver.GetCredentials();
        if (!ReferenceEquals(resolved, _provider.Resolved))
            _provider = (resolved, WithSignedRoles(resolved));
        if (_isSuspect && Environment.TickCount64 >= _reloadDueMs)
        {
            (_isSuspect, _reloadDueMs) = (false, Environment.TickCount64 + ReloadPauseMs);
            if (ReadProfile() is { } reloaded)
                _provider = (resolved, WithSignedRoles(reloaded));
        }

        return _provider.Used!;
    }

    /// <summary>Creates a provider from the profile files. Returns null without a profile, or if the environment overrides it.</summary>
    private static AWSCredentials? ReadProfile()
    {
        var isOverridden = (Variable("AWS_ACCESS_KEY_ID") ?? Variable("AWS_WEB_IDENTITY_TOKEN_FILE")) is not null;
        var name = Variable("AWS_PROFILE") ?? "default";
        return !isOverridden && new CredentialProfileStoreChain().TryGetAWSCredentials(name, out var provider) ? provider : null;

        static string? Variable(string key) => Environment.GetEnvironmentVariable(key) is { Length: > 0 } value ? value : null;
    }

    private AWSCredentials WithSignedRoles(AWSCredentials provider) =>
        provider is AssumeRoleAWSCredentials role
            ? new SignedRole(role, WithSignedRoles(role.SourceCredentials), location.Region)
            : provider;

    /// <summary>Describes a failure with its causes. A service's error text may quote the request, so only its code is included.</summary>
    private static string Describe(Exception fault) =>
        fault switch
        {
            AmazonServiceException { ErrorCode.Length: > 0 } refusal => $"{refusal.ErrorCode} ({(int)refusal.StatusCode})",
            AggregateException { InnerException: { } cause } => Describe(cause),
            { InnerException: { } cause } => $"{fault.Message} {Describe(cause)}",
            _ => fault.Message,
        };

    /// <summary>
    /// Assumes a role with a signed request. The SDK does not pass the source credentials to a registered STS client, so its own provider
    /// would send AssumeRole unsigned.
    /// </summary>
    private sealed class SignedRole : RefreshingAWSCredentials
    {
        private readonly AssumeRoleAWSCredentials _role;
        private readonly AWSCredentials _source;
        private readonly string? _region;

        public SignedRole(AssumeRoleAWSCredentials role, AWSCredentials source, string? region) =>
            (_role, _source, _region, PreemptExpiryTime) = (role, source, region, TimeSpan.FromMinutes(5));

        protected override CredentialsRefreshState GenerateNewCredentials() => GenerateNewCredentialsAsync().GetAwaiter().GetResult();

        protected override async Task<CredentialsRefreshState> GenerateNewCredentialsAsync()
        {
            var region = _region is null ? FallbackRegionFactory.GetRegionEndpoint() : RegionEndpoint.GetBySystemName(_region);
            using var client = new AmazonSecurityTokenServiceClient(_source, region ?? RegionEndpoint.USEast1);
            var assumed = await ((ICoreAmazonSTS)client).CredentialsFromAssumeRoleAuthenticationAsync(
                _role.RoleArn,
                _role.RoleSessionName,
                _role.Options
            );
            return new(assumed, assumed.Expiration);
        }
    }
}
