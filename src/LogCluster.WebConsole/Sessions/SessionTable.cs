using System.Collections.Concurrent;
using LogCluster.Admin.Connections;
using LogCluster.Core.Security;
using LogCluster.Http;

namespace LogCluster.WebConsole.Sessions;

/// <summary>The sessions of one console, by the secret in their cookie. They live in memory only. Thread-safe.</summary>
internal sealed class SessionTable : IDisposable
{
    private const int SessionsPerUserMax = 16;

    /// <summary>The limit for all searches, traces and counts together, which then take a small part of one core.</summary>
    private const int ReadBytesPerSecond = 100 << 20;
    private static readonly TimeSpan IdleMax = TimeSpan.FromHours(1);
    private static readonly TimeSpan AgeMax = TimeSpan.FromHours(12);
    private static readonly TimeSpan SweepInterval = TimeSpan.FromSeconds(15);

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
        if (_sessions.TryGetValue(SecretOf(context), out var session) || Access.Kind != LoginKind.None)
            return session;
        return _sessions.GetOrAdd("", await OpenAsync(Caller.Anonymous(HttpCaller.PeerOf(context).Host), ""));
    }

    /// <summary>Sets the cookie of a new session. Throws <see cref="RefusedException"/>.</summary>
    public async Task LogInAsync(HttpContext context, string user, string password)
    {
        if (Access.Kind == LoginKind.None)
            throw new RefusedException(StatusCodes.Status400BadRequest, "This cluster has no logins.");
        var isToken = Access.Kind == LoginKind.Token;
        var isAccepted = await HttpCaller.LogInAsync(context, isToken ? "" : user, password);
        if (!isAccepted)
            throw new RefusedException(
                StatusCodes.Status401Unauthorized,
                isToken ? "The token is wrong." : "The user is unknown, or the password is wrong."
            );
        var session = await OpenAsync(HttpCaller.Of(context), password);
        LogOut(context);
        foreach (
            var (surplus, _) in _sessions
                .Where(other => other.Value.User == session.User)
                .OrderBy(other => other.Value.Idle)
                .Skip(SessionsPerUserMax - 1)
        )
            End(surplus);
        // A version 4 UUID has 122 bits from the system's secure source, and needs no OpenSSL.
        var secret = $"{Guid.NewGuid():N}";
        _sessions[secret] = session;
        var isSecure = context.Request.IsHttps || context.Request.Headers.Origin.ToString().StartsWith("https:", StringComparison.Ordinal);
        context.Response.Cookies.Append(
            CookieOf(context),
            secret,
            new()
            {
                HttpOnly = true,
                SameSite = SameSiteMode.Strict,
                Secure = isSecure,
                Path = "/api",
            }
        );
    }

    public void LogOut(HttpContext context) => End(SecretOf(context));

    private async Task<Session> OpenAsync(Caller caller, string password) =>
        new(caller.Principal.Name, await Access.OpenAsync(caller, password) with { Throttle = _throttle });

    /// <summary>Browsers share cookies between the ports of a host.</summary>
    private static string CookieOf(HttpContext context) => $"logcluster{context.Request.Host.Port}";

    private string SecretOf(HttpContext context) => Access.Kind == LoginKind.None ? "" : context.Request.Cookies[CookieOf(context)] ?? "";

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
