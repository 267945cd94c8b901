using System.Diagnostics;
using System.Globalization;

namespace LogCluster.LoadGenerator;

/// <summary>A measured broker in its own process, with a new data directory.</summary>
internal abstract class Broker : IAsyncDisposable
{
    protected Broker(string name, int port)
    {
        Name = name;
        Port = port;
        Directory = System.IO.Directory.CreateTempSubdirectory("bench-").FullName;
    }

    public string Name { get; }

    public int Port { get; }

    public string Bootstrap => $"127.0.0.1:{Port}";

    /// <summary>More settings, each as <c>key=value</c>.</summary>
    public string[] Settings { get; init; } = [];

    public abstract int ProcessId { get; }

    protected string Directory { get; }

    public ProcessFigures Figures => ProcessFigures.Of(ProcessId);

    /// <summary>The bytes of the segments of a partition.</summary>
    public long BytesOf(string partition) =>
        new DirectoryInfo(Directory)
            .EnumerateFiles("*.log", SearchOption.AllDirectories)
            .Where(file => file.Directory!.Name == partition)
            .Sum(file => file.Exists ? file.Length : 0);

    public abstract void Start();

    /// <summary>Starts a stopped broker again, without waiting until it is ready.</summary>
    public abstract void Launch();

    protected abstract void Stop();

    /// <summary>Sends SIGKILL. Returns when the process has ended.</summary>
    public void Kill()
    {
        var id = ProcessId;
        Signals.Send(id, Signals.Kill);
        while (!HasEnded(id))
            Thread.Sleep(1);
    }

    /// <summary>The last thread closes the files. Until then, a restart would meet the lock of the log directory.</summary>
    private static bool HasEnded(int processId)
    {
        try
        {
            var status = File.ReadAllText($"/proc/{processId}/status");
            return status.Contains("State:\tZ", StringComparison.Ordinal) && status.Contains("Threads:\t1\n", StringComparison.Ordinal);
        }
        catch (IOException)
        {
            return true;
        }
    }

    public ValueTask DisposeAsync()
    {
        Stop();
        System.IO.Directory.Delete(Directory, recursive: true);
        return default;
    }
}

internal sealed class LogClusterBroker(string executable, int port, string name = "LogCluster") : Broker(name, port)
{
    private NodeProcess? _process;

    public override int ProcessId => _process!.Id;

    public override void Start() =>
        _process = MeasuredProcess.Start(
            executable,
            NodeProcess.Set([$"listeners=PLAINTEXT://127.0.0.1:{Port}", $"log.dirs={DataDirectory}", .. Settings])
        );

    public override void Launch() => Start();

    public string DataDirectory => Path.Combine(Directory, "data");

    /// <summary>Stops the node cleanly, and restarts it with the same data.</summary>
    public void Restart()
    {
        Stop();
        Start();
    }

    /// <summary>Sends SIGTERM, and returns the time until the process ended.</summary>
    public TimeSpan Terminate()
    {
        var clock = Stopwatch.StartNew();
        Stop();
        return clock.Elapsed;
    }

    protected override void Stop()
    {
        if (_process is null)
            return;
        if (!_process.HasEnded)
            _process.StopAsync().GetAwaiter().GetResult();
        _process.Dispose();
        _process = null;
    }
}

/// <summary>A combined node of Apache Kafka, with the heap size of its own start script.</summary>
internal sealed class KafkaBroker(string scripts, int port) : Broker("Kafka", port)
{
    private string NodeDirectory => Path.Combine(Directory, "1");

    public override int ProcessId => int.Parse(File.ReadAllText(Path.Combine(NodeDirectory, "pid")), CultureInfo.InvariantCulture);

    public override void Start() => Cluster(["start", Directory, "1", .. Settings]);

    /// <summary>Formats the node. The script also starts it, so this method stops it again, to measure the next start alone.</summary>
    public void Format()
    {
        Cluster("start", Directory, "1");
        Cluster("stop", Directory);
    }

    public override void Launch() => _ = MeasuredProcess.Start(Path.Combine(scripts, "cluster"), "restart", Directory, "1");

    protected override void Stop() => Cluster("stop", Directory);

    private void Cluster(params string[] args) => PeerScript.Run(Path.Combine(scripts, "cluster"), Port, args);
}

/// <summary>
/// The kernel's figures of a process: CPU seconds so far (all, and those in user mode), and resident memory now and at its peak.
/// </summary>
/// <param name="OpenFiles">The number of descriptors, including sockets.</param>
internal readonly record struct ProcessFigures(
    double CpuSeconds,
    double UserSeconds,
    double ResidentMegabytes,
    double PeakMegabytes,
    int OpenFiles
)
{
    /// <summary>Linux always uses 100 for USER_HZ in /proc.</summary>
    private const double TicksPerSecond = 100;

    public static ProcessFigures Of(int pid)
    {
        var stat = File.ReadAllText($"/proc/{pid}/stat");
        var fields = stat[(stat.LastIndexOf(')') + 2)..].Split(' ');
        var user = long.Parse(fields[11], CultureInfo.InvariantCulture) / TicksPerSecond;
        var system = long.Parse(fields[12], CultureInfo.InvariantCulture) / TicksPerSecond;
        return new ProcessFigures(
            user + system,
            user,
            Kilobytes(pid, "VmRSS") / 1024,
            Kilobytes(pid, "VmHWM") / 1024,
            Directory.GetFiles($"/proc/{pid}/fd").Length
        );
    }

    /// <summary>The bytes that a process has made its disks write so far.</summary>
    public static long WrittenBytesOf(int pid) =>
        long.Parse(
            File.ReadLines($"/proc/{pid}/io").Select(line => line.Split(": ")).First(pair => pair[0] == "write_bytes")[1],
            CultureInfo.InvariantCulture
        );

    private static double Kilobytes(int pid, string name)
    {
        var line = File.ReadLines($"/proc/{pid}/status").First(line => line.StartsWith(name + ":", StringComparison.Ordinal));
        return double.Parse(line.Split(' ', StringSplitOptions.RemoveEmptyEntries)[1], CultureInfo.InvariantCulture);
    }
}
