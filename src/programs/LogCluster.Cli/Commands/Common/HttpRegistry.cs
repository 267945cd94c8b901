using System.Text;
using LogCluster.Cli.Output;
using LogCluster.Networking.Tcp;

namespace LogCluster.Cli.Commands.Common;

/// <summary>Sends HTTP requests to a schema registry URL, which may include a user name and password.</summary>
internal static class HttpRegistry
{
    public const string Variable = "LOGCLUSTER_SCHEMA_REGISTRY";

    private static readonly HttpClient Http = new(
        new SocketsHttpHandler
        {
            AllowAutoRedirect = false,
            UseProxy = false,
            ConnectCallback = OutgoingSockets.ConnectHttpAsync,
        }
    )
    {
        Timeout = Timeout.InfiniteTimeSpan,
    };

    /// <summary>
    /// Returns a function that calls the registry at a URL, and throws <see cref="IOException"/> if there is no response.
    /// </summary>
    public static Func<RegistryCall, Task<RegistryReply>> Open(string url, TimeSpan timeout)
    {
        if (!Uri.TryCreate(url, UriKind.Absolute, out var address) || address.Scheme is not ("http" or "https"))
            throw new WrongCommandLineException("The schema registry URL must have the form http[s]://[USER:PASSWORD@]HOST:PORT.");
        var root = address.GetComponents(UriComponents.SchemeAndServer | UriComponents.Path, UriFormat.UriEscaped).TrimEnd('/');
        return async call =>
        {
            using var request = new HttpRequestMessage(new(call.Method), root + call.Target);
            if (!call.Body.IsEmpty)
                request.Content = new ReadOnlyMemoryContent(call.Body) { Headers = { ContentType = new(RegistryCall.MediaType) } };
            if (address.UserInfo.Length > 0)
                request.Headers.Authorization = new(
                    "Basic",
                    Convert.ToBase64String(Encoding.UTF8.GetBytes(Uri.UnescapeDataString(address.UserInfo)))
                );
            using var deadline = new CancellationTokenSource(timeout);
            try
            {
                using var response = await Http.SendAsync(request, deadline.Token);
                return new((int)response.StatusCode, await response.Content.ReadAsByteArrayAsync(deadline.Token));
            }
            catch (Exception e) when (e is HttpRequestException or OperationCanceledException)
            {
                throw new IOException($"The schema registry at {root} does not respond: {e.GetBaseException().Message.TrimEnd('.')}.", e);
            }
        };
    }
}
