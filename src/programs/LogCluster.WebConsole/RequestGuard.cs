using System.Text.Json;
using LogCluster.Admin.Connections;
using LogCluster.Core.Security;
using LogCluster.Http;
using LogCluster.WebConsole.Api;
using LogCluster.WebConsole.Sessions;

namespace LogCluster.WebConsole;

/// <summary>
/// Middleware that checks each request's host, origin and session, sets browser security headers, and converts failures to error messages.
/// </summary>
internal sealed class RequestGuard(SessionTable sessions, ConsoleSettings settings)
{
    private const string Policy =
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
        + "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'";

    private readonly AllowedHosts _hosts = new(settings.Hosts);

    public async Task ServeAsync(HttpContext context, RequestDelegate next)
    {
        var headers = context.Response.Headers;
        (headers.ContentSecurityPolicy, headers.XContentTypeOptions, headers.CacheControl) = (Policy, "nosniff", "no-store");
        headers["Referrer-Policy"] = headers["Cross-Origin-Resource-Policy"] = "same-origin";
        try
        {
            if (!settings.ServesAnyHost && _hosts.RefusalOf(context.Request) is { } refusal)
                throw new RefusedException(StatusCodes.Status421MisdirectedRequest, refusal);
            if (!context.Request.Path.StartsWithSegments("/api", StringComparison.Ordinal))
            {
                await EmbeddedPages.ServeAsync(context);
                return;
            }

            await AdmitAsync(context);
            await next(context);
        }
        catch (Exception e) when (!context.Response.HasStarted && !context.RequestAborted.IsCancellationRequested)
        {
            var status = context.Response.StatusCode = StatusOf(e);
            if (status == StatusCodes.Status401Unauthorized)
                sessions.LogOut(context);
            if (status == StatusCodes.Status500InternalServerError)
                sessions.Access.OnFailure(e);
            await context.Response.WriteAsJsonAsync(
                new Outcome((e.InnerException as JsonException ?? e).Message),
                ApiJson.Default.Outcome,
                cancellationToken: context.RequestAborted
            );
        }
    }

    private async Task AdmitAsync(HttpContext context)
    {
        var request = context.Request;
        // A page of another origin can send this header only after a preflight, which is never granted.
        if (!HttpMethods.IsGet(request.Method) && request.Headers.XRequestedWith.Count == 0)
            throw new RefusedException(
                StatusCodes.Status403Forbidden,
                "This request requires the header X-Requested-With, with any value."
            );
        if (CrossSite.IsDeclared(request))
            throw new RefusedException(StatusCodes.Status403Forbidden, "The console rejects cross-site requests.");
        if (context.GetEndpoint() is not { } call)
            throw new RefusedException(StatusCodes.Status404NotFound, "There is no such endpoint. See /openapi.json.");
        if (call.Metadata.Contains(Exemption.NeedsNoLogin))
            return;
        var session = await sessions.FindAsync(context) ?? throw new RefusedException(StatusCodes.Status401Unauthorized, "Log in first.");
        if (sessions.Access.RefusalOf(new(Principal.User(session.User), HttpCaller.PeerOf(context).Host)) is { } refusal)
            throw new RefusedException(StatusCodes.Status403Forbidden, refusal);
        if (settings.IsReadOnly && !HttpMethods.IsGet(request.Method) && !call.Metadata.Contains(Exemption.ChangesNothing))
            throw new RefusedException(StatusCodes.Status403Forbidden, "This console is read-only.");
        context.Features.Set(session);
    }

    private int StatusOf(Exception failure) =>
        failure switch
        {
            RefusedException e => e.Status,
            BadHttpRequestException e => e.StatusCode,
            NoBrokerException { IsLoginRefused: true } when sessions.Access.Kind is LoginKind.Password or LoginKind.OpenId =>
                StatusCodes.Status401Unauthorized,
            AdminException e when e.Error.IsDenial() => StatusCodes.Status403Forbidden,
            UnusableTopicException => StatusCodes.Status404NotFound,
            NoBrokerException or IOException or TimeoutException or OperationCanceledException => StatusCodes.Status503ServiceUnavailable,
            AdminException => StatusCodes.Status409Conflict,
            _ => StatusCodes.Status500InternalServerError,
        };
}
