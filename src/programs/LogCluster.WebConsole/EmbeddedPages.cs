using System.IO.Compression;
using LogCluster.WebConsole.Sessions;

namespace LogCluster.WebConsole;

/// <summary>
/// Serves the gzipped front-end files embedded in the binary. Unknown paths return the single-page application's index.html.
/// </summary>
internal static class EmbeddedPages
{
    private const string Index = "index.html";

    public static async Task ServeAsync(HttpContext context)
    {
        var (assembly, response) = (typeof(EmbeddedPages).Assembly, context.Response);
        var name = Array.Find(assembly.GetManifestResourceNames(), name => $"/{name}" == context.Request.Path.Value) ?? Index;
        await using var file = assembly.GetManifestResourceStream(name)
            ?? throw new RefusedException(
                StatusCodes.Status404NotFound,
                "This binary was built without the console pages. Run: make console"
            );
        response.ContentType = Path.GetExtension(name) switch
        {
            ".js" => "text/javascript",
            ".css" => "text/css",
            ".svg" => "image/svg+xml",
            ".json" => "application/json",
            _ => "text/html",
        };
        response.Headers.Vary = "Accept-Encoding";
        // These have the hash of their content in their name.
        if (name.StartsWith("main-", StringComparison.Ordinal))
            response.Headers.CacheControl = "max-age=31536000, immutable";
        var takesGzip = context.Request.Headers.AcceptEncoding.ToString().Contains("gzip", StringComparison.Ordinal);
        if (takesGzip)
            (response.Headers.ContentEncoding, response.ContentLength) = ("gzip", file.Length);
        await using var content = takesGzip ? file : new GZipStream(file, CompressionMode.Decompress);
        await content.CopyToAsync(response.Body, context.RequestAborted);
    }
}
