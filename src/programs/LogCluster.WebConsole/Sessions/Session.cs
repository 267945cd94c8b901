using LogCluster.Admin;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Operations;
using LogCluster.Security;

namespace LogCluster.WebConsole.Sessions;

/// <summary>
/// A console user's session, with its cluster connections and the cached results that its browser tabs share. Thread-safe.
/// </summary>
internal sealed class Session(string user, ClusterAccess access) : IDisposable
{
    private const int CallsMax = 4;
    private const int ViewsMax = 256;

    /// <summary>
    /// A view's cache lifetime as a multiple of its load time, clamped between <c>CacheTimeMin</c> and <c>CacheTimeMax</c>.
    /// </summary>
    private const int CacheTimeFactor = 5;
    private static readonly TimeSpan CacheTimeMin = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan CacheTimeMax = TimeSpan.FromSeconds(15);

    /// <summary>The maximum age of a client. New connections authenticate again, so a password change terminates the session.</summary>
    private static readonly TimeSpan ClientAgeMax = TimeSpan.FromSeconds(20);

    private readonly Lock _lock = new();
    private readonly SemaphoreSlim _calls = new(CallsMax);
    private readonly List<(AdminClient Admin, TimeSpan OpenedAt)> _idle = [];
    private readonly Dictionary<string, SharedView> _views = new(StringComparer.Ordinal);
    private readonly long _createdAt = access.Time.GetTimestamp();
    private TimeSpan _usedAt;
    private bool _isDisposed;

    public string User => user;

    /// <summary>The OpenID Connect grant, whose expiry terminates the session; null for other login methods.</summary>
    public OpenIdGrant? Grant { get; init; }

    /// <summary>
    /// Identifies the person behind the session. It uses the provider's subject, because other users could take the same name.
    /// </summary>
    public (bool IsOfProvider, string Id) Identity => (Grant is not null, Grant?.Subject ?? user);

    public TimeSpan Age => access.Time.GetElapsedTime(_createdAt);

    public TimeSpan Idle => Age - _usedAt;

    /// <summary>Binds a handler's session parameter to the request's authenticated session.</summary>
    public static ValueTask<Session?> BindAsync(HttpContext context) => new(context.Features.Get<Session>());

    /// <summary>
    /// Runs a call with a pooled admin client. Throws <see cref="RefusedException"/> if no client becomes available within the timeout.
    /// </summary>
    public async Task<T> CallAsync<T>(Func<AdminClient, Task<T>> call)
    {
        var hasTurn = await _calls.WaitAsync(access.Timeout);
        if (!hasTurn)
            throw new RefusedException(
                StatusCodes.Status429TooManyRequests,
                "Your other requests are still running. Try again in a moment."
            );
        var (client, isReusable) = (Rent(), false);
        try
        {
            // A refused login must end the call, and not become a finding of the health report.
            await client.Admin.Cluster.AnyAsync();
            var result = await call(client.Admin);
            // The next call must not inherit these.
            client.Admin.Cluster.Gaps.Take();
            isReusable = true;
            return result;
        }
        finally
        {
            lock (_lock)
            {
                if (isReusable && !_isDisposed)
                    _idle.Add(client);
                else
                    client.Admin.Dispose();
            }

            _calls.Release();
        }
    }

    /// <summary>Applies a change to the cluster, and invalidates all cached views.</summary>
    /// <param name="change">Applies the change, and returns the message for the user.</param>
    public async Task<Outcome> ChangeAsync(Func<AdminClient, Task<string>> change)
    {
        try
        {
            return new(await CallAsync(change));
        }
        finally
        {
            lock (_lock)
                _views.Clear();
        }
    }

    /// <summary>Plans a change again, applies the plan, and returns <paramref name="outcome"/>.</summary>
    public Task<Outcome> ApplyAsync(Func<AdminClient, Task<ChangePlan>> plan, string outcome) =>
        ChangeAsync(async admin =>
        {
            await (await plan(admin)).ApplyAsync();
            return outcome;
        });

