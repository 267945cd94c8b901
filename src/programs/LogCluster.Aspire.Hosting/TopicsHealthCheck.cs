using Aspire.Hosting.ApplicationModel;
using Confluent.Kafka;
using Confluent.Kafka.Admin;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace Aspire.Hosting;

/// <summary>
/// Checks that the node responds and has its configured topics. It creates missing topics, including after a restart without a data volume.
/// </summary>
internal sealed class TopicsHealthCheck(LogClusterResource resource) : IHealthCheck
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(5);

    public async Task<HealthCheckResult> CheckHealthAsync(HealthCheckContext context, CancellationToken cancellationToken = default)
    {
        var config = new AdminClientConfig
        {
            BootstrapServers = await resource.ConnectionStringExpression.GetValueAsync(cancellationToken),
        };
        using var admin = new AdminClientBuilder(config).SetLogHandler((_, _) => { }).Build();
        try
        {
            var existing = admin.GetMetadata(Timeout).Topics;
            // One by one, because an exchange may name an earlier topic.
            foreach (
                var topic in resource.Topics.ExceptBy(existing.Select(topic => topic.Topic), topic => topic.Name, StringComparer.Ordinal)
            )
                await CreateAsync(admin, topic);
            return HealthCheckResult.Healthy();
        }
        catch (KafkaException e)
        {
            return HealthCheckResult.Unhealthy(e.Message, e);
        }
    }

    private static async Task CreateAsync(IAdminClient admin, TopicSpecification topic)
    {
        try
        {
            await admin.CreateTopicsAsync([topic], new() { RequestTimeout = Timeout });
        }
        catch (CreateTopicsException e) when (e.Results[0].Error.Code == ErrorCode.TopicAlreadyExists)
        {
            // The resource for AMQP runs this check at the same time.
        }
    }
}
