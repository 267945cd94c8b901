using System.Diagnostics;
using LogCluster.Interop.Brokers;
using LogCluster.Interop.Processes;

namespace LogCluster.Interop.Comparison;

/// <summary>Compares hundreds of responses of our node with those of Apache Kafka: see tests/LogCluster.Comparison.</summary>
public sealed class KafkaComparisonTests
{
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(10);

    [KafkaClusterFact]
    public Task Every_response_equals_that_of_Kafka() => CompareAsync();

    [KafkaClusterFact]
    [Trait("Category", "Long")]
    public Task Followers_and_other_brokers_respond_as_those_of_Kafka() => CompareAsync("--cluster");

    [KafkaClusterFact]
    [Trait("Category", "Long")]
    public async Task Every_permission_allows_what_it_allows_in_Kafka()
    {
        await CompareAsync("--access");
        await CompareAsync("--access-split");
    }

    private static async Task CompareAsync(params string[] options)
    {
        var configuration = new DirectoryInfo(AppContext.BaseDirectory).Name;
        var program = Path.Combine(Repository.Root, "artifacts/bin/LogCluster.Comparison", configuration, "LogCluster.Comparison");
        var start = new ProcessStartInfo(program, [.. options, Executables.Server, KafkaClusterFactAttribute.Directory!])
        {
            UseShellExecute = false,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        using var process = Process.Start(start)!;
        using var limit = new CancellationTokenSource(Patience);
        await using var ended = limit.Token.Register(() => process.Kill(entireProcessTree: true));
        var errors = process.StandardError.ReadToEndAsync(CancellationToken.None);
        var table = await process.StandardOutput.ReadToEndAsync(CancellationToken.None);
        await process.WaitForExitAsync(CancellationToken.None);
        Assert.True(process.ExitCode == 0, $"{await errors}{table[Math.Max(0, table.IndexOf("\n\n", StringComparison.Ordinal))..]}");
    }
}
