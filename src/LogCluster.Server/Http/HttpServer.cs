using System.Net;
using System.Net.Sockets;
using LogCluster.Networking;
using LogCluster.Node.Authentication;
using LogCluster.Node.Settings;
using LogCluster.WebConsole;
using Microsoft.AspNetCore.Hosting.Server;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;

namespace LogCluster.Server.Http;

/// <summary>
/// Kestrel for a few GET requests, without host, routing and services: those take longer to start than the node does. Started once;
/// disposing stops it.
/// </summary>
internal sealed class HttpServer : IHttpApplication<HttpContext>, IAsyncDisposable
{
    private const int ConnectionsMax = 64;
    private const long RequestHeadBytesMax = 16 << 10;

    private readonly HttpConnections _connections = new(ConnectionsMax);
    private readonly KestrelServer _kestrel;
    private readonly HttpPages _pages;
    private readonly NodeAuthentication _authentication;
    private readonly PeerAddress _address;

    /// <param name="listener">The value of <c>logcluster.http.listener</c>.</param>
    public HttpServer(string listener, HttpPages pages, NodeAuthentication authentication, ILoggerFactory logging)
    {
        var address = HttpListenerAddress.Parse(listener);
        var https = HttpListenerAddress.HasTls(listener) ? new HttpsConnections(authentication) : null;
        _authentication = authentication;
        _pages = pages;
        _address = address;
        var options = new KestrelServerOptions { AddServerHeader = false, ApplicationServices = NoServices.Instance };
        options.Limits.MaxRequestBodySize = 0;
        options.Limits.MaxRequestHeadersTotalSize = (int)RequestHeadBytesMax;
        options.Listen(EndPointOf(address), listen =>
        {
            listen.Protocols = HttpProtocols.Http1;
            listen.Use(next => connection => _connections.ServeAsync(connection, next));
            if (https is not null)
                listen.Use(next => connection => https.ServeAsync(connection, next));
        });
        _kestrel = new KestrelServer(
            Options.Create(options),
            new SocketTransportFactory(Options.Create(new SocketTransportOptions()), logging),
            logging
        );
    }

    /// <summary>Throws <see cref="IOException"/> with one plain sentence if the address cannot be used.</summary>
    public async Task StartAsync()
    {
        try
        {
            await _kestrel.StartAsync(this, CancellationToken.None);
        }
        catch (Exception fault) when (fault is IOException or SocketException)
        {
            throw new IOException($"Cannot listen for HTTP on {_address}: {(fault.InnerException ?? fault).Message}", fault);
        }
    }

    public static IPEndPoint EndPointOf(PeerAddress address)
    {
        if (address.Host.Length == 0)
            return new IPEndPoint(Socket.OSSupportsIPv6 ? IPAddress.IPv6Any : IPAddress.Any, address.Port);
        if (IPAddress.TryParse(address.Host, out var numeric))
            return new IPEndPoint(numeric, address.Port);
        try
        {
            return new IPEndPoint(Dns.GetHostAddresses(address.Host)[0], address.Port);
        }
        catch (SocketException fault)
        {
            throw new IOException($"Cannot resolve the host of an HTTP listener, {address.Host}: {fault.Message}", fault);
        }
    }

    public HttpContext CreateContext(IFeatureCollection contextFeatures) => new DefaultHttpContext(contextFeatures);

    public async Task ProcessRequestAsync(HttpContext context)
    {
        _connections.OnRequest(context.Connection.Id, isRunning: true);
        var isAccepted = await HttpCaller.LogInAsync(context, _authentication);
        if (!isAccepted)
        {
            context.Response.StatusCode = StatusCodes.Status401Unauthorized;
            context.Response.Headers.WWWAuthenticate = HttpCaller.Challenge;
            return;
        }

        var page = await _pages.FindAsync(
            HttpCaller.Of(context),
            context.Request.Method,
            context.Request.Path.Value ?? "/",
            context.Request.QueryString.Value ?? "",
            context.RequestAborted
        );
        context.Response.StatusCode = page.Status;
        // Through a loopback address a program cannot know which node it reached.
        context.Response.Headers["LogCluster-Node"] = $"{_pages.Node}";
        context.Response.ContentType = page.ContentType;
        context.Response.ContentLength = page.Body.Length;
        if (!HttpMethods.IsHead(context.Request.Method))
            await context.Response.Body.WriteAsync(page.Body);
    }

    public void DisposeContext(HttpContext context, Exception? exception) =>
        _connections.OnRequest(context.Connection.Id, isRunning: false);

    public async ValueTask DisposeAsync()
    {
        // Do not wait for running requests: the process is ending.
        await _kestrel.StopAsync(new CancellationToken(canceled: true));
        _kestrel.Dispose();
    }

    private sealed class NoServices : IServiceProvider
    {
        public static NoServices Instance { get; } = new();

        public object? GetService(Type serviceType) => null;
    }
}
