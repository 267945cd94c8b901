using System.Collections.Concurrent;
using System.Text.Json.Serialization;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.Core.Waiting;
using LogCluster.Rules;
using LogCluster.Security.Sasl;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;

namespace LogCluster.Http;

/// <summary>
/// Serves the schema registry over HTTP. It rejects cross-site requests, authenticates callers, and limits the memory for bodies.
/// Thread-safe. Disposing stops it.
/// </summary>
/// <param name="admitsStrangers">Whether anonymous callers are allowed.</param>
/// <param name="hosts">The host names that anonymous callers may use to reach a loopback server.</param>
public sealed class RegistryServer(
    HttpEndpoint endpoint,
    Func<bool> admitsStrangers,
    AllowedHosts hosts,
    Func<Caller, RegistryCall, Task<RegistryReply>> serve
) : IAsyncDisposable
{
    /// <summary>The body size above which each user's requests run one at a time.</summary>
    private const int SmallBodyBytes = 32 << 10;

    /// <summary>The timeout for receiving a body, which limits how long a slow client blocks other requests.</summary>
    private static readonly TimeSpan BodyTimeMax = TimeSpan.FromSeconds(30);

    private readonly HttpServer _server = new(
        endpoint,
        new(ConnectionsMax: 1_024, RegistryCall.TargetLengthMax, RegistryCall.BodyBytesMax) { ReadAheadBytesMax = 2 * SmallBodyBytes },
        NoShapes.Default
    );
    private readonly ConcurrentDictionary<Principal, AsyncLock> _largeBodies = new();

    /// <summary>The memory budget for responses that clients have not read yet.</summary>
    private readonly MemoryBudget _replies = new("replies of the registry", 24 << 20);

    /// <inheritdoc cref="HttpServer.StartAsync"/>
    public Task<int> StartAsync()
    {
        _server.App.Run(async context =>
        {
            var (user, reply) = (Principal.Anonymous, Unauthorized);
            await HttpCaller.UseBasicLoginAsync(context, async _ =>
                (user, reply) = (HttpCaller.Of(context).Principal, RefusalOf(context) ?? await ServeAsync(context))
            );
            if (context.Response.StatusCode == StatusCodes.Status429TooManyRequests)
                reply = RegistryReply.Failure(RegistryError.TooManyCalls, AuthenticationThrottle.RetryAdvice);
            if (reply.Status == StatusCodes.Status401Unauthorized)
                HttpCaller.Challenge(context.Response);
            var (share, sizeBytes) = (_replies.ShareOf(user), reply.Body.Length);
            var fits = share.TryAcquire(sizeBytes);
            try
            {
                await SendAsync(context, fits || sizeBytes < SmallBodyBytes ? reply : RegistryReply.Busy);
            }
            finally
            {
                if (fits)
                    share.Release(sizeBytes);
            }
        });
        return _server.StartAsync();
    }

    public ValueTask DisposeAsync() => _server.DisposeAsync();

    private static RegistryReply Unauthorized { get; } =
        RegistryReply.Failure(RegistryError.Unauthorized, "Unauthorized. Authenticate as a cluster user.");

    private static async Task SendAsync(HttpContext context, RegistryReply reply)
    {
        var response = context.Response;
        (response.StatusCode, response.ContentLength) = (reply.Status, reply.Body.Length);
        response.ContentType = context.Request.Headers.Accept is ["application/json"] ? "application/json" : RegistryCall.MediaType;
        response.Headers.XContentTypeOptions = "nosniff";
        await response.Body.WriteAsync(reply.Body, context.RequestAborted);
    }

    private RegistryReply? RefusalOf(HttpContext context) =>
        CrossSite.IsFromPage(context.Request) ? RegistryReply.Failure(RegistryError.Forbidden, "This API rejects requests from web pages.")
        : HttpCaller.Of(context).Principal != Principal.Anonymous ? null
        : !admitsStrangers() ? Unauthorized
        : _server.IsOnLoopback && hosts.RefusalOf(context.Request) is { } refusal
            ? RegistryReply.Failure(RegistryError.Misdirected, refusal)
        : null;

    private async Task<RegistryReply> ServeAsync(HttpContext context)
    {
        var (caller, reader) = (HttpCaller.Of(context), context.Request.BodyReader);
        try
        {
            var start = (await reader.ReadAtLeastAsync(SmallBodyBytes, context.RequestAborted)).Buffer;
            var isSmall = start.Length < SmallBodyBytes;
            reader.AdvanceTo(start.Start);
            using AsyncLock.Releaser? turn = isSmall ? null : await _largeBodies.GetOrAdd(caller.Principal, _ => new()).AcquireAsync();
            using var timeout = CancellationTokenSource.CreateLinkedTokenSource(context.RequestAborted);
            timeout.CancelAfter(BodyTimeMax);
            using var body = new MemoryStream();
            await reader.CopyToAsync(body, timeout.Token);
            return await serve(
                caller,
                new(
                    context.Request.Method,
                    context.Features.GetRequiredFeature<IHttpRequestFeature>().RawTarget,
                    body.GetBuffer().AsMemory(0, (int)body.Length)
                )
            );
        }
        catch (BadHttpRequestException e) when (e.StatusCode == StatusCodes.Status413PayloadTooLarge)
        {
            return RegistryReply.TooLarge;
        }
    }
}

/// <summary>A placeholder serializer context for a server that writes its own JSON.</summary>
[JsonSerializable(typeof(string))]
internal sealed partial class NoShapes : JsonSerializerContext;
