using System.Globalization;
using LogCluster.Networking;

namespace LogCluster.Fuzz.Nodes;

/// <summary>A node under the fuzzer, with its data in a temporary directory. Disposing kills it and deletes the data.</summary>
internal sealed class FuzzedNode : IDisposable
{
    private const int PortsPerNode = 3;
    private const int LinesMax = 400;

    private readonly string _directory = Directory.CreateTempSubdirectory("logcluster-fuzz-").FullName;
    private readonly Queue<string> _lines = new();
    private readonly HttpClient _http = new() { Timeout = Wait.LongTimeout };
    private readonly NodeProcess _process;
    private readonly int _port;

    private FuzzedNode(int id, int count, int firstPort, string[] moreSettings)
    {
        _port = PortOf(id, firstPort);
        var voters = string.Join(',', Enumerable.Range(1, count).Select(voter => $"{voter}@127.0.0.1:{PortOf(voter, firstPort) + 1}"));
        string[] settings =
        [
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
            .. moreSettings,
        ];
        _process = new NodeProcess([Executables.Server, .. NodeProcess.Set(settings)], Add);
    }

    public PeerAddress Clients => new("127.0.0.1", _port);

    public PeerAddress Controllers => new("127.0.0.1", _port + 1);

    public bool HasEnded => _process.HasEnded;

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
    public static int FreePorts(int nodes) => Ports.Free(Enumerable.Range(1, (nodes * PortsPerNode) - 1));

    public static async Task<IReadOnlyList<FuzzedNode>> StartAsync(int count, int firstPort, params string[] moreSettings)
    {
        var nodes = Enumerable.Range(1, count).Select(id => new FuzzedNode(id, count, firstPort, moreSettings)).ToList();
        await Task.WhenAll(nodes.Select(node => node._process.ReadyAsync()));
        return nodes;
    }

    /// <summary>The resident memory of the process.</summary>
    public long ResidentBytes() => _process.ResidentBytes;

    /// <summary>The number of unexpected failures that the node has reported and recovered from.</summary>
    public async Task<long> FailuresAsync() => (long)(await MetricsAsync("logcluster_failures_total"))[0];

    /// <summary>The values of these metrics at one moment, each summed over its labels.</summary>
    public async Task<double[]> MetricsAsync(params string[] names)
    {
        var lines = (await _http.GetStringAsync(new Uri($"http://127.0.0.1:{_port + 2}/metrics"))).Split('\n');
        return Array.ConvertAll(names, name =>
            lines
                .Where(line => line.StartsWith(name, StringComparison.Ordinal))
                .Sum(line => double.Parse(line[line.LastIndexOf(' ')..], CultureInfo.InvariantCulture))
        );
    }

    private void Add(string line)
    {
        if (line.Contains(" Closing the connection of ", StringComparison.Ordinal))
            return;
        lock (_lines)
        {
            _lines.Enqueue(line);
            if (_lines.Count > LinesMax)
                _lines.Dequeue();
        }
    }

    public void Dispose()
    {
        _process.Dispose();
        _http.Dispose();
        Directory.Delete(_directory, recursive: true);
    }
}
