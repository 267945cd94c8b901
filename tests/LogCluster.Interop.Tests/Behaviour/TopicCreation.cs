using Confluent.Kafka.Admin;

namespace LogCluster.Interop.Behaviour;

internal static class TopicCreation
{
    /// <summary>Creates topics, and completes when all nodes know them.</summary>
    public static async Task CreateAsync(this BrokersFixture fixture, params TopicSpecification[] topics)
    {
        using (var admin = StockClient.Admin(fixture.Bootstrap))
            await admin.CreateTopicsAsync(topics);
        foreach (var node in fixture.Nodes)
        {
            using var admin = StockClient.Admin(node.Bootstrap);
            await Wait.UntilAsync(() =>
                topics.All(topic => admin.GetMetadata(Wait.DefaultTimeout).Topics.Exists(heard => heard.Topic == topic.Name))
            );
        }
    }
}
