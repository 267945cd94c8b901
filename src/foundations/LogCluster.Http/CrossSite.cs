using Microsoft.AspNetCore.Http;

namespace LogCluster.Http;

/// <summary>
/// Recognises the requests that the page of another site has made a browser send, with the login that the browser remembers.
/// </summary>
public static class CrossSite
{
    /// <summary>Browsers say so only to HTTPS and to localhost, so a server needs a second guard for its changes.</summary>
    public static bool IsDeclared(HttpRequest request) => request.Headers["Sec-Fetch-Site"] is ["cross-site" or "same-site"];

    /// <summary>
    /// That guard for a server without pages of its own: a browser names the origin of every request except GET and HEAD.
    /// </summary>
    public static bool IsFromPage(HttpRequest request) => IsDeclared(request) || request.Headers.Origin.Count > 0;
}
