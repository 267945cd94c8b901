using System.Net;
using System.Text;

namespace LogCluster.Interop.Monitoring;

/// <summary>
/// Plays cert-manager for Prometheus: serves the times at which certificates expire and are due for renewal. Disposing stops it.
/// </summary>
internal sealed class CertificateMetrics : IAsyncDisposable
{
    private readonly HttpListener _listener = new();
    private readonly CancellationTokenSource _stop = new();
    private readonly Task _serving;
    private volatile string _text = "";

    public CertificateMetrics()
    {
        _listener.Prefixes.Add($"http://127.0.0.1:{Port}/");
        _listener.Start();
        _serving = ServeAsync();
    }

    public int Port { get; } = Ports.Free();

    /// <summary>Both times are null for a certificate that was never issued.</summary>
    public void Add(string name, int? expiresInDays, int? renewsInDays) =>
        _text += Sample("expiration", name, expiresInDays) + Sample("renewal", name, renewsInDays);

    private static string Sample(string kind, string name, int? days) =>
        $"certmanager_certificate_{kind}_timestamp_seconds{{name=\"{name}\",namespace=\"edge\"}} "
        + $"{(days is null ? 0 : DateTimeOffset.UtcNow.AddDays(days.Value).ToUnixTimeSeconds())}\n";

    private async Task ServeAsync()
    {
        while (!_stop.IsCancellationRequested)
        {
            try
            {
                using var response = (await _listener.GetContextAsync().WaitAsync(_stop.Token)).Response;
                response.ContentType = "text/plain; version=0.0.4";
                var body = Encoding.UTF8.GetBytes(_text);
                response.ContentLength64 = body.Length;
                await response.OutputStream.WriteAsync(body, _stop.Token);
            }
            catch (Exception e) when (e is HttpListenerException or InvalidOperationException or IOException or OperationCanceledException)
            {
                // The scrape timed out, or the test is over.
            }
        }
    }

    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        await _serving;
        _listener.Close();
        _stop.Dispose();
    }
}
