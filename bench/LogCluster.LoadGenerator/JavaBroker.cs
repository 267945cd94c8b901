namespace LogCluster.LoadGenerator;

/// <summary>One node of RocketMQ or Artemis, started from its jars. Disposing kills its processes and deletes the data.</summary>
internal sealed class JavaBroker : IDisposable
{
    /// <summary>The heap of Kafka's start script, which is used for every JVM broker.</summary>
    private const string Heap = "-Xmx1g";

    private readonly string _directory = Directory.CreateTempSubdirectory("bench-").FullName;
    private readonly List<NodeProcess> _processes = [];

    private JavaBroker() { }

    /// <summary>The jars of the RocketMQ broker, name server and client; null if they were not found.</summary>
    public static string? RocketMqClassPath =>
        Environment.GetEnvironmentVariable("ROCKETMQ_LIBS") is { } path
        && Directory.Exists(path)
        && Directory.GetFiles(path, "rocketmq-broker-*.jar").Length > 0
            ? $"{path}/*"
            : null;

    /// <summary>The jars of the Artemis broker; null if the environment variable is not set.</summary>
    public static string? ArtemisClassPath =>
        Environment.GetEnvironmentVariable("ARTEMIS_CLASSPATH") is { Length: > 0 } classPath ? classPath : null;

    public int[] ProcessIds => [.. _processes.Select(process => process.Id)];

    /// <summary>The CPU time of the broker, and of its name server.</summary>
    public double CpuSeconds => ProcessIds.Sum(id => ProcessFigures.Of(id).CpuSeconds);

    /// <summary>Starts a name server on the port, and a broker on ports up to 11 higher.</summary>
    public static Task<JavaBroker> StartRocketMqAsync(string classPath, int port) =>
        StartAsync(async broker =>
        {
            var home = broker._directory;
            await RunAsync("namesrv", "NamesrvStartup", $"listenPort={port}", "scanAvailableNameSrv=false");

            // By default, the broker rejects a send that has waited for 200 ms.
            await RunAsync(
                "broker",
                "BrokerStartup",
                $"namesrvAddr=127.0.0.1:{port}",
                "brokerName=bench",
                "brokerIP1=127.0.0.1",
                $"listenPort={port + 10}",
                $"haListenPort={port + 11}",
                "waitTimeMillsInSendQueue=10000"
            );

            async Task RunAsync(string name, string mainClass, params string[] settings)
            {
                await File.WriteAllLinesAsync($"{home}/{name}.conf", ["bindAddress=127.0.0.1", .. settings]);
                string[] options = [$"-Drocketmq.home.dir={home}", $"-Drmq.logback.configurationFile=rmq.{name}.logback.xml"];
                await broker.RunAsync(
                    readyText: "boot success",
                    [.. options, "-cp", classPath, $"org.apache.rocketmq.{name}.{mainClass}", "-c", $"{home}/{name}.conf"]
                );
            }
        });

    /// <summary>Starts Artemis with an AMQP listener. The launcher is compiled first, to exclude the compiler's memory.</summary>
    public static Task<JavaBroker> StartArtemisAsync(string classPath, int port) =>
        StartAsync(async broker =>
        {
            var home = broker._directory;
            await new Tool("javac", "-proc:none", "-cp", classPath, "-d", home, JavaClient.PathOf("Jms/Artemis.java")).RunAsync();
            await broker.RunAsync(readyText: "Artemis is ready", ["-cp", $"{home}:{classPath}", "Artemis", home, $"{port}"]);
        });

    public void Dispose()
    {
        _processes.ForEach(process => process.Dispose());
        Directory.Delete(_directory, recursive: true);
    }

    private static async Task<JavaBroker> StartAsync(Func<JavaBroker, Task> start)
    {
        var broker = new JavaBroker();
        try
        {
            await start(broker);
            return broker;
        }
        catch
        {
            broker.Dispose();
            throw;
        }
    }

    private async Task RunAsync(string readyText, string[] arguments)
    {
        var process = MeasuredProcess.Start("java", [Heap, "-XX:+UseG1GC", $"-Duser.home={_directory}", .. arguments]);
        _processes.Add(process);
        bool IsReady() => process.LastLines.Contains(readyText, StringComparison.Ordinal);
        await Wait.UntilAsync(() => IsReady() || process.Ended.IsCompleted, timeout: Wait.LongTimeout);
        if (!IsReady())
            throw new InvalidOperationException($"java {string.Join(' ', arguments)} did not start: {process.LastLines}");
    }
}
