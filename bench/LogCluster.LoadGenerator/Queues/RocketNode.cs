using System.Diagnostics;
using System.Globalization;

namespace LogCluster.LoadGenerator.Queues;

/// <summary>
/// A broker of RocketMQ with its name server, and a Java program as its client. Disposing kills them and deletes the data.
/// </summary>
/// <param name="home">Has the script "rocketmq", and the jars in "libs".</param>
internal sealed class RocketNode(string home, int port) : IDisposable
{
    private readonly string _directory = Directory.CreateTempSubdirectory("bench-").FullName;
    private Process? _client;

    /// <summary>Null if RocketMQ was not found.</summary>
    public static string? Home =>
        Environment.GetEnvironmentVariable("ROCKETMQ_HOME") is { } path && File.Exists($"{path}/rocketmq") ? path : null;

    /// <summary>Of the broker alone.</summary>
    public double CpuSeconds =>
        ProcessFigures.Of(int.Parse(File.ReadAllText($"{_directory}/broker.pid"), CultureInfo.InvariantCulture)).CpuSeconds;

    /// <param name="arguments">For the client, after the address of the name server.</param>
    public void Start(string client, params int[] arguments)
    {
        Run("start", _directory, "waitTimeMillsInSendQueue=10000");
        var source = Path.Combine(AppContext.BaseDirectory, "Queues", client);
        string[] args =
        [
            $"-Duser.home={_directory}",
            "-cp",
            $"{home}/libs/*",
            source,
            $"127.0.0.1:{port}",
            .. arguments.Select(number => $"{number}"),
        ];
        _client = Process.Start(
            new ProcessStartInfo("java", args)
            {
                UseShellExecute = false,
                RedirectStandardInput = true,
                RedirectStandardOutput = true,
            }
        );
    }

    public void Dispose()
    {
        _client?.Kill();
        _client?.Dispose();
        Run("kill", _directory);
        Directory.Delete(_directory, recursive: true);
    }

    public async Task<string> AskAsync(string line)
    {
        await _client!.StandardInput.WriteLineAsync(line);
        return await _client.StandardOutput.ReadLineAsync() ?? throw new InvalidOperationException("The client of RocketMQ has failed.");
    }

    private void Run(params string[] args) => PeerScript.Run(Path.Combine(home, "rocketmq"), port, args);
}
