using Confluent.Kafka;
using LogCluster.Interop.Brokers;

namespace LogCluster.Interop.Behaviour;

/// <summary>Clients of unsupported features fail at once, with errors that they do not retry.</summary>
public sealed class UnservedClientsTests(BrokerFixture fixture) : IClassFixture<BrokerFixture>
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(30);

    [Fact]
    public void A_consumer_of_the_new_group_protocol_fails_at_once()
    {
        var errors = new List<Error>();
        var config = new ConsumerConfig
        {
            BootstrapServers = fixture.Bootstrap,
            GroupId = "new",
            GroupProtocol = GroupProtocol.Consumer,
        };
        using var consumer = new ConsumerBuilder<Null, string>(config).SetErrorHandler((_, error) => errors.Add(error)).Build();
        consumer.Subscribe("t");
        var until = DateTime.UtcNow + Patience;
        while (!errors.Exists(error => error.IsFatal) && DateTime.UtcNow < until)
        {
            try
            {
                consumer.Consume(TimeSpan.FromMilliseconds(100));
            }
            catch (ConsumeException e)
            {
                errors.Add(e.Error);
            }
        }

        Assert.Contains(errors, error => error.IsFatal);
    }
}
