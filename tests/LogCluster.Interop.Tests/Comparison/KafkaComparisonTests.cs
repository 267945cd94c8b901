namespace LogCluster.Interop.Comparison;

/// <summary>Compares hundreds of responses of our node with those of Apache Kafka: see tests/LogCluster.Comparison.</summary>
public sealed class KafkaComparisonTests
{
    [KafkaToolsFact]
    public Task Every_response_equals_that_of_Kafka() => CompareAsync();

    [KafkaToolsFact]
    [Trait("Category", "Long")]
    public Task Followers_and_other_brokers_respond_as_those_of_Kafka() => CompareAsync("--cluster");

    [KafkaToolsFact]
    [Trait("Category", "Long")]
    public async Task Every_permission_allows_what_it_allows_in_Kafka()
    {
        await CompareAsync("--access");
        await CompareAsync("--access-split");
    }

    private static async Task CompareAsync(params string[] options)
    {
        var program = Executables.Built("LogCluster.Comparison");
        var (exitCode, table, errors) = await new Tool(program, [.. options, Executables.Server, KafkaTools.Scripts])
        {
            // The calls are sequential, so they take several times longer beside other tests.
            TimeLimit = 5 * Wait.LongTimeout,
        }.TryAsync();
        Assert.True(exitCode == 0, $"{errors}{table[Math.Max(0, table.IndexOf("\n\n", StringComparison.Ordinal))..]}");
    }
}
