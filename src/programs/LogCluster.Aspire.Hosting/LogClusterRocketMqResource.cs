namespace Aspire.Hosting.ApplicationModel;

/// <summary>The Aspire resource for a LogCluster node's RocketMQ listener.</summary>
/// <param name="name">The name of the resource, and of its connection string.</param>
/// <param name="parent">The node.</param>
public sealed class LogClusterRocketMqResource(string name, LogClusterResource parent)
    : Resource(name),
        IResourceWithParent<LogClusterResource>,
        IResourceWithConnectionString
{
    internal const string EndpointName = "rocketmq";

    /// <summary>The LogCluster node that hosts this listener.</summary>
    public LogClusterResource Parent => parent;

    /// <summary>The name server address, such as <c>localhost:9876</c>.</summary>
    public ReferenceExpression ConnectionStringExpression =>
        ReferenceExpression.Create($"{parent.GetEndpoint(EndpointName).Property(EndpointProperty.HostAndPort)}");
}
