using System.Net;
using System.Net.Sockets;
using System.Text.Json.Serialization;
using LogCluster.Networking;
using LogCluster.Networking.Tcp;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Routing;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;

namespace LogCluster.Http;

/// <summary>Serves HTTP on one address. Its owner maps routes on <see cref="App"/>, and then starts it. Disposing stops it.</summary>
public sealed class HttpServer : IAsyncDisposable
{
    /// <summary>The listen backlog, which equals Kestrel's default.</summary>
    private const int Backlog = 512;

    private readonly HttpEndpoint _endpoint;
    private readonly HttpConnections _connections;

    /// <summary>The listening sockets, which Kestrel takes over when it starts.</summary>
    private IReadOnlyList<Socket> _sockets = [];

    /// <summary>Configures a server without starting it.</summary>
    /// <param name="json">The serializer context for request and response types.</param>
    /// <param name="logging">Receives Kestrel's logs, such as route exceptions; null discards them.</param>
    public HttpServer(HttpEndpoint endpoint, HttpLimits limits, JsonSerializerContext json, ILoggerFactory? logging = null)
    {
        _endpoint = endpoint;
        _connections = new HttpConnections(limits.ConnectionsMax);
        var builder = CreateBuilder(json);
        if (logging is not null)
            builder.Services.AddSingleton<ILoggerFactory>(new KestrelLoggers(logging));
        builder.WebHost.ConfigureKestrel(kestrel =>
        {
            kestrel.AddServerHeader = false;
            kestrel.Limits.MaxRequestHeadersTotalSize = limits.HeaderBytesMax;
            kestrel.Limits.MaxRequestBodySize = limits.BodyBytesMax;
        });
        builder.WebHost.UseSockets(transport =>
        {
            transport.CreateBoundListenSocket = address => _sockets.First(socket => address.Equals(socket.LocalEndPoint));
            transport.MaxReadBufferSize = limits.ReadAheadBytesMax;
        });
        App = builder.Build();
        App.Use(
            async (context, next) =>
            {
                context.Request.IsHttps = endpoint.Tls is not null;
                context.Features.Set(endpoint.Login);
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
    }

    public WebApplication App { get; }

    /// <summary>Whether only this machine can connect. Known before the first request.</summary>
    public bool IsOnLoopback { get; private set; }

    /// <summary>
    /// Creates an application builder with strict JSON parsing, no configuration from files or environment variables, and no signal
    /// handlers.
    /// </summary>
    public static WebApplicationBuilder CreateBuilder(JsonSerializerContext json)
    {
        var builder = WebApplication.CreateEmptyBuilder(new() { ContentRootPath = AppContext.BaseDirectory });
        builder.WebHost.UseKestrelCore();
        builder
            .Services.AddRoutingCore()
            .AddSingleton<IHostLifetime, NoSignals>()
            .Configure<RouteHandlerOptions>(routes => routes.ThrowOnBadRequest = true)
            .ConfigureHttpJsonOptions(http =>
            {
                var options = http.SerializerOptions;
                options.TypeInfoResolver = json;
                options.NumberHandling = JsonNumberHandling.Strict;
                options.UnmappedMemberHandling = JsonUnmappedMemberHandling.Disallow;
                options.RespectNullableAnnotations = true;
                options.RespectRequiredConstructorParameters = true;
            });
        return builder;
    }

    /// <summary>
    /// Starts the server and returns its port. Throws <see cref="IOException"/> with one plain sentence if the address cannot be used.
    /// </summary>
    public async Task<int> StartAsync()
    {
        try
        {
            _sockets = ListeningSockets.Open(_endpoint.Address, Backlog);
            IsOnLoopback = _sockets.All(socket => socket.LocalEndPoint is IPEndPoint local && IPAddress.IsLoopback(local.Address));
            foreach (var socket in _sockets)
                App.Services.GetRequiredService<IOptions<KestrelServerOptions>>().Value.Listen(socket.LocalEndPoint!, Configure);
            await App.StartAsync();
            return SocketNetwork.AddressOf(_sockets[0].LocalEndPoint).Port;
        }
        catch (Exception fault) when (fault is IOException or SocketException)
        {
            throw new IOException($"Cannot listen for HTTP on {_endpoint.Address}: {(fault.InnerException ?? fault).Message}", fault);
        }
    }

    private void Configure(ListenOptions listener)
    {
        listener.Protocols = HttpProtocols.Http1;
        listener.Use(next => connection => _connections.ServeAsync(connection, next));
        if (_endpoint.ProxySources.Count > 0)
            listener.Use(next => connection => ProxiedConnections.ServeAsync(connection, _endpoint.ProxySources, next));
        if (_endpoint.Tls is { } tls)
            listener.Use(next => connection => tls.ServeAsync(connection, next));
    }

    /// <summary>Stops the server and aborts its connections, without waiting for running requests.</summary>
    public ValueTask DisposeAsync() => App.DisposeAsync();

    private sealed class NoSignals : IHostLifetime
    {
        public Task WaitForStartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;
    }

    /// <summary>Suppresses the web host's log output, which would repeat a startup failure with a stack trace.</summary>
    private sealed class KestrelLoggers(ILoggerFactory logging) : ILoggerFactory
    {
        public ILogger CreateLogger(string categoryName) =>
            categoryName.Contains("Kestrel", StringComparison.Ordinal) ? logging.CreateLogger(categoryName) : NullLogger.Instance;

        public void AddProvider(ILoggerProvider provider) => logging.AddProvider(provider);

        public void Dispose() { }
    }
}

/// <summary>The listen address and authentication settings of an <see cref="HttpServer"/>.</summary>
/// <param name="Address">The address to bind. An empty host binds all addresses; port 0 selects a free port.</param>
/// <param name="Tls">Null for plain HTTP.</param>
public sealed record HttpEndpoint(PeerAddress Address, IHttpLogin Login, HttpsConnections? Tls = null)
{
    /// <summary>The load balancers whose connections may begin with a PROXY header.</summary>
    public IReadOnlyList<IPNetwork> ProxySources { get; init; } = [];
}

/// <summary>The connection limit and per-request size limits of an <see cref="HttpServer"/>.</summary>
public sealed record HttpLimits(int ConnectionsMax, int HeaderBytesMax, int BodyBytesMax)
{
    /// <summary>The maximum bytes that a connection buffers before the request handler reads them. The default is Kestrel's.</summary>
    public int ReadAheadBytesMax { get; init; } = 1 << 20;
}
