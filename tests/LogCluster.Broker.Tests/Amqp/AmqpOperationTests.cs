using LogCluster.Broker.Tests.Support;

namespace LogCluster.Broker.Tests.Amqp;

public sealed class AmqpOperationTests
{
    [Fact]
    public void Each_internal_operation_has_its_own_metric_label()
    {
        using var cluster = TestCluster.Unstarted(1, AmqpNodes.Listener);
        var meters = cluster.Meters[1] = new();
        cluster.Start(1);
        cluster.RunAmqp(1, async channel => await channel.CountAsync(await channel.DeclareAsync("jobs")));
        string[] operations = ["QueueRecord", "CheckGroupUnused", "CreateQueueGroup", "CountMessages"];
        Assert.All(operations, operation => Assert.True(meters.Read("logcluster.amqp.internal.requests", operation) > 0));
    }
}
