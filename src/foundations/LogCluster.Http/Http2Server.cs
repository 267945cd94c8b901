using System.Net;
using System.Threading.Channels;
using LogCluster.Core.Buffers;
using LogCluster.Networking;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;

namespace LogCluster.Http;

/// <summary>
/// Serves HTTP/2 on the node's own client connections, so that their TLS, authentication, connection limits and memory pools apply.
/// Kestrel opens no socket, and starts with the first connection. Each request has its <see cref="Connection"/> as a feature, and its
/// handler must authenticate it. Thread-safe. Disposing stops the server.
/// </summary>
/// <param name="pool">The memory pool for Kestrel's connections, streams and buffers.</param>
/// <param name="addServices">Adds the services that the routes require.</param>
/// <param name="mapRoutes">Adds the middleware and the routes.</param>
/// <param name="onOpened">Called for each connection, before its first request.</param>
/// <param name="report">Receives unexpected failures.</param>
public sealed class Http2Server(
    MemoryBudget pool,
    Action<IServiceCollection> addServices,
    Action<WebApplication> mapRoutes,
    Action<Connection> onOpened,
    Action<Exception> report
) : ISessionProtocol, IDisposable
{
    private const int StreamsPerConnectionMax = 1_024;
    private const int HeaderBytesMax = 8 << 10;

    /// <summary>The estimated memory of a stream with the largest headers, which Kestrel stores as UTF-16.</summary>
    private const int StreamBytes = (2 * HeaderBytesMax) + (4 << 10);

    private readonly Acceptor _acceptor = new();
    private int _isStarted;

    public Framing Framing => Http2Connection.Framing;

    public string ApplicationProtocol => "h2";

    public bool PrecedesLogin(PooledBuffer frame) => true;

    public IFrameSession Open(Connection connection)
    {
        if (Interlocked.Exchange(ref _isStarted, 1) == 0)
            _ = Task.Run(RunAsync);
        onOpened(connection);
        var session = new Http2Connection(connection, pool);
        if (!_acceptor.Waiting.Writer.TryWrite(session))
            session.Abort();
        return session;
    }

    public void Dispose() => _acceptor.Waiting.Writer.TryComplete();

    private static void Configure(KestrelServerOptions kestrel)
    {
        kestrel.AddServerHeader = false;
        // The node has removed TLS, so Kestrel takes every connection for plaintext.
        kestrel.AllowAlternateSchemes = true;
        kestrel.Limits.MaxRequestHeadersTotalSize = HeaderBytesMax;
        kestrel.Limits.Http2.MaxRequestHeaderFieldSize = HeaderBytesMax;
        kestrel.Limits.MinRequestBodyDataRate = null;
        kestrel.Limits.Http2.MaxStreamsPerConnection = StreamsPerConnectionMax;
        kestrel.Limits.Http2.KeepAlivePingDelay = TimeSpan.FromSeconds(30);
        kestrel.Listen(Acceptor.Nowhere, listener => listener.Protocols = HttpProtocols.Http2);
    }

    private static async Task ChargeStreamAsync(HttpContext http, RequestDelegate next)
    {
        var memory = http.Features.GetRequiredFeature<Http2Memory>();
        memory.Add(StreamBytes);
        try
        {
            await next(http);
        }
        finally
        {
            memory.Add(-StreamBytes);
        }
    }

    private async Task RunAsync()
    {
        try
        {
            var builder = HttpServer.CreateBuilder(NoShapes.Default);
            builder.WebHost.ConfigureKestrel(Configure);
            addServices(builder.Services.Replace(ServiceDescriptor.Singleton<IConnectionListenerFactory>(_acceptor)));
            await using var app = builder.Build();
            app.Use(ChargeStreamAsync);
            mapRoutes(app);
            await app.StartAsync();
            await _acceptor.Waiting.Reader.Completion;
        }
        catch (Exception e)
        {
            report(e);
            Dispose();
            while (_acceptor.Waiting.Reader.TryRead(out var unserved))
                unserved.Abort();
        }
    }

    /// <summary>Hands the node's connections to Kestrel, in place of a listening socket.</summary>
    private sealed class Acceptor : IConnectionListenerFactory, IConnectionListener
    {
        public static IPEndPoint Nowhere { get; } = new(IPAddress.None, 0);

        /// <summary>The connections that Kestrel has not accepted yet. The node's connection limit bounds them.</summary>
        public Channel<ConnectionContext> Waiting { get; } = Channel.CreateUnbounded<ConnectionContext>();

        public EndPoint EndPoint => Nowhere;

        public ValueTask<IConnectionListener> BindAsync(EndPoint endpoint, CancellationToken cancellationToken = default) => new(this);

        public async ValueTask<ConnectionContext?> AcceptAsync(CancellationToken cancellationToken = default) =>
            await Waiting.Reader.WaitToReadAsync(cancellationToken) && Waiting.Reader.TryRead(out var next) ? next : null;

        public ValueTask UnbindAsync(CancellationToken cancellationToken = default) => DisposeAsync();

        public ValueTask DisposeAsync()
        {
            Waiting.Writer.TryComplete();
            return default;
        }
    }
}
