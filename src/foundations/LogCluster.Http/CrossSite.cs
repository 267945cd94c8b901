using Microsoft.AspNetCore.Http;

namespace LogCluster.Http;

/// <summary>Detects cross-site requests, which another site's page makes a browser send with its stored credentials.</summary>
public static class CrossSite
{
    /// <summary>
    /// Returns whether the browser marks the request as coming from another site. Browsers do so only for HTTPS and localhost, so changes
    /// require a second check.
    /// </summary>
    public static bool IsDeclared(HttpRequest request) => request.Headers["Sec-Fetch-Site"] is ["cross-site" or "same-site"];

    /// <summary>
    /// Returns whether any web page sent the request, for servers without pages of their own. Browsers send an Origin header with every
    /// method except GET and HEAD.
    /// </summary>
    public static bool IsFromPage(HttpRequest request) => IsDeclared(request) || request.Headers.Origin.Count > 0;
}
