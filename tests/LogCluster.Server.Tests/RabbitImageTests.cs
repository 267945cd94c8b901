using LogCluster.Broker;
using LogCluster.Metadata.Configuration;
using LogCluster.Server.Configuration;

namespace LogCluster.Server.Tests;

/// <summary>Variables and files that were written for RabbitMQ.</summary>
public sealed class RabbitImageTests : IDisposable
{
    private const string Amqp = "LOGCLUSTER_AMQP_LISTENERS=PLAINTEXT://:5672";

    private readonly string _directory = Directory.CreateTempSubdirectory("logcluster-rabbit-").FullName;

    private string Image => $"RABBITMQ_DATA_DIR={_directory}";

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    [Fact]
    public void The_variables_count_only_with_a_listener_for_AMQP()
    {
        Assert.False(Load(out _, "RABBITMQ_DEFAULT_USER=app", "RABBITMQ_SSL_VERIFY=verify_peer")!.IsGiven("authorizer.class.name"));
        Assert.False(Load(out _, Amqp, "RABBITMQ_PASSWORD=of-a-client")!.IsGiven("authorizer.class.name"));
        Assert.Equal("PLAINTEXT:SASL_PLAINTEXT", Load(out _, Amqp, "RABBITMQ_DEFAULT_USER=app")!.ListenerSecurityProtocolMap);
    }

    [Theory]
    [InlineData(
        "rabbitmq.conf",
        "default_user = app # the first\ndefault_pass = 'a#$(SECRET)'\nlisteners.tcp.default = 5673\nheartbeat = 9"
    )]
    [InlineData(
        "rabbitmq.config",
        """[{rabbit, [{default_user, <<"app">>}, {default_pass, <<"a#b">>}, {tcp_listeners, [5673]}]}]. % {ssl, 1}"""
    )]
    public void The_image_reads_both_formats(string file, string text)
    {
        string[] variables = [Image, "SECRET=b", Write(file, text)];
        var config = Load(out _, variables)!;
        var user = RabbitImage.Find(EnvironmentSettingsTests.Environment(variables), hasAmqp: true)!.InstallationFor(config)!.User!;
        Assert.Equal(("app", "a#b", true), (user.Name, user.Password, user.OwnsCluster));
        Assert.Equal(["PLAINTEXT://:5673"], config.AmqpListeners);
        Assert.Equal([$"{_directory}/mnesia/logcluster"], config.LogDirectories);
    }

