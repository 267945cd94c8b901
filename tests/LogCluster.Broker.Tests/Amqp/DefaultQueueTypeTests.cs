namespace LogCluster.Broker.Tests.Amqp;

/// <summary>The cluster-wide default queue type, as <c>default_queue_type</c> in rabbitmq.conf sets it.</summary>
public sealed class DefaultQueueTypeTests()
    : RabbitUserFixture(("amqp.default.queue.type", "quorum"), ("amqp.classic.virtual.hosts", "bank"))
{
    [Theory]
    [InlineData("%2F", "{}", "quorum")]
    [InlineData("new", "{}", "quorum")]
    [InlineData("bank", "{}", "classic")]
    [InlineData("%2F", """{"default_queue_type":"classic"}""", "classic")]
    [InlineData("bank", """{"default_queue_type":"quorum"}""", "quorum")]
    public void It_applies_unless_the_virtual_host_has_its_own(string host, string settings, string type)
    {
        Expect(host == "new" ? 201 : 204, "admin", $"PUT vhosts/{host}", settings);
        Expect(201, "admin", $"PUT queues/{host}/jobs", """{"durable":true}""");
        Assert.Equal(type, $"{Call("admin", $"GET queues/{host}/jobs").Json!["type"]}");
    }
}