    /// <summary>Returns a view from the session's cache, or loads it if it is missing or stale.</summary>
    /// <param name="read">Loads the view. It receives the previous result, if recent, for calculating rates.</param>
    public Task<View<T>> ViewAsync<T>(string key, Func<AdminClient, T?, Task<T>> read)
        where T : class
    {
        lock (_lock)
        {
            var known = _views.GetValueOrDefault(key);
            var former = (Task<View<T>>?)known?.Result;
            if (former is not null && Age < known!.FreshUntil)
                return former;
            if (known is null && _views.Count == ViewsMax)
                _views.Remove(_views.MinBy(view => view.Value.FreshUntil).Key);
            var shared = _views[key] = new();
            var formerData = former is { IsCompletedSuccessfully: true } ? former.Result.Data : null;
            var result = Task.Run(() => ReadAsync(shared, admin => read(admin, formerData)));
            shared.Result = result;
            return result;
        }
    }

    public Task<View<T>> ViewAsync<T>(string key, Func<AdminClient, Task<T>> read)
        where T : class => ViewAsync<T>(key, (admin, _) => read(admin));

    private async Task<View<T>> ReadAsync<T>(SharedView shared, Func<AdminClient, Task<T>> read)
    {
        var (startedAt, cacheTime) = (Age, TimeSpan.Zero);
        try
        {
            var view = await CallAsync(admin => View.OfAsync(admin, read));
            cacheTime = TimeSpan.FromTicks(Math.Clamp((Age - startedAt).Ticks * CacheTimeFactor, CacheTimeMin.Ticks, CacheTimeMax.Ticks));
            return view;
        }
        finally
        {
            lock (_lock)
                shared.FreshUntil = Age + cacheTime;
        }
    }

    private (AdminClient Admin, TimeSpan OpenedAt) Rent()
    {
        lock (_lock)
        {
            _usedAt = Age;
            Sweep();
            if (_idle is not [.., var client])
                return (new(access), Age);
            _idle.RemoveAt(_idle.Count - 1);
            return client;
        }
    }

    /// <summary>Closes expired idle connections and evicts old cached views, to free the resources of inactive sessions.</summary>
    public void Sweep()
    {
        lock (_lock)
        {
            foreach (var client in _idle.FindAll(client => _isDisposed || Age - client.OpenedAt > ClientAgeMax))
            {
                _idle.Remove(client);
                client.Admin.Dispose();
            }

            foreach (var (key, _) in _views.Where(view => Age - CacheTimeMax > view.Value.FreshUntil).ToList())
                _views.Remove(key);
        }
    }

    /// <summary>Closes the session, and lets running calls finish.</summary>
    public void Dispose()
    {
        lock (_lock)
            _isDisposed = true;
        Sweep();
    }

    private sealed class SharedView
    {
        public Task? Result { get; set; }

        public TimeSpan FreshUntil { get; set; } = TimeSpan.MaxValue;
    }
}

/// <summary>The data of a console view, with its timestamp and completeness.</summary>
/// <param name="Missing">Explains which data is missing because nodes are down; null if the view is complete.</param>
/// <param name="AtMs">When the read began, in ms since the Unix epoch.</param>
public sealed record View<T>(T Data, string? Missing, long AtMs);

internal static class View
{
    public static async Task<View<T>> OfAsync<T>(AdminClient admin, Func<AdminClient, Task<T>> read)
    {
        var atMs = admin.Cluster.Time.WallClockMs();
        var (data, gaps) = await admin.Cluster.WithGapsAsync(() => read(admin));
        return new(data, Advice.Explain(gaps, "This is incomplete: "), atMs);
    }
}

/// <summary>The outcome of a change, or the reason of a failure, as a sentence.</summary>
public sealed record Outcome(string Text);
