using System.Diagnostics;
using System.Globalization;
using System.Net;
using System.Net.Sockets;
using LogCluster.Golden;
using LogCluster.Networking;

namespace LogCluster.Fuzz.Nodes;

/// <summary>The process of a cluster node, with its data in a temporary directory. Disposing kills it and deletes the data.</summary>
internal sealed class NodeProcess : IDisposable
{
    private const int PortsPerNode = 3;
    private const int LinesMax = 400;

    // Below the range that the system uses for outgoing connections.
    private const int PortMin = 12_000;
    private const int PortMax = 32_000;

    public static readonly TimeSpan StartPatience = TimeSpan.FromMinutes(2);

    private readonly string _directory = Directory.CreateTempSubdirectory("logcluster-fuzz-").FullName;
    private readonly Queue<string> _lines = new();
    private readonly TaskCompletionSource _ready = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly HttpClient _http = new() { Timeout = StartPatience };
    private readonly Process _process;
    private readonly int _port;

    private NodeProcess(int id, int count, int firstPort)
    {
        _port = PortOf(id, firstPort);
        var voters = string.Join(',', Enumerable.Range(1, count).Select(voter => $"{voter}@127.0.0.1:{PortOf(voter, firstPort) + 1}"));
        var start = new ProcessStartInfo("dotnet")
        {
            UseShellExecute = false,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        start.ArgumentList.Add(
            Path.Combine(GoldenFiles.RepositoryRoot(), "artifacts", "bin", "LogCluster.Server", "release", "logcluster.dll")
        );
        foreach (
            var setting in new[]
            {
                $"node.id={id}",
                $"log.dirs={_directory}",
                $"listeners=PLAINTEXT://127.0.0.1:{_port},CONTROLLER://127.0.0.1:{_port + 1}",
                "controller.listener.names=CONTROLLER",
                $"controller.quorum.voters={voters}",
                $"logcluster.http.listener=127.0.0.1:{_port + 2}",
                "logcluster.cluster.id=ZnV6emVkLWNsdXN0ZXItMQ",
                "offsets.topic.num.partitions=3",
                "group.initial.rebalance.delay.ms=0",
                "log.segment.bytes=1048576",
                "log.retention.bytes=4194304",
            }
        )
        {
            start.ArgumentList.Add("--set");
            start.ArgumentList.Add(setting);
        }

        _process = Process.Start(start)!;
        _process.OutputDataReceived += (_, line) => Add(line.Data);
        _process.ErrorDataReceived += (_, line) => Add(line.Data);
        _process.BeginOutputReadLine();
        _process.BeginErrorReadLine();
    }

    public PeerAddress Clients => new("127.0.0.1", _port);

    public PeerAddress Controllers => new("127.0.0.1", _port + 1);

    public bool HasEnded => _process.HasExited;

    /// <summary>The last lines that the node printed.</summary>
    public string[] Lines
    {
        get
        {
            lock (_lines)
                return [.. _lines];
        }
    }

    private static int PortOf(int id, int firstPort) => firstPort + ((id - 1) * PortsPerNode);

    /// <summary>The first of enough consecutive free ports for the nodes.</summary>
    public static int FreePorts(int nodes)
    {
        while (true)
        {
            var first = Random.Shared.Next(PortMin, PortMax);
            try
            {
                for (var port = first; port < first + (nodes * PortsPerNode); port++)
                {
                    using var probe = new TcpListener(IPAddress.Loopback, port);
                    probe.Start();
                }

                return first;
            }
            catch (SocketException)
            {
                // Another program uses one of these ports.
            }
        }
    }

    public static async Task<IReadOnlyList<NodeProcess>> StartAsync(int count, int firstPort)
    {
        var nodes = Enumerable.Range(1, count).Select(id => new NodeProcess(id, count, firstPort)).ToList();
        foreach (var node in nodes)
        {
            if (await Task.WhenAny(node._ready.Task, node._process.WaitForExitAsync(), Task.Delay(StartPatience)) != node._ready.Task)
                throw new InvalidOperationException($"A node did not start:\n{string.Join('\n', node.Lines)}");
        }

        return nodes;
    }

    /// <summary>The resident memory of the process.</summary>
    public long ResidentBytes()
    {
        _process.Refresh();
        return _process.WorkingSet64;
    }

    /// <summary>The number of unexpected failures that the node has reported and recovered from.</summary>
    public async Task<long> FailuresAsync()
    {
        var metrics = await _http.GetStringAsync(new Uri($"http://127.0.0.1:{_port + 2}/metrics"));
        return metrics
            .Split('\n')
            .Where(line => line.StartsWith("logcluster_failures_total", StringComparison.Ordinal))
            .Sum(line => (long)double.Parse(line[line.LastIndexOf(' ')..], CultureInfo.InvariantCulture));
    }

    private void Add(string? line)
    {
        if (line is null)
            return;
        if (line.Contains(" Closing the connection of ", StringComparison.Ordinal))
            return;
        lock (_lines)
        {
            _lines.Enqueue(line);
            if (_lines.Count > LinesMax)
                _lines.Dequeue();
        }

        if (line.StartsWith("LogCluster ", StringComparison.Ordinal) && line.Contains(" is ready on ", StringComparison.Ordinal))
            _ready.TrySetResult();
    }

    public void Dispose()
    {
        if (!_process.HasExited)
            _process.Kill();
        _process.WaitForExit();
        _process.Dispose();
        _http.Dispose();
        Directory.Delete(_directory, recursive: true);
    }
}
