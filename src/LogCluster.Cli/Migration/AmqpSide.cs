using System.Net;
using System.Net.Security;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using LogCluster.Admin.Connections;
using RabbitMQ.Client;
using RabbitMQ.Client.Exceptions;

namespace LogCluster.Cli.Migration;

/// <summary>
/// One end of a move, RabbitMQ or LogCluster, through AMQP and the management API. Throws <see cref="AdminException"/>, whose message never
/// has the password.
/// </summary>
internal sealed class AmqpSide : IDisposable
{
    /// <summary>From 5672 to 15672, and with TLS from 5671 to 15671.</summary>
    private const int ApiPortOffset = 10_000;

    /// <summary>An import creates its queues before it responds.</summary>
    private static readonly TimeSpan CallTimeout = TimeSpan.FromMinutes(30);

    private readonly ConnectionFactory _amqp;
    private readonly HttpClient _http;

    /// <param name="password">Replaces that of the address; null for none.</param>
    public AmqpSide(Uri address, Uri? api, string? password, TimeSpan timeout)
    {
        _amqp = new()
        {
            Uri = address,
            AutomaticRecoveryEnabled = false,
            ContinuationTimeout = timeout,
            HandshakeContinuationTimeout = timeout,
            RequestedConnectionTimeout = timeout,
        };
        _amqp.Password = password ?? _amqp.Password;

        // For an address with amqps the library would accept the certificate of any host.
        _amqp.Ssl.AcceptablePolicyErrors = SslPolicyErrors.None;
        _amqp.Ssl.ServerName = _amqp.HostName;
        api ??= new UriBuilder(
            _amqp.Ssl.Enabled ? "https" : "http",
            address.Host,
            Math.Min(_amqp.Endpoint.Port + ApiPortOffset, ushort.MaxValue)
        ).Uri;
        _http = new(
            new SocketsHttpHandler
            {
                UseProxy = false,
                AllowAutoRedirect = false,
                ConnectTimeout = timeout,
            }
        )
        {
            BaseAddress = new($"{api.Scheme}://{api.Authority}{api.AbsolutePath.TrimEnd('/')}/api/"),
            Timeout = CallTimeout,
            DefaultRequestHeaders =
            {
                Authorization = new("Basic", Convert.ToBase64String(Encoding.UTF8.GetBytes($"{User}:{_amqp.Password}"))),
            },
        };
    }

    public string User => _amqp.UserName;

    public async Task<IConnection> ConnectAsync(string virtualHost, CancellationToken cancellation)
    {
        _amqp.VirtualHost = virtualHost;
        try
        {
            return await _amqp.CreateConnectionAsync("logctl migrate", cancellation);
        }
        catch (BrokerUnreachableException e)
        {
            throw new AdminException($"Cannot open vhost {virtualHost} at {_amqp.Endpoint}: {e.GetBaseException().Message}");
        }
    }

    public async Task<JsonNode> GetAsync(string path, CancellationToken cancellation) =>
        await CallAsync(HttpMethod.Get, path, body: null, isOptional: false, cancellation)
        ?? throw new AdminException($"{_http.BaseAddress}{path} is empty.");

    /// <param name="isOptional">Returns null if the server has no such call.</param>
    public async Task<JsonNode?> CallAsync(HttpMethod method, string path, JsonNode? body, bool isOptional, CancellationToken cancellation)
    {
        using var request = new HttpRequestMessage(method, path);
        request.Content = body is null ? null : new StringContent(body.ToJsonString(), Encoding.UTF8, "application/json");
        try
        {
            using var response = await _http.SendAsync(request, cancellation);
            var text = await response.Content.ReadAsStringAsync(cancellation);
            if (response.IsSuccessStatusCode)
                return text.Length == 0 ? null : JsonNode.Parse(text);
            if (isOptional && response.StatusCode is HttpStatusCode.NotFound or HttpStatusCode.MethodNotAllowed)
                return null;
            var reason = text is ['{', ..] ? $"{JsonNode.Parse(text)!["reason"]}" : response.ReasonPhrase;
            throw new AdminException($"{_http.BaseAddress}{path} responds with {(int)response.StatusCode}: {reason}");
        }
        catch (Exception e)
            when (e is HttpRequestException or JsonException or OperationCanceledException { InnerException: TimeoutException })
        {
            throw new AdminException($"No management API responds at {_http.BaseAddress}: {e.GetBaseException().Message}");
        }
    }

    public void Dispose() => _http.Dispose();
}
