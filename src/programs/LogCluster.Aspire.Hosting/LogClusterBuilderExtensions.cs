using System.Reflection;
using Aspire.Hosting.ApplicationModel;
using Microsoft.Extensions.DependencyInjection;

namespace Aspire.Hosting;

/// <summary>Adds LogCluster to an app host.</summary>
public static class LogClusterBuilderExtensions
{
    private const int PrimaryPort = 9092;
    private const int InternalPort = 19092;
    private const int AmqpPort = 5672;
    private const int ManagementPort = 15672;
    private const int RocketMqPort = 9876;
    private const int RegistryPort = 8081;
    private const int ConsolePort = 9292;
    private const string ConsoleEndpoint = "console";
    private const string ConsolePrefix = "LOGCLUSTER_LOGCLUSTER_CONSOLE_";

    /// <summary>
    /// Adds a single-node LogCluster container without TLS or authentication. Its data is deleted with the container unless you call
    /// <see cref="WithDataVolume"/>. The web console is on the endpoint <c>console</c>.
    /// </summary>
    /// <param name="builder">The app host.</param>
    /// <param name="name">The name of the resource, and of its connection string.</param>
    /// <param name="port">The port on the host; null for a free one.</param>
    /// <returns>The resource, for further calls.</returns>
    public static IResourceBuilder<LogClusterResource> AddLogCluster(
        this IDistributedApplicationBuilder builder,
        [ResourceName] string name,
        int? port = null
    )
    {
        ArgumentNullException.ThrowIfNull(builder);
        var resource = new LogClusterResource(name);
        var package = typeof(LogClusterResource).Assembly;
        var image = package.GetCustomAttributes<AssemblyMetadataAttribute>().Single(entry => entry.Key is "Image").Value!;

        builder.Services.AddHealthChecks().AddCheck($"{name}_check", new TopicsHealthCheck(resource));
        return builder
            .AddResource(resource)
            .WithImage(image)
            .WithEndpoint(port, PrimaryPort, name: LogClusterResource.PrimaryName)
            .WithEndpoint(targetPort: InternalPort, name: LogClusterResource.InternalName)
            .WithHttpEndpoint(targetPort: ConsolePort, name: ConsoleEndpoint)
            .WithEnvironment(ConsolePrefix + "LISTENER", $"0.0.0.0:{Text(ConsolePort)}")
            .WithEnvironment(ConsolePrefix + "NAME", name)
            .WithEnvironment("KAFKA_LISTENERS", $"PLAINTEXT://:{Text(PrimaryPort)},INTERNAL://:{Text(InternalPort)}")
            .WithEnvironment("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "PLAINTEXT:PLAINTEXT,INTERNAL:PLAINTEXT")
            .WithEnvironment("KAFKA_INTER_BROKER_LISTENER_NAME", "INTERNAL")
            .WithEnvironment("KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS", "0")
            .WithEnvironment(context =>
                context.EnvironmentVariables["KAFKA_ADVERTISED_LISTENERS"] = Advertised(resource, context.ExecutionContext)
            )
            .WithHealthCheck($"{name}_check");
    }

    /// <summary>
    /// Creates a topic at startup unless it exists. Resources that wait for LogCluster start after the topic is created. If creation fails,
    /// the health check reports the reason.
    /// </summary>
    /// <param name="builder">The LogCluster resource.</param>
    /// <param name="name">The name of the topic.</param>
    /// <param name="partitions">The number of its partitions, at least 1.</param>
    /// <param name="config">Its settings, such as <c>cleanup.policy</c>.</param>
    /// <returns>The resource, for further calls.</returns>
    /// <exception cref="ArgumentException">The name is empty, or there is no partition.</exception>
    public static IResourceBuilder<LogClusterResource> WithTopic(
        this IResourceBuilder<LogClusterResource> builder,
        string name,
        int partitions = 1,
        Dictionary<string, string>? config = null
    )
    {
        ArgumentNullException.ThrowIfNull(builder);
        ArgumentException.ThrowIfNullOrEmpty(name);
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(partitions);
        builder.Resource.Topics.Add(
            new()
            {
                Name = name,
                NumPartitions = partitions,
                Configs = config,
            }
        );
        return builder;
    }

    /// <summary>
    /// Enables the AMQP listener for RabbitMQ clients, and the management API on the endpoint <c>management</c>. Call it once.
    /// </summary>
    /// <param name="builder">The LogCluster resource.</param>
    /// <param name="name">The name of the new resource, and of its connection string.</param>
    /// <param name="port">The port on the host; null for a free one.</param>
    /// <returns>A resource that projects can reference in place of RabbitMQ.</returns>
    public static IResourceBuilder<LogClusterAmqpResource> AddAmqp(
        this IResourceBuilder<LogClusterResource> builder,
        [ResourceName] string name,
        int? port = null
    )
    {
        ArgumentNullException.ThrowIfNull(builder);
        var node = builder.Resource;
        builder
            .WithEndpoint(port, AmqpPort, name: LogClusterAmqpResource.EndpointName)
            .WithHttpEndpoint(targetPort: ManagementPort, name: "management")
            .WithEnvironment("LOGCLUSTER_AMQP_LISTENERS", $"PLAINTEXT://:{Text(AmqpPort)}")
            .WithEnvironment("LOGCLUSTER_AMQP_MANAGEMENT_LISTENER", $"0.0.0.0:{Text(ManagementPort)}");
        // It inherits the health check of its parent. With the same check twice, it would never become healthy.
        return builder.ApplicationBuilder.AddResource(new LogClusterAmqpResource(name, node));
    }

    /// <summary>
    /// Enables the listener for RocketMQ clients. Call it once. In a local run, routes contain the port on the host, so clients must run on
    /// the host and not in containers.
    /// </summary>
    /// <param name="builder">The LogCluster resource.</param>
    /// <param name="name">The name of the new resource, and of its connection string.</param>
    /// <param name="port">The port on the host, such as 9876; null for a free one.</param>
    /// <returns>A resource whose connection string is the name server address.</returns>
    public static IResourceBuilder<LogClusterRocketMqResource> AddRocketMq(
        this IResourceBuilder<LogClusterResource> builder,
        [ResourceName] string name,
        int? port = null
    )
    {
        ArgumentNullException.ThrowIfNull(builder);
        var resource = new LogClusterRocketMqResource(name, builder.Resource);
        builder
            .WithEndpoint(port, RocketMqPort, name: LogClusterRocketMqResource.EndpointName)
            .WithEnvironment("LOGCLUSTER_ROCKETMQ_LISTENERS", $"PLAINTEXT://:{Text(RocketMqPort)}")
            .WithEnvironment(context =>
                context.EnvironmentVariables["LOGCLUSTER_ROCKETMQ_ADVERTISED_ADDRESS"] = context.ExecutionContext.IsRunMode
                    ? $"localhost:{Text(builder.GetEndpoint(LogClusterRocketMqResource.EndpointName).Port)}"
                    : resource.ConnectionStringExpression
            );
        return builder.ApplicationBuilder.AddResource(resource);
    }

    /// <summary>Enables the schema registry on the endpoint <c>schemas</c>. Call it once.</summary>
    /// <param name="builder">The LogCluster resource.</param>
    /// <param name="port">The port on the host; null for a free one.</param>
    /// <returns>The resource, for further calls.</returns>
    public static IResourceBuilder<LogClusterResource> WithSchemaRegistry(
        this IResourceBuilder<LogClusterResource> builder,
        int? port = null
    )
    {
        ArgumentNullException.ThrowIfNull(builder);
        return builder
            .WithHttpEndpoint(port, RegistryPort, name: "schemas")
            .WithEnvironment("LOGCLUSTER_SCHEMA_REGISTRY_LISTENER", $"0.0.0.0:{Text(RegistryPort)}");
    }

    /// <summary>Requires OpenID Connect login for the web console. Client listeners remain unauthenticated.</summary>
    /// <param name="builder">The LogCluster resource.</param>
    /// <param name="issuer">The URL of the provider, which both the browser and the container must reach.</param>
    /// <param name="clientId">The console's client id at the provider.</param>
    /// <param name="clientSecret">Its secret; null for a public client.</param>
    /// <param name="port">The console's port on the host. Register <c>http://localhost:PORT/login</c> as the redirect URI.</param>
    /// <returns>The resource, for further calls.</returns>
    public static IResourceBuilder<LogClusterResource> WithConsoleLogin(
        this IResourceBuilder<LogClusterResource> builder,
        string issuer,
        string clientId,
        IResourceBuilder<ParameterResource>? clientSecret = null,
        int port = ConsolePort
    )
    {
        ArgumentNullException.ThrowIfNull(builder);
        ArgumentException.ThrowIfNullOrEmpty(issuer);
        ArgumentException.ThrowIfNullOrEmpty(clientId);
        builder
            .WithEndpoint(ConsoleEndpoint, endpoint => endpoint.Port = port)
            .WithEnvironment(ConsolePrefix + "OIDC_ISSUER", issuer)
            .WithEnvironment(ConsolePrefix + "OIDC_CLIENT_ID", clientId);
        return clientSecret is null ? builder : builder.WithEnvironment(ConsolePrefix + "OIDC_CLIENT_SECRET", clientSecret);
    }

    /// <summary>Persists the node's data between runs in a named volume.</summary>
    /// <param name="builder">The LogCluster resource.</param>
    /// <param name="name">The volume name; null to derive it from the application and resource names.</param>
    /// <returns>The resource, for further calls.</returns>
    public static IResourceBuilder<LogClusterResource> WithDataVolume(
        this IResourceBuilder<LogClusterResource> builder,
        string? name = null
    ) => builder.WithVolume(name ?? VolumeNameGenerator.Generate(builder, "data"), "/var/lib/logcluster");

    /// <summary>
    /// Builds the advertised listeners. In run mode, the primary listener uses localhost, because Aspire would otherwise resolve it to a
    /// container network address.
    /// </summary>
    private static ReferenceExpression Advertised(LogClusterResource node, DistributedApplicationExecutionContext execution)
    {
        var inside = node.InternalEndpoint.Property(EndpointProperty.HostAndPort);
        return execution.IsRunMode
            ? ReferenceExpression.Create($"PLAINTEXT://localhost:{Text(node.PrimaryEndpoint.Port)},INTERNAL://{inside}")
            : ReferenceExpression.Create($"PLAINTEXT://{node.ConnectionStringExpression},INTERNAL://{inside}");
    }

    private static string Text(int port) => $"{port}";
}
