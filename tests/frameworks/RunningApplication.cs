using System.Collections.Concurrent;

namespace LogCluster.Frameworks;

/// <summary>The worker and the client of a framework, and all that they print. Disposing kills them.</summary>
internal sealed class RunningApplication(Framework framework, string mode, int port) : IDisposable
{
    private readonly ConcurrentQueue<string> _lines = new();
    private readonly List<NodeProcess> _processes = [];

    public NodeProcess Worker => _processes[0];

    public IEnumerable<string> Lines => _lines;

    public string[] Confirmed => JobsAfter("confirmed ");

    public string[] Handled => JobsAfter("handled ");

    public async Task StartAsync()
    {
        foreach (var side in new[] { "worker", "client" })
        {
            _processes.Add(new([.. framework.Command, side, mode, $"amqp://guest:guest@127.0.0.1:{port}"], _lines.Enqueue));
            await Wait.UntilAsync(() => _lines.Contains($"{side} ready") || _processes[^1].HasEnded, Log, Wait.LongTimeout);
            if (!_lines.Contains($"{side} ready"))
                throw new InvalidOperationException($"The {side} did not start:\n{Log()}");
        }
    }

    /// <summary>Saves the output, and says where.</summary>
    public string Log()
    {
        var folder = Directory.CreateDirectory(Path.Combine(Repository.Root, "artifacts/frameworks"));
        var file = Path.Combine(folder.FullName, $"{framework.Name}-{mode}-{port}.log");
        File.WriteAllLines(file, _lines);
        return $"The output is in {file}";
    }

    public void Dispose() => _processes.ForEach(process => process.Dispose());

    private string[] JobsAfter(string prefix) =>
        [.. _lines.Where(line => line.StartsWith(prefix, StringComparison.Ordinal)).Select(line => line[prefix.Length..])];
}
