using LogCluster.Interop.Amqp;

namespace LogCluster.Interop.StoredData;

/// <summary>
/// A node with users and ACLs, whose settings every release accepts. Its data, backup and backup key are in one directory, and do not
/// contain that directory's path. Disposing kills the node.
/// </summary>
/// <param name="variables">Environment variables of the node, each as NAME=VALUE.</param>
internal sealed class StoredNode(string directory, string server, string logctl, params string[] variables) : IDisposable
{
    /// <summary>A repository address must be absolute. Each process resolves this one in its working directory.</summary>
    public const string Backup = "/proc/self/cwd/backup";

    public const string KeyFile = "backup.key";
    public const string Password = "correct-horse-battery";

    private readonly (int Open, int Sasl, int Amqp, int Api) _ports = (Ports.Free(), Ports.Free(), Ports.Free(), Ports.Free());
    private NodeProcess? _process;

    public string Root => directory;

    public string DataDirectory => Path.Combine(directory, "data");

    /// <summary>The listener without authentication, whose clients are super users.</summary>
    public string Bootstrap => $"127.0.0.1:{_ports.Open}";

    public string SaslBootstrap => $"127.0.0.1:{_ports.Sasl}";

    public async Task StartAsync()
    {
        string[] settings =
        [
            "log.dirs=data",
            $"listeners=PLAINTEXT://{Bootstrap},SASL_PLAINTEXT://{SaslBootstrap}",
            $"amqp.listeners=SASL_PLAINTEXT://127.0.0.1:{_ports.Amqp}",
            $"amqp.management.listener=127.0.0.1:{_ports.Api}",
            "sasl.enabled.mechanisms=SCRAM-SHA-512",
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users=User:ANONYMOUS;User:admin",
            $"offsets.retention.minutes={int.MaxValue}",
            "offsets.topic.num.partitions=2",
            "transaction.state.log.num.partitions=2",
            "share.coordinator.state.topic.num.partitions=2",
        ];
        _process?.Dispose();
        _process = new(["env", .. variables, server, .. NodeProcess.Set(settings)], directory: directory);
        await _process.ReadyAsync();
    }

    public Task StopAsync(int signal) => _process!.StopAsync(signal);

    public async Task RestartAsync(int signal)
    {
        await StopAsync(signal);
        await StartAsync();
    }

    /// <summary>Runs a command as a super user, and returns both of its outputs. Throws if it fails.</summary>
    public async Task<string> LogctlAsync(string line)
    {
        var (exitCode, output, errors) = await new Tool("env", ["-C", directory, logctl, "-b", Bootstrap, .. line.Split(' ')]).TryAsync();
        return exitCode == 0
            ? output + errors
            : throw new InvalidOperationException($"logctl {line} has failed: {output}{errors}\n{_process!.LastLines}");
    }

    public Task<AmqpClient> ConnectAsync(string user) => AmqpClient.ConnectAsync($"amqp://{user}:{Password}@127.0.0.1:{_ports.Amqp}");

    public ApiClient OpenApi(string user) => new(_ports.Api, $"{user}:{Password}");

    public void Dispose() => _process?.Dispose();
}
