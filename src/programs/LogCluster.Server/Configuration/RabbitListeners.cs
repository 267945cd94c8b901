using LogCluster.Node.Settings;

namespace LogCluster.Server.Configuration;

/// <summary>
/// Translates the addresses and TLS options of rabbitmq.conf. Each AMQP listener shares its security with a Kafka listener, which
/// RabbitMQ lacks and which therefore binds to loopback by default. Throws <see cref="BrokerConfigurationException"/>.
/// </summary>
/// <param name="applied">The supported settings by key.</param>
internal sealed class RabbitListeners(IReadOnlyDictionary<string, RabbitSetting> applied)
{
    private const string Loopback = "127.0.0.1";

    /// <summary>The setting that enables TLS or disables passwords; null without one.</summary>
    public RabbitSetting? SecuritySetting =>
        Below("listeners.ssl.")
            .Concat(Below("management.ssl.port"))
            .Concat(Below("auth_mechanisms.").Where(one => one.Value == "EXTERNAL"))
            .FirstOrDefault()
        ?? applied.GetValueOrDefault("listeners.tcp");

    /// <summary>The ignored extra listener addresses. Only one address each is supported for AMQP, AMQPS and the management API.</summary>
    public IEnumerable<RabbitSetting> Unused =>
        [.. Below("listeners.tcp.").Skip(1), .. Below("listeners.ssl.").Skip(1), .. HasHttps ? Below("management.tcp.") : []];

    public string ProtocolMap =>
        "PLAINTEXT:SASL_PLAINTEXT"
        + (
            Tls is null ? ""
            : UsesCertificates ? ",SSL:SSL"
            : ",SSL:SASL_SSL"
        );

    /// <summary>The address of the Prometheus plugin; null if the plugin or its listener is disabled.</summary>
    public string? Prometheus =>
        ValueOf("plugin") == RabbitKeys.PrometheusPlugin
        && (ValueOf("prometheus.tcp.listener") ?? $"{ValueOf("prometheus.tcp.ip")}:{ValueOf("prometheus.tcp.port") ?? "15692"}")
            is not "none"
                and var address
        && Split(address) is var (host, port)
            ? $"{host}:{port}"
            : null;

    private bool HasHttps => applied.ContainsKey("management.ssl.port");

    private bool UsesCertificates => Below("auth_mechanisms.").Any(mechanism => mechanism.Value == "EXTERNAL");

    private (string Host, string Port)? Plain =>
        applied.ContainsKey("listeners.tcp") || Split(Below("listeners.tcp.").FirstOrDefault()?.Value ?? "5672") is not var (host, port)
            ? null
            : Split($"{ValueOf("node_ip_address") ?? host}:{ValueOf("node_port") ?? port}");

    private (string Host, string Port)? Tls => Split(Below("listeners.ssl.").FirstOrDefault()?.Value);

    /// <summary>Returns the node settings for the listeners.</summary>
    /// <param name="opensKafka">Whether other machines must reach the Kafka listeners, which then bind to the same hosts as AMQP.</param>
    public IEnumerable<(string Key, string? Value)> Settings(bool opensKafka)
    {
        if (Plain is null && Tls is null)
            throw new BrokerConfigurationException("listeners.tcp is none, and listeners.ssl is not set, so no AMQP client could connect.");
        if (UsesCertificates && (Plain is not null || Below("auth_mechanisms.").Skip(1).Any() || ClientAuthOf("ssl_options") != "required"))
            throw new BrokerConfigurationException(
                "EXTERNAL is supported only as the sole entry of auth_mechanisms, with listeners.tcp = none, "
                    + "ssl_options.verify = verify_peer and ssl_options.fail_if_no_peer_cert = true."
            );
        yield return (RabbitImage.ListenersKey, Join(Plain, Tls));
        // The console and health checks need a plaintext Kafka listener. Without plaintext AMQP it stays on loopback.
        var (plainHost, tlsHost) = opensKafka ? (Plain?.Host ?? Loopback, Tls?.Host ?? Loopback) : (Loopback, Loopback);
        if (Tls is not null || plainHost != "")
            yield return ("listeners", Join((plainHost, "9092"), Tls is null ? null : (tlsHost, "9093")));
        var api = HasHttps ? "management.ssl" : "management.tcp";
        var (apiHost, apiPort) = Split($"{ValueOf($"{api}.ip")}:{ValueOf($"{api}.port") ?? "15672"}")!.Value;
        yield return ("amqp.management.listener", $"{(HasHttps ? "https://" : "")}{apiHost}:{apiPort}");
        foreach (var (key, value) in Tls is null ? [] : TlsOf("ssl_options"))
            yield return ($"listener.name.ssl.{key}", value);
        foreach (var (key, value) in HasHttps ? TlsOf(api) : [])
            yield return ($"listener.name.http.{key}", value);
        if (UsesCertificates && ValueOf("ssl_cert_login_from") == "common_name")
            yield return ("listener.name.ssl.ssl.principal.mapping.rules", @"RULE:^(?:(?:[^,\\]|\\.)*,)*?CN=((?:[^,\\]|\\.)*).*$/$1/");
    }

    private static string Join((string Host, string Port)? plain, (string Host, string Port)? tls) =>
        $"{(plain is null ? "" : $"PLAINTEXT://{plain?.Host}:{plain?.Port}")},{(tls is null ? "" : $"SSL://{tls?.Host}:{tls?.Port}")}".Trim(
            ','
        );

    /// <summary>Splits PORT or HOST:PORT. RabbitMQ writes IPv6 addresses without brackets.</summary>
    private static (string Host, string Port)? Split(string? address)
    {
        if (address is null)
            return null;
        var colon = address.LastIndexOf(':');
        var host = address[..Math.Max(0, colon)].Trim('[', ']');
        return (
            host is "0.0.0.0" or "::" ? ""
            : host.Contains(':', StringComparison.Ordinal) ? $"[{host}]"
            : host,
            address[(colon + 1)..]
        );
    }

    private (string Key, string? Value)[] TlsOf(string section) =>
        [
            (
                "ssl.keystore.location",
                ValueOf($"{section}.certfile")
                    ?? throw new BrokerConfigurationException($"TLS is enabled, but {section}.certfile is not set.")
            ),
            ("logcluster.ssl.key.location", ValueOf($"{section}.keyfile")),
            ("ssl.key.password", ValueOf($"{section}.password")),
            ("ssl.truststore.location", ValueOf($"{section}.cacertfile")),
            ("ssl.client.auth", ClientAuthOf(section)),
            ("ssl.enabled.protocols", string.Join(',', Below($"{section}.versions.").Select(version => $"TLS{version.Value[3..]}"))),
            ("ssl.cipher.suites", string.Join(',', Below($"{section}.ciphers.").Select(cipher => cipher.Value))),
        ];

    /// <summary>
    /// Returns the <c>ssl.client.auth</c> value for a section of TLS options. With verify_peer, a certificate is required unless the file
    /// says otherwise, as in Erlang 26 and later.
    /// </summary>
    private string ClientAuthOf(string section) =>
        ValueOf($"{section}.verify") != "verify_peer" ? "none"
        : ValueOf($"{section}.fail_if_no_peer_cert") == "false" ? "requested"
        : "required";

    private IEnumerable<RabbitSetting> Below(string prefix) =>
        applied.Values.Where(setting => setting.Key.StartsWith(prefix, StringComparison.Ordinal));

    private string? ValueOf(string key) => applied.GetValueOrDefault(key)?.Value;
}
