namespace LogCluster.WebConsole.Sessions;

/// <summary>A cookie with a random secret, which scripts and other sites cannot use. Immutable.</summary>
/// <param name="ageMax">The cookie's lifetime; null to retain it until the browser closes.</param>
internal sealed class SecretCookie(string name, TimeSpan? ageMax = null)
{
    /// <summary>Generates a secret, sets it as the response cookie, and returns it.</summary>
    public string Issue(HttpContext context)
    {
        // A version 4 UUID has 122 bits from the system's secure source, and needs no OpenSSL.
        var secret = $"{Guid.NewGuid():N}";
        context.Response.Cookies.Append(NameIn(context), secret, OptionsFor(context.Request));
        return secret;
    }

    public string? Read(HttpContext context) => context.Request.Cookies[NameIn(context)];

    public void Delete(HttpContext context) => context.Response.Cookies.Delete(NameIn(context), OptionsFor(context.Request));

    /// <summary>Returns the cookie name with the port appended, because browsers share cookies between the ports of a host.</summary>
    private string NameIn(HttpContext context) => $"{name}{context.Request.Host.Port}";

    private CookieOptions OptionsFor(HttpRequest request) =>
        new()
        {
            HttpOnly = true,
            SameSite = SameSiteMode.Strict,
            Secure = request.IsHttps || request.Headers.Origin.ToString().StartsWith("https:", StringComparison.Ordinal),
            Path = "/api",
            MaxAge = ageMax,
        };
}
