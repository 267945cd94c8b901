using System.Collections.Concurrent;
using LogCluster.Amqp.Management;
using LogCluster.Broker;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Core.Waiting;
using LogCluster.Http;
using LogCluster.Metadata.Configuration;
using LogCluster.Networking;
using LogCluster.Node.Logging;
using LogCluster.Node.Settings;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.Extensions.Logging;

namespace LogCluster.Server.Http;

/// <summary>
/// Serves the RabbitMQ management API and its health checks over HTTP. It rejects cross-site requests and authenticates callers.
/// Thread-safe.
/// </summary>
internal sealed partial class ManagementPort(BrokerNode node, AllowedHosts hosts)
{
    public const string ListenerKey = "amqp.management.listener";

    private const string Root = "/api/";

    /// <summary>
    /// The Basic authentication realm. Some clients, such as the checks of Nagios, send their password only to this realm.
    /// </summary>
    private const string Realm = "RabbitMQ Management";

    /// <summary>The body size above which requests run one at a time, to limit their memory.</summary>
    private const int SmallBodyBytes = 128 << 10;

    /// <summary>The HTTP limits. The body limit fits the largest message in Base64.</summary>
    private static readonly HttpLimits Limits = new(ConnectionsMax: 64, HeaderBytesMax: 16 << 10, BodyBytesMax: 24 << 20);
    private static readonly string GuestLogin = $"Basic {Convert.ToBase64String("guest:guest"u8)}";

    /// <summary>How long a client that sends slowly or stops reading may block other large requests.</summary>
    private static readonly TimeSpan BodyTimeMax = TimeSpan.FromMinutes(1);

    private readonly AsyncLock _largeBodies = new();

    /// <summary>The per-user locks, which let each user queue only one request for <see cref="_largeBodies"/>.</summary>
    private readonly ConcurrentDictionary<Principal, AsyncLock> _largeBodiesOfUsers = new();

    /// <summary>
    /// Returns the management API's listener address; null if the API is disabled. Throws <see cref="BrokerConfigurationException"/> if the
    /// address is invalid.
    /// </summary>
    public static PeerAddress? AddressOf(NodeConfig config) =>
        config.AmqpManagementListener is { Length: > 0 } text ? HttpListenerAddress.Parse(text, ListenerKey) : null;

    /// <summary>
    /// Starts the management API on a ready broker. Returns null if it is disabled or fails, which affects nothing else. The caller
    /// disposes the result.
    /// </summary>
    public static async Task<IAsyncDisposable?> StartAsync(BrokerNode node, NodeConfig config)
    {
        if (AddressOf(config) is not { } address || node.Addresses.Count == 0)
            return null;
        if (address.Host.Length == 0 && AdmitsGuest(node))
            address = address with { Host = "127.0.0.1" };
        var log = node.LogOf(LogArea.Node);
        IAsyncDisposable? server = null;
        try
        {
            var endpoint = NodeLogin.EndpointOf(node.Authentication, ListenerKey, config.AmqpManagementListener!) with
            {
                Address = address,
            };
            var api = new ManagementPort(node, new([address.Host, .. config.ConsoleHosts]));
            int port;
            if (NodeConsole.TryShare(node, config, endpoint, api.Map) is { } console)
            {
                server = console;
                port = await console.StartAsync();
            }
            else
            {
                var alone = new HttpServer(endpoint, Limits, PageJson.Default);
                server = alone;
                api.Map(alone.App);
                port = await alone.StartAsync();
            }

            var bound = (address with { Port = port }).ToString();
            LogManagementStarted(log, bound);
            return server;
        }
        catch (Exception e) when (e is IOException or BrokerConfigurationException)
        {
            LogManagementFailed(log, failure: null, e.Message);
            if (server is not null)
                await server.DisposeAsync();
            return null;
        }
    }

    /// <summary>
    /// Returns whether the guest user is accepted, which requires that no listener demands authentication. In a mixed setup, the
    /// unauthenticated listener is meant for nodes, and its anonymous user may be a super user.
    /// </summary>
    public static bool AdmitsGuest(BrokerNode node) =>
        !node.Authentication.HasUsers && node.Addresses.All(listener => node.Authentication.AdmitsStrangers(listener.Name));

    private void Map(IApplicationBuilder app)
    {
        app.Use((context, next) => RefusalOf(context.Request) is { } refusal ? WriteAsync(context, refusal) : next(context));
        app.Use((context, next) => HttpCaller.UseBasicLoginAsync(context, next, Realm));
        app.Run(async context => await WriteAsync(context, await ServeAsync(context)));
    }

    /// <summary>
    /// Returns an error response for an unsafe browser request, or null. Host names are checked only if guest is accepted, because a DNS
    /// rebinding attacker knows no other password.
    /// </summary>
    private ManagementResponse? RefusalOf(HttpRequest request) =>
        CrossSite.IsFromPage(request) ? ManagementResponse.Error(403, "forbidden", "This API rejects requests from web pages.")
        : AdmitsGuest(node) && hosts.RefusalOf(request) is { } refusal ? ManagementResponse.Error(421, "misdirected", refusal)
        : null;

