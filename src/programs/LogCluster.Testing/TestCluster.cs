using LogCluster.Broker;
using LogCluster.Testing.Machines;

namespace LogCluster.Testing;

/// <summary>
/// A real Kafka-compatible cluster inside this process, on free loopback ports and with its data in memory. Any Kafka client can use it.
/// Clusters share nothing, so each test can have its own. Thread-safe.
/// </summary>
/// <example><code>
/// await using var kafka = await TestCluster.StartAsync();
/// using var producer = new ProducerBuilder&lt;string, string&gt;(kafka.ClientConfig()).Build();
/// </code></example>
public sealed class TestCluster : IAsyncDisposable
{
    private readonly WallClock _clock = new();
    private readonly List<TestNode> _nodes = [];
    private readonly ClusterSetup _setup;
    private readonly ClusterWaits _waits;
    private RegistryProxy? _registry;
    private string? _registryUrl;

    private TestCluster(TestClusterOptions options) => (_setup, _waits) = (new(options), new(_nodes, options.Timeout));

    /// <summary>The value for <c>bootstrap.servers</c>: the addresses of all nodes, with commas between them.</summary>
    public string BootstrapServers => string.Join(',', _nodes.Select(node => node.Address));

    /// <summary>
    /// The <c>bootstrap.servers</c> value for clients in containers. They use the same TLS settings and users as local clients.
    /// </summary>
    /// <exception cref="InvalidOperationException"><see cref="TestClusterOptions.HostForContainers"/> is not set.</exception>
    public string BootstrapServersForContainers =>
        string.Join(',', _nodes.Select(node => _setup.AddressForContainers(node.Machine.ForContainers)));

    /// <summary>
    /// The value for <c>schema.registry.url</c>, which remains usable when a node is killed. It has no TLS. Users authenticate with their
    /// passwords.
    /// </summary>
    /// <exception cref="InvalidOperationException"><see cref="TestClusterOptions.UseSchemaRegistry"/> is not set.</exception>
    public string SchemaRegistryUrl => _registryUrl ?? throw new InvalidOperationException("Set TestClusterOptions.UseSchemaRegistry.");

    /// <summary>The nodes, in the order of their ids.</summary>
    public IReadOnlyList<TestNode> Nodes => _nodes;

    /// <summary>The certificate that clients must trust, as PEM; null without <see cref="TestClusterOptions.UseTls"/>.</summary>
    public string? CaCertificatePem => _setup.CaCertificatePem;

    /// <summary>
    /// The clock of the nodes: the real time plus all steps of <see cref="AdvanceClock"/>. Your own code can use it, too.
    /// </summary>
    public TimeProvider Clock => _clock;

    /// <summary>Starts a new, empty cluster.</summary>
    /// <param name="options">Null for one node without security.</param>
    /// <param name="log">Gets the lines that the nodes log, one at a time; in xunit, pass <c>output.WriteLine</c>. Null for no log.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    /// <returns>The cluster, when all nodes serve clients. The caller disposes it.</returns>
    /// <exception cref="ArgumentException">An option or a setting is wrong.</exception>
    /// <exception cref="InvalidOperationException">A node failed to start, for example because settings contradict each other.</exception>
    /// <exception cref="TimeoutException">
    /// <see cref="TestClusterOptions.Timeout"/> has passed. The message says what was missing.
    /// </exception>
    public static Task<TestCluster> StartAsync(
        TestClusterOptions? options = null,
        Action<string>? log = null,
        CancellationToken cancellationToken = default
    ) => Task.Run(() => CreateAsync(options ?? new(), log, cancellationToken), cancellationToken);

    /// <summary>
    /// Creates and starts the cluster. Like all work of the cluster it runs on the thread pool, because the test may block its
    /// synchronization context.
    /// </summary>
    private static async Task<TestCluster> CreateAsync(TestClusterOptions options, Action<string>? log, CancellationToken cancellation)
    {
        HostCulture.Leave();
        var (cluster, machines) = (new TestCluster(options), new List<Machine>());
        try
        {
            for (var id = 1; id <= options.NodeCount; id++)
            {
                var nameServer = new ReservedPort(Machine.Sockets, port: id == 1 ? options.RocketMqPort : 0);
                var machine = new Machine(id, cluster._clock, servesContainers: options.HostForContainers is not null, nameServer);
                machines.Add(machine);
                cluster._nodes.Add(
                    new(machine, () => new(machine, machines, cluster._setup.OfNode(machine, machines), new(machine, log)), options.Timeout)
                );
            }

            await Task.WhenAll(cluster._nodes.Select(node => node.RestartAsync(cancellation)));
            await cluster._waits.ForBrokersAsync(cancellation);
            if (options.UseSchemaRegistry)
            {
                cluster._registry = new(options, cluster._nodes);
                cluster._registryUrl = await cluster._registry.StartAsync();
            }

            return cluster;
        }
        catch
        {
            await cluster.DisposeAsync();
            throw;
        }
    }

