using System.Diagnostics;
using System.Globalization;
using System.Net.Sockets;

namespace LogCluster.Comparison.Brokers;

/// <summary>The nodes of one kind with their directory. Disposing ends the processes and deletes the directory.</summary>
internal abstract class BrokerRun(string name, int port) : IAsyncDisposable
{
    private static readonly TimeSpan StartPatience = TimeSpan.FromMinutes(2);

    public string Name { get; } = name;

    /// <summary>The port of node 1. Each further node has the next one.</summary>
    public int Port { get; } = port;

    /// <summary>Has a directory for each node, named by its id.</summary>
    public string Directory { get; } = System.IO.Directory.CreateTempSubdirectory("compare-").FullName;

    /// <summary>The number of output lines that are kept.</summary>
    private const int LinesMax = 200;

    private readonly Queue<string> _said = new();

    /// <summary>The last lines that the broker printed, on both outputs.</summary>
    public string Said
    {
        get
        {
            lock (_said)
                return string.Join('\n', _said);
        }
    }

    public abstract Task StartAsync(IEnumerable<string> properties);

    protected abstract Task StopAsync();

    public async ValueTask DisposeAsync()
    {
        await StopAsync();
        System.IO.Directory.Delete(Directory, recursive: true);
    }

    protected async Task AwaitPortAsync(int listening)
    {
        var clock = Stopwatch.StartNew();
        while (true)
        {
            try
            {
                using var probe = new TcpClient();
                await probe.ConnectAsync("127.0.0.1", listening);
                return;
            }
            catch (SocketException) when (clock.Elapsed < StartPatience)
            {
                await Task.Delay(TimeSpan.FromMilliseconds(20));
            }
        }
    }

    /// <summary>Runs a program to its end, or returns the process at once.</summary>
    protected async Task<Process> RunAsync(string file, string[] args, bool toItsEnd, string? portVariable = null)
    {
        var start = new ProcessStartInfo(file, args)
        {
            UseShellExecute = false,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        if (portVariable is not null)
            start.Environment["PORT"] = portVariable;
        var process = Process.Start(start)!;
        process.OutputDataReceived += (_, line) => Note(line.Data);
        process.ErrorDataReceived += (_, line) => Note(line.Data);
        process.BeginOutputReadLine();
        process.BeginErrorReadLine();
        if (!toItsEnd)
            return process;
        await process.WaitForExitAsync();
        if (process.ExitCode != 0)
            throw new InvalidOperationException(
                $"{Path.GetFileName(file)} {args.FirstOrDefault()} ended with exit code {process.ExitCode}."
            );
        return process;
    }

    private void Note(string? line)
    {
        if (line is null)
            return;
        lock (_said)
        {
            if (_said.Count == LinesMax)
                _said.Dequeue();
            _said.Enqueue(line);
        }
    }

    protected string PortText => Port.ToString(CultureInfo.InvariantCulture);
}

/// <summary>Combined nodes of Apache Kafka, started by the script <c>cluster</c>.</summary>
internal sealed class KafkaRun(string scripts, int port, int nodeCount) : BrokerRun("Kafka", port)
{
    public override async Task StartAsync(IEnumerable<string> properties) =>
        await ClusterAsync(["start", Directory, $"{nodeCount}", .. properties]);

    protected override async Task StopAsync() => await ClusterAsync(["stop", Directory]);

    private async Task ClusterAsync(string[] args) =>
        (await RunAsync(Path.Combine(scripts, "cluster"), args, toItsEnd: true, PortText)).Dispose();
}

/// <summary>Our nodes, with the same properties that the script <c>cluster</c> gives to Kafka.</summary>
internal sealed class LogClusterRun(string executable, int port, int nodeCount) : BrokerRun("LogCluster", port)
{
    private static readonly TimeSpan StopPatience = TimeSpan.FromSeconds(10);

    private readonly List<Process> _processes = [];

    /// <summary>The only node is two processes: broker 1, which has to forward, and controller 2.</summary>
    public bool IsSplit { get; init; }

    public bool HasEnded => _processes.Exists(process => process.HasExited);

    public override async Task StartAsync(IEnumerable<string> properties)
    {
        var processCount = IsSplit ? 2 : nodeCount;
        for (var id = 1; id <= processCount; id++)
        {
            string[] settings =
            [
                .. (IsSplit ? PartOf(id) : CommonOf(id)).Concat(properties).SelectMany(property => new[] { "--set", property }),
            ];
            if (processCount > 1)
                (await RunAsync(executable, ["format", "--cluster-id", "Y29tcGFyZWQtY2x1c3Rlcg", .. settings], toItsEnd: true)).Dispose();
            _processes.Add(await RunAsync(executable, settings, toItsEnd: false));
        }

        for (var id = 1; id <= nodeCount; id++)
            await AwaitPortAsync(PortOf(id));
    }

    private int PortOf(int id) => Port + id - 1;

    private string[] PartOf(int id)
    {
        var listener = id == 1 ? $"PLAINTEXT://127.0.0.1:{Port}" : $"CONTROLLER://127.0.0.1:{Port + 1000}";
        return
        [
            .. CommonOf(id),
            $"process.roles={(id == 1 ? "broker" : "controller")}",
            $"controller.quorum.voters=2@127.0.0.1:{Port + 1000}",
            $"listeners={listener}",
            $"advertised.listeners={listener}",
        ];
    }

    private string[] CommonOf(int id) =>
        [
            "process.roles=broker,controller",
            $"node.id={id}",
            "controller.quorum.voters="
                + string.Join(',', Enumerable.Range(1, nodeCount).Select(voter => $"{voter}@127.0.0.1:{PortOf(voter) + 1000}")),
            "controller.listener.names=CONTROLLER",
            "inter.broker.listener.name=PLAINTEXT",
            $"listeners=PLAINTEXT://127.0.0.1:{PortOf(id)},CONTROLLER://127.0.0.1:{PortOf(id) + 1000}",
            $"advertised.listeners=PLAINTEXT://127.0.0.1:{PortOf(id)}",
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
            $"log.dirs={Directory}/{id}/data",
            $"offsets.topic.replication.factor={nodeCount}",
            $"transaction.state.log.replication.factor={nodeCount}",
            $"transaction.state.log.min.isr={(nodeCount + 1) / 2}",
            $"share.coordinator.state.topic.replication.factor={nodeCount}",
            $"share.coordinator.state.topic.min.isr={(nodeCount + 1) / 2}",
            $"default.replication.factor={nodeCount}",
            $"min.insync.replicas={(nodeCount + 1) / 2}",
        ];

    protected override async Task StopAsync()
    {
        foreach (var process in _processes)
            Process.Start("kill", $"-TERM {process.Id}").WaitForExit();
        foreach (var process in _processes)
        {
            if (!process.WaitForExit(StopPatience))
                process.Kill();
            await process.WaitForExitAsync();
            process.Dispose();
        }
    }
}
