using LogCluster.Interop.Exchanges;

namespace LogCluster.Interop.Comparison;

/// <summary>Compares generated sequences of AMQP with RabbitMQ: see tests/LogCluster.AmqpComparison.</summary>
[Trait("Category", "Long")]
public sealed class RabbitComparisonTests
{
    [RabbitFact]
    public async Task Three_nodes_reply_and_deliver_as_RabbitMQ_does()
    {
        var program = new Tool(Executables.Built("LogCluster.AmqpComparison"), "--nodes", "3", "--seeds", "100")
        {
            // Beside the other long tests, the sequences and the management API calls take more than five minutes.
            TimeLimit = 3 * Wait.LongTimeout,
        };
        var (exitCode, report, errors) = await program.TryAsync();
        Assert.True(exitCode == 0, errors + report);
    }
}