    /// <summary>
    /// Returns the address, TLS and authentication settings for Confluent.Kafka or another librdkafka client. The settings also make
    /// consumers commit every 100 ms.
    /// </summary>
    /// <param name="user">
    /// One of <see cref="TestClusterOptions.Users"/>. Null for the super user, or else the first user, if there is one.
    /// </param>
    /// <returns>A new dictionary, for example for <c>new ConsumerConfig(kafka.ClientConfig()) { GroupId = "billing" }</c>.</returns>
    /// <exception cref="ArgumentException">There is no such user.</exception>
    public Dictionary<string, string> ClientConfig(string? user = null) => _setup.OfClient(BootstrapServers, user);

    /// <summary>Returns the connection URI for RabbitMQ clients, including credentials. Any node serves any queue.</summary>
    /// <param name="user">The user, as for <see cref="ClientConfig"/>. A cluster without users accepts guest.</param>
    /// <param name="node">The node to connect to; null for the first node.</param>
    /// <returns>For example <c>amqp://guest:guest@127.0.0.1:40124</c>.</returns>
    /// <exception cref="ArgumentException">There is no such user.</exception>
    public Uri AmqpUri(string? user = null, TestNode? node = null) =>
        _setup.AmqpUriOf((node ?? _nodes[0]).Machine.Protocols[BrokerNodeExtensions.AmqpListener].Local.Address, user);

    /// <summary>Returns the equivalent of <see cref="AmqpUri"/> for a RabbitMQ client in a container.</summary>
    /// <param name="user">As for <see cref="AmqpUri"/>.</param>
    /// <param name="node">The node to connect to; null for the first node.</param>
    /// <returns>For example <c>amqp://guest:guest@host.docker.internal:40126</c>.</returns>
    /// <exception cref="ArgumentException">There is no such user.</exception>
    /// <exception cref="InvalidOperationException"><see cref="TestClusterOptions.HostForContainers"/> is not set.</exception>
    public Uri AmqpUriForContainers(string? user = null, TestNode? node = null) =>
        _setup.AmqpUriOf(
            _setup.AddressForContainers((node ?? _nodes[0]).Machine.Protocols[BrokerNodeExtensions.AmqpListener].ForContainers),
            user
        );

    /// <summary>
    /// The <c>namesrvAddr</c> for RocketMQ clients, such as <c>127.0.0.1:40127;127.0.0.1:40133</c>. In a cluster with users, the access key
    /// is a user name, and the secret key is its password.
    /// </summary>
    public string RocketMqNameServers => string.Join(';', NameServerPorts.Select(ports => ports.Local.Address));

    /// <summary>The equivalent of <see cref="RocketMqNameServers"/> for a client in a container.</summary>
    /// <exception cref="InvalidOperationException"><see cref="TestClusterOptions.HostForContainers"/> is not set.</exception>
    public string RocketMqNameServersForContainers =>
        string.Join(';', NameServerPorts.Select(ports => _setup.AddressForContainers(ports.ForContainers)));

    private IEnumerable<(ReservedPort Local, ReservedPort? ForContainers)> NameServerPorts =>
        _nodes.Select(node => node.Machine.Protocols[BrokerNodeExtensions.RocketMqListener]);

