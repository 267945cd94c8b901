using LogCluster.Networking;
using LogCluster.Networking.Tcp;
using LogCluster.Security.Settings;
using LogCluster.Security.Tls;

namespace LogCluster.Security.Sasl;

/// <summary>
/// Reads from an OAuth provider's URL, or from a local file that substitutes for the provider. As in Kafka, HTTPS takes its <c>ssl.*</c>
/// keys from the JAAS options (KIP-768), and otherwise trusts the authorities of the system. Thread-safe.
/// </summary>
/// <param name="name">The name used in error messages instead of the URL, which may contain a secret.</param>
internal sealed class IdentityProvider(string name, Uri address, TlsContext? trust = null)
{
    private const int ResponseBytesMax = 1 << 20;

    /// <summary>
    /// The timeout for a request to the provider. While the first name server is down, the first lookup alone takes five seconds.
    /// </summary>
    private static readonly TimeSpan DefaultTimeout = TimeSpan.FromSeconds(10);

    public string Name => name;

    public bool IsFile => address.IsFile;

    public static IdentityProvider Of(SecuritySettings settings, string key, TimeProvider time) =>
        new(
            key,
            Uri.TryCreate(WithAuthority(settings.Required(key)), UriKind.Absolute, out var address)
            && address.Scheme is "file" or "http" or "https"
                ? address
                : throw new InvalidDataException($"{key} must begin with https:, http: or file:."),
            JaasOptions.Of(settings) is var options && options.Keys.Any(name => name.StartsWith("ssl.", StringComparison.Ordinal))
                ? new(new SecuritySettings(options.GetValueOrDefault), time)
                : null
        );

    /// <summary>Reads the provider's response as text. Throws <see cref="LoginException"/>.</summary>
    public async Task<string> ReadAsync(Action<HttpRequestMessage>? prepare = null)
    {
        var tls = trust?.ForClient(address.IdnHost);
        try
        {
            if (IsFile)
                return await File.ReadAllTextAsync(address.LocalPath);
            using var handler = new SocketsHttpHandler { ConnectCallback = OutgoingSockets.ConnectHttpAsync, SslOptions = tls?.Options };
            using var http = new HttpClient(handler) { Timeout = DefaultTimeout, MaxResponseContentBufferSize = ResponseBytesMax };
            using var request = new HttpRequestMessage(HttpMethod.Get, address);
            prepare?.Invoke(request);
            using var response = await http.SendAsync(request);
            return await response.EnsureSuccessStatusCode().Content.ReadAsStringAsync();
        }
        catch (Exception e)
            when (e
                    is IOException
                        or UnauthorizedAccessException
                        or HttpRequestException
                        or OperationCanceledException
                        or InvalidOperationException
            )
        {
            throw new LoginException($"Cannot read {name}: {tls?.Check.Fault ?? e.GetBaseException().Message}", e);
        }
    }

    /// <summary>Normalizes a URL in Java's short form, <c>file:/path</c>.</summary>
    private static string WithAuthority(string url) =>
        url.StartsWith("file:/", StringComparison.Ordinal) ? $"file:///{url[5..].TrimStart('/')}" : url;
}
