namespace LogCluster.Interop.RocketMq;

/// <summary>One node with a RocketMQ listener. Its Kafka listener accepts anonymous clients as superusers.</summary>
internal sealed class RocketMqNode(BrokerProcess process, int port) : IAsyncDisposable
{
    /// <summary>The home directory of Java clients, which write their logs and broadcast offsets there.</summary>
    private readonly DirectoryInfo _home = Directory.CreateTempSubdirectory("logcluster-rocketmq-");

    public BrokerProcess Process => process;

    public string NameServer => $"127.0.0.1:{port}";

    public static Task<RocketMqNode> StartAsync() => StartAsync("PLAINTEXT");

    /// <summary>Starts a node that requires signatures, and has SCRAM and ACLs but no delegation tokens.</summary>
    public static Task<RocketMqNode> StartSecuredAsync() =>
        StartAsync(
            "SASL_PLAINTEXT",
            $"listeners=PLAINTEXT://127.0.0.1:{Ports.Free()},SASL_PLAINTEXT://127.0.0.1:{Ports.Free()}",
            "sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512",
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users=User:ANONYMOUS"
        );

    public Tool Logctl(string line) => new(Executables.Logctl, ["--bootstrap", process.Bootstrap, .. line.Split(' ')]);

    /// <summary>Returns the arguments of <c>java</c> for a source file whose first argument is the name server.</summary>
    public string[] JavaArguments(string source) =>
        [
            "-XX:TieredStopAtLevel=1",
            "-XX:+UseSerialGC",
            "-Drmq.logback.configurationFile=rmq.client.logback.xml",
            $"-Duser.home={_home.FullName}",
            "-cp",
            $"{RocketMqFactAttribute.Libraries}/*",
            source,
            NameServer,
        ];

    public async ValueTask DisposeAsync()
    {
        await process.DisposeAsync();
        _home.Delete(recursive: true);
    }

    private static async Task<RocketMqNode> StartAsync(string listener, params string[] settings)
    {
        var port = Ports.Free();
        return new(await BrokerProcess.StartAsync([$"rocketmq.listeners={listener}://127.0.0.1:{port}", .. settings]), port);
    }
}
