using LogCluster.Http;
using LogCluster.WebConsole.Api;
using LogCluster.WebConsole.Sessions;

namespace LogCluster.WebConsole;

/// <summary>The web console on one address: its pages and its JSON API. Disposing stops it and ends its sessions.</summary>
public sealed class ConsoleServer : IAsyncDisposable
{
    private static readonly HttpLimits Limits = new(ConnectionsMax: 256, HeaderBytesMax: 32 << 10, BodyBytesMax: 2 << 20);

    private readonly HttpServer _server;
    private readonly SessionTable _sessions;

    /// <summary>Configures the console's HTTP server and routes, without starting it.</summary>
    /// <param name="mapOtherApi">
    /// Maps an API that shares the port. It receives the /api requests that are not marked as console requests.
    /// </param>
    public ConsoleServer(
        HttpEndpoint endpoint,
        IConsoleAccess access,
        ConsoleSettings settings,
        Action<IApplicationBuilder>? mapOtherApi = null
    )
    {
        _server = new(endpoint, Limits, ApiJson.Default);
        _sessions = new(access, TimeProvider.System);
        if (mapOtherApi is not null)
            _server.App.MapWhen(
                context =>
                    context.Request.Path.StartsWithSegments("/api", StringComparison.Ordinal)
                    && context.Request.Headers.XRequestedWith != "console"
                    // A browser's download of an export cannot have that header.
                    && !context.Request.Path.StartsWithSegments("/api/topics", StringComparison.Ordinal),
                mapOtherApi
            );
        _server.App.Use(new RequestGuard(_sessions, settings).ServeAsync);
        ConsoleApi.Map(_server.App, _sessions, settings);
    }

    /// <inheritdoc cref="HttpServer.StartAsync"/>
    public Task<int> StartAsync() => _server.StartAsync();

    public async ValueTask DisposeAsync()
    {
        await _server.DisposeAsync();
        _sessions.Dispose();
    }
}
