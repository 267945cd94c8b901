namespace Aspire.Hosting.ApplicationModel;

/// <summary>The listener of a LogCluster node for RabbitMQ clients.</summary>
/// <param name="name">The name of the resource, and of its connection string.</param>
/// <param name="parent">The node.</param>
public sealed class LogClusterAmqpResource(string name, LogClusterResource parent)
    : Resource(name),
        IResourceWithParent<LogClusterResource>,
        IResourceWithConnectionString
{
    internal const string EndpointName = "amqp";

    /// <summary>The node.</summary>
    public LogClusterResource Parent => parent;

    /// <summary>An address such as <c>amqp://guest:guest@localhost:5672</c>.</summary>
    public ReferenceExpression ConnectionStringExpression =>
        ReferenceExpression.Create($"amqp://guest:guest@{parent.GetEndpoint(EndpointName).Property(EndpointProperty.HostAndPort)}");
}