    private async Task<ManagementResponse> ServeAsync(HttpContext context)
    {
        var target = context.Features.GetRequiredFeature<IHttpRequestFeature>().RawTarget;
        if (!target.StartsWith(Root, StringComparison.Ordinal))
            return ManagementResponse.Error(
                404,
                "not_found",
                $"This port serves only /api/. See {NodeConsole.ListenerKey} for the console."
            );
        var caller = HttpCaller.Of(context);
        if (caller.Principal == Principal.Anonymous && !(AdmitsGuest(node) && context.Request.Headers.Authorization == GuestLogin))
        {
            HttpCaller.Challenge(context.Response, Realm);
            return ManagementResponse.Error(401, "not_authorized", "Not_Authorized");
        }

        var request = new ManagementRequest(caller, context.Request.Method, target[Root.Length..]);
        try
        {
            var checks = new ManagementChecks(node, (context.Connection.LocalPort, context.Request.IsHttps));
            // The API rejects a user without a tag, also for a health check.
            var lacksTag = node.AccessOf(caller, "a health check").LacksManagementTag(node.Authentication.HasPlainUser);
            return (lacksTag ? null : await checks.TryServeAsync(request.Path, caller)) ?? await ForwardAsync(request, context);
        }
        catch (Exception e) when (e is not (IOException or OperationCanceledException))
        {
            LogManagementFailed(node.LogOf(LogArea.Node), e, e.Message);
            return ManagementResponse.Error(500, "internal_server_error", "See the node's log for details.");
        }
    }

    private async Task<ManagementResponse> ForwardAsync(ManagementRequest request, HttpContext context)
    {
        AsyncLock.Releaser? turn = null;
        try
        {
            return await node.ManageAmqpAsync(
                request with
                {
                    ReadBodyAsync = ReadBodyAsync,
                    SendPartAsync = part => SendPartAsync(context, part),
                }
            );
        }
        finally
        {
            turn?.Dispose();
        }

        async Task TakeTurnAsync()
        {
            // Only the user's own turn lasts until the response is sent, so a slow reader does not block other users.
            context.Response.RegisterForDispose(await _largeBodiesOfUsers.GetOrAdd(request.Caller.Principal, _ => new()).AcquireAsync());
            turn = await _largeBodies.AcquireAsync();
            context.RequestAborted.ThrowIfCancellationRequested();
        }

        async Task<ReadOnlyMemory<byte>> ReadBodyAsync()
        {
            // The console, which may share the port, has a lower limit.
            context.Features.GetRequiredFeature<IHttpMaxRequestBodySizeFeature>().MaxRequestBodySize = Limits.BodyBytesMax;
            var reader = context.Request.BodyReader;
            var start = (await reader.ReadAtLeastAsync(SmallBodyBytes, context.RequestAborted)).Buffer;
            var isSmall = start.Length < SmallBodyBytes;
            reader.AdvanceTo(start.Start);
            if (!isSmall)
                await TakeTurnAsync();

            using var timeout = CancellationTokenSource.CreateLinkedTokenSource(context.RequestAborted);
            timeout.CancelAfter(BodyTimeMax);
            using var body = new MemoryStream();
            await reader.CopyToAsync(body, timeout.Token);
            return body.GetBuffer().AsMemory(0, (int)body.Length);
        }
    }

    private static async Task WriteAsync(HttpContext context, ManagementResponse result)
    {
        if (!context.Response.HasStarted)
        {
            SetHeaders(context.Response, result);
            if (!result.Body.IsEmpty)
                context.Response.ContentLength = result.Body.Length;
        }
        else if (result.Status != context.Response.StatusCode)
        {
            context.Abort();
            return;
        }

        await WriteBodyAsync(context, result.Body);
    }

    /// <inheritdoc cref="ManagementRequest.SendPartAsync"/>
    private static async Task SendPartAsync(HttpContext context, ReadOnlyMemory<byte> part)
    {
        if (!context.Response.HasStarted)
            SetHeaders(context.Response, new(StatusCodes.Status200OK, part));
        await WriteBodyAsync(context, part);
        // Kestrel discards writes to a closed connection without an error.
        context.RequestAborted.ThrowIfCancellationRequested();
    }

    private static void SetHeaders(HttpResponse response, ManagementResponse result)
    {
        response.StatusCode = result.Status;
        response.Headers.Location = result.Location;
        response.Headers.CacheControl = "no-store";
        response.Headers.XContentTypeOptions = "nosniff";
        if (!result.Body.IsEmpty)
            response.ContentType = "application/json";
    }

    private static async Task WriteBodyAsync(HttpContext context, ReadOnlyMemory<byte> body)
    {
        // Kestrel copies each write into its own buffers. Cancelling a write aborts the connection of a stalled reader.
        using var timeout = CancellationTokenSource.CreateLinkedTokenSource(context.RequestAborted);
        for (var at = 0; at < body.Length; at += SmallBodyBytes)
        {
            timeout.CancelAfter(BodyTimeMax);
            await context.Response.Body.WriteAsync(body[at..Math.Min(at + SmallBodyBytes, body.Length)], timeout.Token);
        }
    }

    [LoggerMessage(
        EventId = EventIds.ManagementStarted,
        Level = LogLevel.Information,
        Message = "The RabbitMQ management API listens on {Listener}"
    )]
    private static partial void LogManagementStarted(ILogger logger, string listener);

    [LoggerMessage(EventId = EventIds.ManagementFailed, Level = LogLevel.Warning, Message = "RabbitMQ's management API failed: {Reason}")]
    private static partial void LogManagementFailed(ILogger logger, Exception? failure, string reason);
}