    [Theory]
    [InlineData("rabbitmq.conf", "listeners.ssl.default = 5671", "ssl_options.certfile")]
    [InlineData("rabbitmq.conf", "ssl_options.crl_check = true", "ssl_options.crl_check")]
    [InlineData("rabbitmq.conf", "auth_mechanisms.1 = EXTERNAL", "EXTERNAL")]
    [InlineData("rabbitmq.conf", "default_queue_type = qourum", "must be classic or quorum")]
    [InlineData("rabbitmq.conf", "defualt_pass = secret", "not a known")]
    [InlineData("rabbitmq.conf", "listeners.tcp = none", "listeners.tcp")]
    [InlineData("rabbitmq.conf", "loopback_users.guest = true", "loopback_users.guest")]
    [InlineData("rabbitmq.conf", "auth_backends.1 = ldap", "auth_backends.1")]
    [InlineData("rabbitmq.conf", "default_permissions.write = (", "default_permissions.write")]
    [InlineData("rabbitmq.conf", "default_pass = encrypted:abc", "default_pass")]
    [InlineData("rabbitmq.conf", "cluster_formation.peer_discovery_backend = dns", "HOST3:9093")]
    [InlineData("rabbitmq.conf", "cluster_formation.classic_config.nodes.1 = rabbit@a", "cluster_formation")]
    [InlineData("rabbitmq.config", """[{rabbit, [{tcp_listeners, [{"127.0.0.1", 5672}]}]}].""", "tcp_listeners")]
    [InlineData("rabbitmq.config", """[{rabbit, [{loopback_users, [<<"guest">>]}]}].""", "loopback_users")]
    public void A_protection_in_a_file_stops_the_start(string file, string text, string named)
    {
        Assert.Null(Load(out var fault, Image, Write(file, text)));
        Assert.Contains(named, fault, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("RABBITMQ_DEFAULT_PASS_FILE=/run/secrets/password")]
    [InlineData("RABBITMQ_PASSWORD=long-secret")]
    [InlineData("RABBITMQ_CONFIG_FILE=/missing")]
    [InlineData("RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=-rabbit auth_backends [rabbit_auth_backend_ldap]")]
    public void A_protection_in_a_variable_stops_the_start(string variable)
    {
        Assert.Null(Load(out var fault, Image, variable));
        Assert.Contains(variable.Split('=')[0], fault, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("RABBITMQ_DEFAULT_USER=app", "PLAINTEXT://127.0.0.1:9092")]
    [InlineData("LOGCLUSTER_LISTENERS=PLAINTEXT://:9094", "PLAINTEXT://:9094")]
    [InlineData("LOGCLUSTER_ADVERTISED_LISTENERS=PLAINTEXT://rabbit:9092", "PLAINTEXT://:9092")]
    public void The_Kafka_port_binds_to_loopback_unless_it_is_configured(string variable, string listeners) =>
        Assert.Equal([listeners], Load(out _, Image, "LOGCLUSTER_CONTAINER=true", variable)!.List("listeners"));

    [Fact]
    public void Without_plaintext_AMQP_only_the_TLS_port_of_Kafka_is_opened()
    {
        var file = Write("rabbitmq.conf", "listeners.tcp = none\nlisteners.ssl.1=1\nssl_options.certfile=a");
        var config = Load(out _, Image, file, "LOGCLUSTER_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9092,SSL://rabbit:9093");
        Assert.Equal("PLAINTEXT://127.0.0.1:9092,SSL://:9093", config!.Text("listeners"));
    }

    [Fact]
    public void The_variable_for_the_port_counts_unless_a_listener_is_given()
    {
        Assert.Equal(["PLAINTEXT://:5680"], Load(out _, Image, "RABBITMQ_NODE_PORT=5680")!.AmqpListeners);
        Assert.Equal(["PLAINTEXT://:5672"], Load(out _, Image, Amqp, "RABBITMQ_NODE_PORT=5680")!.AmqpListeners);
    }

    [Theory]
    [InlineData("auth_mechanisms.1 = PLAIN\nmanagement.login_session_timeout = 60\nconsumer_timeout = 9", "amqp.consumer.timeout.ms", "9")]
    [InlineData("default_queue_type = quorum", "amqp.default.queue.type", "quorum")]
    [InlineData("prometheus.return_per_object_metrics = true", "amqp.prometheus.per.object", "true")]
    [InlineData("cluster_formation.peer_discovery_backend = classic_config\ncluster_formation.node_type = disc", "node.id", "1")]
    [InlineData("listeners.tcp.local = 127.0.0.1:5672", "listeners", "PLAINTEXT://127.0.0.1:9092")]
    [InlineData("listeners.tcp.1 = ::1:5672", "amqp.listeners", "PLAINTEXT://[::1]:5672")]
    [InlineData("listeners.ssl.1=1\nssl_options.certfile=a", "listeners", "PLAINTEXT://127.0.0.1:9092,SSL://127.0.0.1:9093")]
    [InlineData("management.ssl.port = 15671\nmanagement.ssl.certfile = a", "amqp.management.listener", "https://:15671")]
    public void A_supported_key_becomes_a_setting(string text, string key, string value) =>
        Assert.Equal(value, Load(out var fault, Image, Write("rabbitmq.conf", text))?.Text(key) ?? fault);

    [Theory]
    [InlineData("rabbitmq_management", "prometheus.tcp.port = 9", null)]
    [InlineData("rabbitmq_prometheus,rabbitmq_management", "", ":15692")]
    [InlineData("rabbitmq_prometheus", "prometheus.tcp.port = 9\nprometheus.tcp.ip = ::1", "[::1]:9")]
    [InlineData("rabbitmq_prometheus", "prometheus.tcp.listener = none", null)]
    [InlineData("rabbitmq_prometheus", "prometheus.authentication.enabled = true", null)]
    [InlineData("rabbitmq_prometheus", "prometheus.ssl.port = 15691", null)]
    public void The_Prometheus_plugin_opens_its_port_unless_the_file_protects_it(string plugins, string text, string? address)
    {
        Write("plugins", $"[{plugins}].");
        var config = Load(out _, Image, Write("rabbitmq.conf", text), $"RABBITMQ_ENABLED_PLUGINS_FILE={_directory}/plugins");
        Assert.Equal(address, config!.AmqpPrometheusListener);
    }

    [Fact]
    public void The_variables_that_a_cluster_is_advised_to_add_are_valid_and_require_authentication()
    {
        var file = Write(
            "rabbitmq.conf",
            string.Join('\n', "abc".Select(host => $"cluster_formation.classic_config.nodes.{host} = rabbit@{host}"))
        );
        Assert.Null(Load(out var advice, Image, file));
        var variables = advice!
            .Split("On b:")[0]
            .Replace("${NODE_PASSWORD:?}", "secret", StringComparison.Ordinal)
            .Split('\n')
            .Where(line => line.StartsWith(' '))
            .Select(line => line.Trim(' ', '\'').Replace(": '", "=", StringComparison.Ordinal));
        var config = BrokerNode.Check(Load(out _, [Image, file, .. variables])!, "/");
        Assert.Equal("a:9093,b:9093,c:9093", config.Text("controller.quorum.bootstrap.servers"));
        Assert.True(config.IsGiven("authorizer.class.name") && config.IsGiven("logcluster.initial.scram.users"));
    }

    [Fact]
    public void An_empty_definitions_directory_creates_no_guest()
    {
        string[] variables = [Image, Write("rabbitmq.conf", $"load_definitions = {_directory}")];
        Assert.Null(
            RabbitImage.Find(EnvironmentSettingsTests.Environment(variables), hasAmqp: true)!.InstallationFor(Load(out _, variables)!)
        );
    }

    [Fact]
    public void The_key_file_becomes_a_setting_of_the_TLS_listener()
    {
        var config = Load(out _, Image, Write("rabbitmq.conf", "listeners.ssl.1=1\nssl_options.certfile=a\nssl_options.keyfile=b"))!;
        Assert.Equal("b", config.OfListeners["listener.name.ssl.logcluster.ssl.key.location"].Value);
    }

    [Fact]
    public void The_data_of_RabbitMQ_stops_the_start()
    {
        Directory.CreateDirectory($"{_directory}/mnesia/rabbit@host");
        Assert.Null(Load(out var fault, Image));
        Assert.Contains("contains RabbitMQ data", fault, StringComparison.Ordinal);
        Assert.NotNull(Load(out _, Image, "LOGCLUSTER_LOG_DIRS=/elsewhere"));
    }

    private static NodeConfig? Load(out string? fault, params string[] variables) =>
        ConfigSources.Load(file: null, EnvironmentSettingsTests.Environment(variables), [], out fault);

    /// <summary>Returns the variable that names the file.</summary>
    private string Write(string file, string text)
    {
        File.WriteAllText(Path.Combine(_directory, file), text);
        return $"RABBITMQ_CONFIG_FILE={_directory}/rabbitmq";
    }
}
