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

namespace LogCluster.Http;

/// <summary>Serves HTTP on one address. Its owner maps routes on <see cref="App"/>, and then starts it. Disposing stops it.</summary>
public sealed class HttpServer : IAsyncDisposable
{
    private readonly HttpEndpoint _endpoint;

    /// <param name="json">The shapes that the routes read and write.</param>
    /// <param name="logging">Gets Kestrel's reports, such as the exception of a route; null drops them.</param>
    /// <exception cref="IOException">The host of the address is unknown.</exception>
    public HttpServer(HttpEndpoint endpoint, HttpLimits limits, JsonSerializerContext json, ILoggerFactory? logging = null)
    {
        _endpoint = endpoint;
        var address = SocketNetwork.Resolve(endpoint.Address);
        var connections = new HttpConnections(limits.ConnectionsMax);
        var builder = CreateBuilder(json);
        if (logging is not null)
            builder.Services.AddSingleton<ILoggerFactory>(new KestrelLoggers(logging));
        builder.WebHost.ConfigureKestrel(kestrel =>
        {
            kestrel.AddServerHeader = false;
            kestrel.Limits.MaxRequestHeadersTotalSize = limits.HeaderBytesMax;
            kestrel.Limits.MaxRequestBodySize = limits.BodyBytesMax;
            kestrel.Listen(address, listener =>
            {
                listener.Protocols = HttpProtocols.Http1;
                listener.Use(next => connection => connections.ServeAsync(connection, next));
                if (endpoint.Tls is { } tls)
                    listener.Use(next => connection => tls.ServeAsync(connection, next));
            });
        });
        App = builder.Build();
        App.Use(
            async (context, next) =>
            {
                context.Request.IsHttps = endpoint.Tls is not null;
                context.Features.Set(endpoint.Login);
                connections.OnRequest(context.Connection.Id, isRunning: true);
                try
                {
                    await next(context);
                }
                finally
                {
                    connections.OnRequest(context.Connection.Id, isRunning: false);
                }
            }
        );
    }

    public WebApplication App { get; }

    /// <summary>
    /// An application that reads no files and no environment, leaves signals to the program, and accepts only exact JSON.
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

    /// <summary>Returns the port. Throws <see cref="IOException"/> with one plain sentence if the address cannot be used.</summary>
    public async Task<int> StartAsync()
    {
        try
        {
            await App.StartAsync();
            return new Uri(App.Urls.First()).Port;
        }
        catch (Exception fault) when (fault is IOException or SocketException)
        {
            throw new IOException($"Cannot listen for HTTP on {_endpoint.Address}: {(fault.InnerException ?? fault).Message}", fault);
        }
    }

    /// <summary>Aborts the connections, and waits for no request.</summary>
    public ValueTask DisposeAsync() => App.DisposeAsync();

    private sealed class NoSignals : IHostLifetime
    {
        public Task WaitForStartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;
    }

    /// <summary>Keeps the host out of the log: it would repeat a failed start with a stack trace.</summary>
    private sealed class KestrelLoggers(ILoggerFactory logging) : ILoggerFactory
    {
        public ILogger CreateLogger(string categoryName) =>
            categoryName.Contains("Kestrel", StringComparison.Ordinal) ? logging.CreateLogger(categoryName) : NullLogger.Instance;

        public void AddProvider(ILoggerProvider provider) => logging.AddProvider(provider);

        public void Dispose() { }
    }
}

/// <summary>Where an <see cref="HttpServer"/> listens, and how it learns who calls.</summary>
/// <param name="Address">An empty host stands for all addresses of the machine, and port 0 for a free one.</param>
/// <param name="Tls">Null for plain HTTP.</param>
public sealed record HttpEndpoint(PeerAddress Address, IHttpLogin Login, HttpsConnections? Tls = null);

/// <summary>The limits of an <see cref="HttpServer"/>. Those for bytes apply to each request.</summary>
public sealed record HttpLimits(int ConnectionsMax, int HeaderBytesMax, int BodyBytesMax);
