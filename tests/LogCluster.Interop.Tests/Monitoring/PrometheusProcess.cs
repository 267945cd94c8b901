using System.Diagnostics;
using System.Text.Json;

namespace LogCluster.Interop.Monitoring;

/// <summary>Debian's Prometheus, which scrapes and evaluates every second. Disposing kills it.</summary>
internal sealed class PrometheusProcess : IAsyncDisposable
{
    private static readonly HttpClient Http = new();

    private readonly string _directory = Directory.CreateTempSubdirectory("logcluster-prometheus-").FullName;
    private readonly int _port = Ports.Free();
    private Process? _process;

    private PrometheusProcess() { }

    /// <param name="rules">The content of a rule file.</param>
    public static async Task<PrometheusProcess> StartAsync(IEnumerable<int> ports, string rules)
    {
        await new Tool("prometheus", "--version").RunAsync();
        var prometheus = new PrometheusProcess();
        await File.WriteAllTextAsync(Path.Combine(prometheus._directory, "rules.yaml"), rules);
        await File.WriteAllTextAsync(
            Path.Combine(prometheus._directory, "prometheus.yaml"),
            $$"""
            global: {scrape_interval: 1s, scrape_timeout: 1s, evaluation_interval: 1s}
            rule_files: [rules.yaml]
            scrape_configs:
              - job_name: logcluster
                static_configs: [{targets: [{{string.Join(", ", ports.Select(port => $"'127.0.0.1:{port}'"))}}]}]
            """
        );
        prometheus._process = Process.Start(
            new ProcessStartInfo(
                "prometheus",
                [
                    $"--config.file={prometheus._directory}/prometheus.yaml",
                    $"--storage.tsdb.path={prometheus._directory}/data",
                    $"--web.listen-address=127.0.0.1:{prometheus._port}",
                    "--log.level=error",
                ]
            )
        )!;
        return prometheus;
    }

    /// <summary>The series that a query returns, without those that are no number.</summary>
    public async Task<List<JsonElement>> QueryAsync(string query)
    {
        using var response = await Http.GetAsync($"http://127.0.0.1:{_port}/api/v1/query?query={Uri.EscapeDataString(query)}");
        using var result = JsonDocument.Parse(await response.Content.ReadAsStringAsync());
        Assert.True(response.IsSuccessStatusCode, $"{query}: {result.RootElement}");
        return
        [
            .. result
                .RootElement.GetProperty("data")
                .GetProperty("result")
                .EnumerateArray()
                .Where(series => series.GetProperty("value")[1].GetString() != "NaN")
                .Select(series => series.Clone()),
        ];
    }

    /// <summary>Completes when each query returns something.</summary>
    public async Task UntilDataAsync(IEnumerable<string> queries)
    {
        foreach (var query in queries)
            await Wait.UntilAsync(() => HasDataAsync(query), timeout: Wait.LongTimeout, goal: query);
    }

    private async Task<bool> HasDataAsync(string query)
    {
        try
        {
            return (await QueryAsync(query)).Count > 0;
        }
        catch (Exception e) when (e is HttpRequestException or JsonException)
        {
            // Prometheus is still starting.
            return false;
        }
    }

    public async ValueTask DisposeAsync()
    {
        if (_process is not null)
        {
            _process.Kill();
            await _process.WaitForExitAsync();
            _process.Dispose();
        }

        Directory.Delete(_directory, recursive: true);
    }
}
