using Confluent.Kafka.Admin;

namespace Aspire.Hosting.ApplicationModel;

/// <summary>A container with one LogCluster node.</summary>
/// <param name="name">The name of the resource, and of its connection string.</param>
public sealed class LogClusterResource(string name) : ContainerResource(name), IResourceWithConnectionString
{
    internal const string PrimaryName = "tcp";
    internal const string InternalName = "internal";

    /// <summary>The listener for programs on the host.</summary>
    public EndpointReference PrimaryEndpoint => new(this, PrimaryName);

    /// <summary>The listener for other containers.</summary>
    public EndpointReference InternalEndpoint => new(this, InternalName);

    /// <summary>The value for <c>bootstrap.servers</c>: host and port of <see cref="PrimaryEndpoint"/>.</summary>
    public ReferenceExpression ConnectionStringExpression =>
        ReferenceExpression.Create($"{PrimaryEndpoint.Property(EndpointProperty.HostAndPort)}");

    internal List<TopicSpecification> Topics { get; } = [];
}