    /// <summary>Creates a topic. Without this call, the first producer creates it with one partition.</summary>
    /// <param name="name">The name of the topic.</param>
    /// <param name="partitions">The number of its partitions.</param>
    /// <param name="config">Its settings, such as <c>cleanup.policy</c> or <c>exchange.type</c>.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    /// <returns>A task that completes when every available node knows the topic.</returns>
    /// <exception cref="InvalidOperationException">The cluster refused the topic, for example because it exists.</exception>
    /// <exception cref="TimeoutException">
    /// <see cref="TestClusterOptions.Timeout"/> has passed. The message says what was missing.
    /// </exception>
    public Task CreateTopicAsync(
        string name,
        int partitions = 1,
        Dictionary<string, string>? config = null,
        CancellationToken cancellationToken = default
    )
    {
        ArgumentException.ThrowIfNullOrEmpty(name);
        return _waits.ForNewTopicAsync(name, partitions, config ?? [with(StringComparer.Ordinal)], cancellationToken);
    }

    /// <summary>
    /// Waits until a partition has an available leader, and all available replicas are in sync. A node is available unless it is killed,
    /// paused or cut off.
    /// </summary>
    /// <param name="topic">The name of the topic.</param>
    /// <param name="partition">The number of the partition, from 0.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    /// <returns>The leader.</returns>
    /// <exception cref="TimeoutException">
    /// <see cref="TestClusterOptions.Timeout"/> has passed. The message says what was missing.
    /// </exception>
    public Task<TestNode> WaitForLeaderAsync(string topic, int partition = 0, CancellationToken cancellationToken = default)
    {
        ArgumentException.ThrowIfNullOrEmpty(topic);
        return _waits.ForLeaderAsync(new(topic, partition), cancellationToken);
    }

    /// <summary>
    /// Waits until a group's consumers are assigned all partitions of a topic and have resolved their start offsets. The group then gets
    /// every record that you send, even with <c>auto.offset.reset=latest</c>. The consumers must poll meanwhile.
    /// </summary>
    /// <param name="group">The id of the group. It need not exist yet.</param>
    /// <param name="topic">The name of the topic.</param>
    /// <param name="memberCount">How many members the group must have at least.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    /// <returns>A task that completes when the group is ready for records.</returns>
    /// <exception cref="TimeoutException">
    /// <see cref="TestClusterOptions.Timeout"/> has passed. The message says what was missing.
    /// </exception>
    public Task WaitForConsumersAsync(string group, string topic, int memberCount = 1, CancellationToken cancellationToken = default)
    {
        ArgumentException.ThrowIfNullOrEmpty(group);
        ArgumentException.ThrowIfNullOrEmpty(topic);
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(memberCount);
        return _waits.ForConsumersAsync(group, topic, memberCount, cancellationToken);
    }

    /// <summary>
    /// Waits until a group has committed all records currently in a topic, or a share group has acknowledged or discarded them. Transaction
    /// markers and aborted records are ignored. Call <see cref="WaitForConsumersAsync"/> before producing, and this method afterwards.
    /// </summary>
    /// <param name="group">The id of the group. It need not exist yet.</param>
    /// <param name="topic">The name of the topic.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    /// <returns>A task that completes when the group has caught up.</returns>
    /// <exception cref="TimeoutException">
    /// <see cref="TestClusterOptions.Timeout"/> has passed. The message says what was missing.
    /// </exception>
    public Task WaitForGroupAsync(string group, string topic, CancellationToken cancellationToken = default)
    {
        ArgumentException.ThrowIfNullOrEmpty(group);
        ArgumentException.ThrowIfNullOrEmpty(topic);
        return _waits.ForGroupAsync(group, topic, cancellationToken);
    }

    /// <summary>
    /// Moves the time of day of all nodes forward. Delays, schedules, expiry, retention and the timeouts of open transactions react within
    /// about a second. Sessions, locks and backoffs keep running in real time, so groups keep their members.
    /// </summary>
    /// <param name="step">From zero to 100 years.</param>
    /// <exception cref="ArgumentOutOfRangeException">The step is outside that range.</exception>
    public void AdvanceClock(TimeSpan step)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(step, TimeSpan.Zero);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(step, TimeSpan.FromDays(36_525));
        _clock.Advance(step);
    }

    /// <summary>Kills all nodes, and frees their ports and data. Later waits throw <see cref="ObjectDisposedException"/>.</summary>
    /// <returns>A task that completes when no code of the nodes runs.</returns>
    public ValueTask DisposeAsync()
    {
        _waits.Close();
        return new(
            Task.Run(() =>
                Task.WhenAll(_nodes.Select(node => node.RemoveAsync()).Append(_registry?.DisposeAsync().AsTask() ?? Task.CompletedTask))
            )
        );
    }
}
