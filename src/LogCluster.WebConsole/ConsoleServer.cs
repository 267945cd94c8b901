using System.Net;
using System.Net.Sockets;
using System.Text.Json.Serialization;
using LogCluster.WebConsole.Api;
using LogCluster.WebConsole.Sessions;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace LogCluster.WebConsole;

/// <summary>The web console on one address: its pages and its JSON API. Disposing stops it and ends its sessions.</summary>
public sealed class ConsoleServer : IAsyncDisposable
{
    private const int ConnectionsMax = 256;
    private const int RequestBytesMax = 2 << 20;

    private readonly HttpConnections _connections = new(ConnectionsMax);
    private readonly WebApplication _app;
    private readonly SessionTable _sessions;

    /// <param name="hosts">The names that browsers may use, besides localhost and numeric addresses.</param>
    /// <param name="secure">Adds TLS to the listener; null for plain HTTP.</param>
    public ConsoleServer(IPEndPoint address, IConsoleLogin login, IReadOnlyList<string> hosts, Action<ListenOptions>? secure = null)
    {
        var builder = CreateBuilder();
        builder.WebHost.ConfigureKestrel(kestrel =>
        {
            (kestrel.AddServerHeader, kestrel.Limits.MaxRequestBodySize) = (false, RequestBytesMax);
            kestrel.Listen(address, listener =>
            {
                listener.Protocols = HttpProtocols.Http1;
                listener.Use(next => connection => _connections.ServeAsync(connection, next));
                secure?.Invoke(listener);
            });
        });
        (_app, _sessions) = (builder.Build(), new(login, TimeProvider.System));
        _app.Use(
            async (context, next) =>
            {
                context.Request.IsHttps = secure is not null;
                _connections.OnRequest(context.Connection.Id, isRunning: true);
                try
                {
                    await next(context);
                }
                finally
                {
                    _connections.OnRequest(context.Connection.Id, isRunning: false);
                }
            }
        );
        _app.Use(new RequestGuard(_sessions, hosts).ServeAsync);
        ConsoleApi.Map(_app, _sessions);
    }

    /// <summary>Reads no files and no environment, and leaves signals to the program.</summary>
    internal static WebApplicationBuilder CreateBuilder()
    {
        var builder = WebApplication.CreateEmptyBuilder(new() { ContentRootPath = AppContext.BaseDirectory });
        builder.WebHost.UseKestrelCore();
        builder
            .Services.AddRoutingCore()
            .AddSingleton<IHostLifetime, NoSignals>()
            .Configure<RouteHandlerOptions>(routes => routes.ThrowOnBadRequest = true)
            .ConfigureHttpJsonOptions(json =>
            {
                var options = json.SerializerOptions;
                (options.TypeInfoResolver, options.NumberHandling) = (ApiJson.Default, JsonNumberHandling.Strict);
                options.UnmappedMemberHandling = JsonUnmappedMemberHandling.Disallow;
                options.RespectNullableAnnotations = options.RespectRequiredConstructorParameters = true;
            });
        return builder;
    }

    /// <summary>Returns the port. Throws <see cref="IOException"/> if the address cannot be used.</summary>
    public async Task<int> StartAsync()
    {
        try
        {
            await _app.StartAsync();
            return new Uri(_app.Urls.First()).Port;
        }
        catch (SocketException e)
        {
            throw new IOException($"Cannot listen for the console: {e.Message}.", e);
        }
    }

    public async ValueTask DisposeAsync()
    {
        // Disposing Kestrel aborts its connections.
        await _app.DisposeAsync();
        _sessions.Dispose();
    }

    private sealed class NoSignals : IHostLifetime
    {
        public Task WaitForStartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
