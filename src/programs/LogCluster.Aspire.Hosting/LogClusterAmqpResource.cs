namespace Aspire.Hosting.ApplicationModel;

/// <summary>The Aspire resource for a LogCluster node's AMQP listener, to which RabbitMQ clients connect.</summary>
/// <param name="name">The name of the resource, and of its connection string.</param>
/// <param name="parent">The node.</param>
public sealed class LogClusterAmqpResource(string name, LogClusterResource parent)
    : Resource(name),
        IResourceWithParent<LogClusterResource>,
        IResourceWithConnectionString
{
    internal const string EndpointName = "amqp";

    /// <summary>The LogCluster node that hosts this listener.</summary>
    public LogClusterResource Parent => parent;

    /// <summary>The AMQP connection string, such as <c>amqp://guest:guest@localhost:5672</c>.</summary>
    public ReferenceExpression ConnectionStringExpression =>
        ReferenceExpression.Create($"amqp://guest:guest@{parent.GetEndpoint(EndpointName).Property(EndpointProperty.HostAndPort)}");
}
