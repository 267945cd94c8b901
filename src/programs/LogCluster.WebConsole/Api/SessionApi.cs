using LogCluster.Http;
using LogCluster.Networking;
using LogCluster.Security;
using LogCluster.WebConsole.Sessions;

namespace LogCluster.WebConsole.Api;

/// <summary>
/// Logs in and out. A provider of OpenID Connect sends the browser back to the page <c>/login</c>, which posts the code. So that step has
/// the same guards against other sites as every change.
/// </summary>
internal sealed class SessionApi(SessionTable sessions, ConsoleSettings settings)
{
    private static readonly SecretCookie Attempt = new("logcluster-login", TimeSpan.FromMinutes(10));

    private OpenIdClient Provider =>
        sessions.Access.OpenId ?? throw Input.BadRequest("SSO (OpenID Connect) is not configured for this console.");

    public void Map(RouteGroupBuilder api)
    {
        var open = api.MapGroup("").WithMetadata(Exemption.NeedsNoLogin);
        open.MapGet("/session", DescribeAsync).WithSummary("Returns the user of this session, and the name of the cluster.");
        open.MapPost("/session", (HttpRequest request, Credentials body) =>
                sessions.LogInAsync(request.HttpContext, body.User, body.Password)
            )
            .WithSummary("Logs in, and sets a cookie.");
        open.MapDelete("/session", (HttpRequest request) => sessions.LogOut(request.HttpContext)).WithSummary("Logs out.");
        open.MapPost("/session/openid", BeginAsync).WithSummary("Begins a login through OpenID Connect.");
        open.MapPut("/session/openid", CompleteAsync).WithSummary("Completes that login, and sets a cookie.");
    }

    private async Task<LoginState> DescribeAsync(HttpRequest request)
    {
        var user = (await sessions.FindAsync(request.HttpContext))?.User;
        return new(
            sessions.Access.Kind,
            sessions.Access.OpenId is not null,
            user,
            settings.Name,
            user is null ? null : settings.Version,
            settings.IsReadOnly
        );
    }

    private async Task<ProviderPage> BeginAsync(HttpRequest request) =>
        new(await Provider.BeginAsync(new(Attempt.Issue(request.HttpContext), ReturnAddressOf(request))));

    private async Task CompleteAsync(HttpRequest request, ProviderResponse body)
    {
        var context = request.HttpContext;
        try
        {
            var secret = Attempt.Read(context)
                ?? throw new LoginException("This login has expired, or was started elsewhere. Log in again.");
            Attempt.Delete(context);
            await sessions.LogInAsync(context, await Provider.CompleteAsync(new(secret, ReturnAddressOf(request)), body.Code, body.State));
        }
        catch (LoginException e)
        {
            sessions.Access.OnRefusedLogin(HttpCaller.PeerOf(context), e.Message);
            // Status 401 would let a stranger's link end the session that this browser has.
            throw new RefusedException(StatusCodes.Status403Forbidden, e.Message);
        }
    }

    /// <summary>Behind a proxy only the browser knows its address. The provider accepts only those that are registered there.</summary>
    private static string ReturnAddressOf(HttpRequest request) =>
        $"{request.Headers.Origin.FirstOrDefault() ?? $"{request.Scheme}://{request.Host}"}/login";
}

/// <summary>How the console logs in, and what every page shows. User and version are null before the login.</summary>
public sealed record LoginState(LoginKind Kind, bool HasOpenId, string? User, string Cluster, string? Version, bool IsReadOnly);

/// <summary>The user and password of a login. A token is a password with an empty user.</summary>
public sealed record Credentials(string User, string Password);

public sealed record ProviderPage(string Address);

public sealed record ProviderResponse(string Code, string State);
