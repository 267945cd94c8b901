using LogCluster.Networking;
using LogCluster.Networking.Tcp;
using LogCluster.Security.Settings;
using LogCluster.Security.Tls;

namespace LogCluster.Security.Sasl;

/// <summary>
/// An address of an OAuth provider, or a file in its place. As in Kafka, HTTPS takes its <c>ssl.*</c> keys from the JAAS options (KIP-768),
/// and otherwise trusts the authorities of the system. Thread-safe.
/// </summary>
internal sealed class IdentityProvider(SecuritySettings settings, string key, TimeProvider time)
{
    private const int ResponseBytesMax = 1 << 20;

    /// <summary>While the first name server is down, the first look-up alone takes five seconds.</summary>
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(10);

    private readonly Uri _address =
        Uri.TryCreate(WithAuthority(settings.Required(key)), UriKind.Absolute, out var address)
        && address.Scheme is "file" or "http" or "https"
            ? address
            : throw new InvalidDataException($"{key} must begin with https:, http: or file:.");

    private readonly TlsContext? _tls =
        JaasOptions.Of(settings) is var options && options.Keys.Any(name => name.StartsWith("ssl.", StringComparison.Ordinal))
            ? new(new SecuritySettings(options.GetValueOrDefault), time)
            : null;

    public bool IsFile => _address.IsFile;

    /// <summary>Reads the provider's response as text. Throws <see cref="LoginException"/>.</summary>
    public async Task<string> ReadAsync(Action<HttpRequestMessage>? prepare = null)
    {
        var tls = _tls?.ForClient(_address.IdnHost);
        try
        {
            if (IsFile)
                return await File.ReadAllTextAsync(_address.LocalPath);
            using var handler = new SocketsHttpHandler { ConnectCallback = OutgoingSockets.ConnectHttpAsync, SslOptions = tls?.Options };
            using var http = new HttpClient(handler) { Timeout = Patience, MaxResponseContentBufferSize = ResponseBytesMax };
            using var request = new HttpRequestMessage(HttpMethod.Get, _address);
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
            throw new LoginException($"Cannot read {key}: {tls?.Check.Fault ?? e.GetBaseException().Message}", e);
        }
    }

    /// <summary>Java also writes <c>file:/path</c>.</summary>
    private static string WithAuthority(string url) =>
        url.StartsWith("file:/", StringComparison.Ordinal) ? $"file:///{url[5..].TrimStart('/')}" : url;
}
