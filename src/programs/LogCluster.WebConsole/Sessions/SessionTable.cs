using System.Collections.Concurrent;
using LogCluster.Admin.Connections;
using LogCluster.Core.Security;
using LogCluster.Http;
using LogCluster.Networking;
using LogCluster.Security;
using LogCluster.Security.Sasl;

namespace LogCluster.WebConsole.Sessions;

/// <summary>The sessions of one console, by the secret in their cookie. They live in memory only. Thread-safe.</summary>
internal sealed class SessionTable : IDisposable
{
    private const int SessionsPerUserMax = 16;

    /// <summary>
    /// The combined read throughput limit for searches, traces and counts, which restricts them to a fraction of one core.
    /// </summary>
    private const int ReadBytesPerSecond = 100 << 20;
    private static readonly TimeSpan IdleMax = TimeSpan.FromHours(1);
    private static readonly TimeSpan AgeMax = TimeSpan.FromHours(12);
    private static readonly TimeSpan SweepInterval = TimeSpan.FromSeconds(15);
    private static readonly SecretCookie Cookie = new("logcluster");

    private readonly ConcurrentDictionary<string, Session> _sessions = new(StringComparer.Ordinal);
    private readonly ReadThrottle _throttle;
    private readonly ITimer _sweep;

    public SessionTable(IConsoleAccess access, TimeProvider time)
    {
        Access = access;
        _throttle = new(ReadBytesPerSecond, time);
        _sweep = time.CreateTimer(_ => Sweep(), null, SweepInterval, SweepInterval);
    }

    public IConsoleAccess Access { get; }

    /// <summary>
    /// Returns the session of a request. Null if the browser has to log in. Without logins all browsers share one session.
    /// </summary>
    public async Task<Session?> FindAsync(HttpContext context)
    {
        var session = _sessions.GetValueOrDefault(SecretOf(context));
        var isAlive = session?.Grant is null || await session.Grant.KeepAliveAsync();
        if (!isAlive)
        {
            LogOut(context);
            return null;
        }

        if (session is not null || Access.Kind != LoginKind.None)
            return session;
        return _sessions.GetOrAdd("", await OpenAsync(Caller.Anonymous(HttpCaller.PeerOf(context).Host), ""));
    }

    /// <summary>Checks a password, creates a session and sets its cookie. Throws <see cref="RefusedException"/>.</summary>
    public async Task LogInAsync(HttpContext context, string user, string password)
    {
        if (Access.Kind is LoginKind.None or LoginKind.OpenId)
            throw new RefusedException(StatusCodes.Status400BadRequest, "This console does not accept passwords.");
        var isToken = Access.Kind == LoginKind.Token;
        var outcome = await HttpCaller.LogInAsync(context, isToken ? "" : user, password);
        if (outcome == LoginOutcome.Withheld)
            throw new RefusedException(StatusCodes.Status429TooManyRequests, AuthenticationThrottle.RetryAdvice);
        if (outcome != LoginOutcome.Admitted)
            throw new RefusedException(
                StatusCodes.Status401Unauthorized,
                isToken ? "The token is wrong." : "The user is unknown, or the password is wrong."
            );
        if (Access.RefusalOf(HttpCaller.Of(context)) is { } refusal)
            throw new RefusedException(StatusCodes.Status403Forbidden, refusal);
        Add(context, await OpenAsync(HttpCaller.Of(context), password));
    }

    /// <summary>Creates a session after an OpenID Connect login, and sets its cookie.</summary>
    public async Task LogInAsync(HttpContext context, OpenIdGrant grant)
    {
        var (user, access) = await Access.OpenAsync(grant, HttpCaller.PeerOf(context).Host);
        Add(context, new(user, access with { Throttle = _throttle }) { Grant = grant });
    }

    private void Add(HttpContext context, Session session)
    {
        LogOut(context);
        foreach (
            var (surplus, _) in _sessions
                .Where(other => other.Value.Identity == session.Identity)
                .OrderBy(other => other.Value.Idle)
                .Skip(SessionsPerUserMax - 1)
        )
            End(surplus);
        _sessions[Cookie.Issue(context)] = session;
    }

    public void LogOut(HttpContext context) => End(SecretOf(context));

    private async Task<Session> OpenAsync(Caller caller, string password) =>
        new(caller.Principal.Name, await Access.OpenAsync(caller, password) with { Throttle = _throttle });

    private string SecretOf(HttpContext context) => Access.Kind == LoginKind.None ? "" : Cookie.Read(context) ?? "";

    private void Sweep()
    {
        foreach (var (secret, session) in _sessions)
        {
            if (session.Idle > IdleMax || session.Age > AgeMax)
                End(secret);
            else
                session.Sweep();
        }
    }

    private void End(string secret)
    {
        if (_sessions.TryRemove(secret, out var session))
            session.Dispose();
    }

    public void Dispose()
    {
        _sweep.Dispose();
        foreach (var secret in _sessions.Keys)
            End(secret);
    }
}
