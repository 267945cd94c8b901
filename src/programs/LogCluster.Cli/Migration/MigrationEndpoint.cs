using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using LogCluster.Admin.Connections;
using RabbitMQ.Client;
using RabbitMQ.Client.Exceptions;

namespace LogCluster.Cli.Migration;

/// <summary>
/// The source or target of a migration: RabbitMQ or LogCluster, accessed through AMQP and the management API. Throws
/// <see cref="AdminException"/>, whose message never has the password.
/// </summary>
internal sealed class MigrationEndpoint : IDisposable
{
    /// <summary>The distance from the AMQP port to the management port: 5672 to 15672, or 5671 to 15671 with TLS.</summary>
    private const int ApiPortOffset = 10_000;

    private const string ConnectionName = "logctl migrate";

    /// <summary>The timeout of a management API call. An import creates its queues before it responds.</summary>
    private static readonly TimeSpan CallTimeout = TimeSpan.FromMinutes(30);

    private readonly ConnectionFactory _amqp;
    private readonly HttpClient _http;
    private readonly string _loginAdvice;
    private readonly string _apiOption;

    /// <summary>Configures the AMQP and management API clients for one broker.</summary>
    /// <param name="password">Overrides the password in the address, unless null.</param>
    /// <param name="loginAdvice">The advice appended to an authentication error.</param>
    /// <param name="apiOption">The command-line option that sets this broker's management API address.</param>
    public MigrationEndpoint(Uri address, Uri? api, string? password, TimeSpan timeout, string loginAdvice, string apiOption)
    {
        (_loginAdvice, _apiOption) = (loginAdvice, apiOption);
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

    private string ApiAdvice => $"Enable the management API, or specify its address with {_apiOption} http://HOST:PORT.";

    public async Task<IConnection> ConnectAsync(string virtualHost, CancellationToken cancellation)
    {
        _amqp.VirtualHost = virtualHost;
        try
        {
            return await _amqp.CreateConnectionAsync(ConnectionName, cancellation);
        }
        catch (BrokerUnreachableException e)
        {
            throw Unreachable(e);
        }
    }

    /// <summary>Opens an AMQP 1.0 link to a queue; null if the broker offers none. Throws <see cref="IOException"/>.</summary>
    public async Task<Amqp10Link?> TryAttachAsync(SourceQueue queue, bool isReceiver, CancellationToken cancellation)
    {
        Socket? socket = new(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        try
        {
            await socket.ConnectAsync(_amqp.HostName, _amqp.Endpoint.Port, cancellation);
            var plain = new NetworkStream(socket, ownsSocket: true);
            Stream stream = _amqp.Ssl.Enabled ? new SslStream(plain) : plain;
            if (stream is SslStream tls)
                await tls.AuthenticateAsClientAsync(new() { TargetHost = _amqp.HostName }, cancellation);
            var link = new Amqp10Link(stream, _amqp.ContinuationTimeout);
            if (!await link.TryOpenAsync(User, _amqp.Password, queue, isReceiver))
                return null;
            socket = null;
            return link;
        }
        catch (Exception e) when (e is SocketException or AuthenticationException)
        {
            throw new IOException($"Cannot connect to {_amqp.Endpoint}: {e.Message}", e);
        }
        finally
        {
            socket?.Dispose();
        }
    }

    /// <summary>Opens a test AMQP connection to verify the port, TLS and credentials.</summary>
    /// <param name="virtualHost">A virtual host that must be accessible; null to skip that check.</param>
    public async Task ProbeAsync(string? virtualHost, CancellationToken cancellation)
    {
        _amqp.VirtualHost = virtualHost ?? "/";
        try
        {
            await (await _amqp.CreateConnectionAsync(ConnectionName, cancellation)).DisposeAsync();
        }
        catch (BrokerUnreachableException e)
        {
            if (
                virtualHost is not null
                || e.InnerException is not OperationInterruptedException { ShutdownReason.ReplyCode: Constants.NotAllowed }
            )
                throw Unreachable(e);
        }
    }

    private AdminException Unreachable(BrokerUnreachableException e) =>
        Failure(
            $"Cannot open vhost {_amqp.VirtualHost} at {_amqp.Endpoint}",
            e,
            e.InnerException is AuthenticationFailureException or OperationInterruptedException
                ? _loginAdvice
                : "Check that this is the AMQP port, and that no firewall blocks it."
        );

    public async Task<JsonNode> GetAsync(string path, CancellationToken cancellation) =>
        await CallAsync(HttpMethod.Get, path, body: null, isOptional: false, cancellation)
        ?? throw new AdminException($"{_http.BaseAddress}{path} is empty.");

    /// <summary>Calls the management API, and returns the JSON response.</summary>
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
            var advice = response.StatusCode switch
            {
                HttpStatusCode.Unauthorized or HttpStatusCode.Forbidden =>
                    $"\n{_loginAdvice} On RabbitMQ the user requires the administrator tag.",
                HttpStatusCode.NotFound => $"\n{ApiAdvice}",
                _ => "",
            };
            throw new AdminException($"{_http.BaseAddress}{path} responds with {(int)response.StatusCode}: {reason}{advice}");
        }
        catch (Exception e)
            when (e is HttpRequestException or JsonException or OperationCanceledException { InnerException: TimeoutException })
        {
            throw Failure($"Cannot use the management API at {_http.BaseAddress}", e, ApiAdvice);
        }
    }

    private static AdminException Failure(string attempt, Exception failure, string advice)
    {
        var cause = failure;
        while (cause is not AuthenticationException && cause.InnerException is { } inner)
            cause = inner;
        if (cause is AuthenticationException)
            advice = "Check that this port uses TLS. Use a host name from its certificate, and set SSL_CERT_FILE to its CA certificate.";
        return new($"{attempt}: {failure.GetBaseException().Message}\n{advice}");
    }

    public void Dispose() => _http.Dispose();
}
