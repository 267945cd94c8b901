using System.Buffers.Text;
using System.Net;
using System.Text;
using LogCluster.Core.Security;
using LogCluster.Networking;
using LogCluster.Networking.Tcp;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;

namespace LogCluster.Http;

/// <summary>
/// Identifies the sender of an HTTP request: the authenticated user, otherwise the client certificate's user, otherwise anonymous. A
/// password may come in a header or from a form; the server's <see cref="IHttpLogin"/> checks both.
/// </summary>
public static class HttpCaller
{
    private const string Scheme = "Basic ";
    private const string OwnRealm = "LogCluster";
    private const string RetryAfterSeconds = "5";

    public static Caller Of(HttpContext context) => new(context.Features.Get<Principal>() ?? Principal.Anonymous, PeerOf(context).Host);

    public static PeerAddress PeerOf(HttpContext context) =>
        SocketNetwork.AddressOf(new IPEndPoint(context.Connection.RemoteIpAddress!, context.Connection.RemotePort));

    /// <summary>Adds an HTTP Basic authentication challenge to the response.</summary>
    public static void Challenge(HttpResponse response, string realm = OwnRealm)
    {
        response.StatusCode = StatusCodes.Status401Unauthorized;
        response.Headers.WWWAuthenticate = $"Basic realm=\"{realm}\", charset=\"UTF-8\"";
    }

    /// <summary>Checks a password. If it is accepted, the user is the caller for the rest of the request.</summary>
    public static async Task<LoginOutcome> LogInAsync(HttpContext context, string user, string password)
    {
        var login = context.Features.GetRequiredFeature<IHttpLogin>();
        var outcome = await login.AuthenticateAsync(PeerOf(context), user, password, context.RequestAborted);
        // A feature of the request hides that of the connection, and ends with the request.
        if (outcome == LoginOutcome.Admitted)
            context.Features.Set(Principal.User(user));
        else if (outcome == LoginOutcome.Withheld)
            context.Response.Headers.RetryAfter = RetryAfterSeconds;
        return outcome;
    }

    /// <summary>
    /// Middleware for Basic logins (RFC 7617); a wrong password gets status 401, and a throttled attempt 429. A server without users
    /// ignores the header, which is then meant for a proxy.
    /// </summary>
    public static Task UseBasicLoginAsync(HttpContext context, RequestDelegate next) => UseBasicLoginAsync(context, next, OwnRealm);

    /// <summary>Middleware for Basic authentication with a custom realm.</summary>
    public static async Task UseBasicLoginAsync(HttpContext context, RequestDelegate next, string realm)
    {
        var header = context.Request.Headers.Authorization.ToString();
        var hasLogin = header.StartsWith(Scheme, StringComparison.OrdinalIgnoreCase);
        if (hasLogin && context.Features.GetRequiredFeature<IHttpLogin>().HasUsers)
        {
            var encoded = header[Scheme.Length..];
            var parts = Base64.IsValid(encoded) ? Encoding.UTF8.GetString(Convert.FromBase64String(encoded)).Split(':', 2) : [];
            var outcome = parts is [var user, var password] ? await LogInAsync(context, user, password) : LoginOutcome.Refused;
            if (outcome != LoginOutcome.Admitted)
            {
                if (outcome == LoginOutcome.Withheld)
                    context.Response.StatusCode = StatusCodes.Status429TooManyRequests;
                else
                    Challenge(context.Response, realm);
                return;
            }
        }

        await next(context);
    }
}

/// <summary>Verifies the passwords of HTTP clients. Thread-safe.</summary>
public interface IHttpLogin
{
    /// <summary>Whether any user exists that can authenticate.</summary>
    bool HasUsers { get; }

    /// <summary>Verifies the user name and password of an HTTP client.</summary>
    /// <param name="aborted">Cancels the wait for verification, which rejects the attempt.</param>
    Task<LoginOutcome> AuthenticateAsync(PeerAddress peer, string user, string password, CancellationToken aborted);
}
