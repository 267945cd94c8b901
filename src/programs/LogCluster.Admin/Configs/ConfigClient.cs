using System.Globalization;
using LogCluster.Admin.Connections;
using LogCluster.Protocol;

namespace LogCluster.Admin.Configs;

/// <summary>Reads and changes resource configurations, and routes each request to a broker that can serve it.</summary>
public sealed class ConfigClient(Cluster cluster)
{
    /// <summary>How many topics one DescribeConfigs request asks for.</summary>
    private const int TopicsPerRequest = 500;

    private const short DocumentationVersion = 3;
    private const sbyte TopicSource = 1;
    private const sbyte DefaultSource = 5;
    private const sbyte GroupSource = 8;

    /// <summary>The first version of ListConfigResources that lists groups (KIP-1142).</summary>
    private const short GroupListVersion = 1;

    public async Task ApplyAsync(ResourceName resource, IReadOnlyList<ConfigChange> changes, bool validateOnly)
    {
        var broker = resource.IsBroker && resource.Name.Length > 0 ? await BrokerForAsync(resource) : await cluster.Quorum.ConnectAsync();
        if (await AlterAsync(broker, [(resource, changes)], validateOnly) is [var failure, ..])
            throw failure;
    }

    /// <summary>Changes many topics or groups in one request, and returns an error for each that the cluster rejects.</summary>
    internal async Task<List<AdminException>> ApplyAllAsync(
        IEnumerable<(ResourceName Resource, IReadOnlyList<ConfigChange> Changes)> resources,
        bool validateOnly
    ) => await AlterAsync(await cluster.Quorum.ConnectAsync(), resources, validateOnly);

    private static async Task<List<AdminException>> AlterAsync(
        BrokerConnection broker,
        IEnumerable<(ResourceName Resource, IReadOnlyList<ConfigChange> Changes)> resources,
        bool validateOnly
    )
    {
        var request = new IncrementalAlterConfigsRequest { ValidateOnly = validateOnly };
        foreach (var (resource, changes) in resources)
        {
            request.Resources.Add(new() { ResourceType = resource.Type, ResourceName = resource.Name });
            foreach (var (name, operation, value) in changes)
                request
                    .Resources[^1]
                    .Configs.Add(
                        new()
                        {
                            Name = name,
                            ConfigOperation = operation,
                            Value = value,
                        }
                    );
        }

        using var response = await broker.SendAsync(request);
        return
        [
            .. from result in response.Body.Responses
            where result.ErrorCode != ErrorCode.None
            select result.ErrorCode.ToException($"{new ResourceName(result.ResourceType, result.ResourceName)}", result.ErrorMessage),
        ];
    }

    /// <summary>Returns the value of one key; null if there is none.</summary>
    public async Task<string?> ReadAsync(ResourceName resource, string key) =>
        await ReadAsync(await BrokerForAsync(resource), resource, key);

    /// <inheritdoc cref="ReadAsync(ResourceName, string)"/>
    public static async Task<string?> ReadAsync(BrokerConnection broker, ResourceName resource, string key) =>
        (await ReadAllAsync(broker, resource, key)).Find(config => config.Name == key)?.Value;

    /// <summary>Reads the given settings of a resource, or all settings if no key is given. Sensitive values are null.</summary>
    public static async Task<List<DescribeConfigsResponse.DescribeConfigsResourceResult>> ReadAllAsync(
        BrokerConnection broker,
        ResourceName resource,
        params string[] keys
    )
    {
        using var response = await broker.SendAsync(Request([resource], keys));
        response.Body.Results[0].ErrorCode.ThrowIfError($"{resource}", response.Body.Results[0].ErrorMessage);
        return response.Body.Results[0].Configs;
    }

    /// <summary>Reads the given settings of many topics in batched requests. Omits topics that do not exist.</summary>
    public Task<IReadOnlyList<(string Topic, string Key, string Value)>> ReadTopicsAsync(
        IEnumerable<string> topics,
        params string[] keys
    ) => ReadTopicsAsync(topics, keys, hasSource: _ => true);

    /// <summary>Reads those of the given settings that are set on the topics themselves.</summary>
    public Task<IReadOnlyList<(string Topic, string Key, string Value)>> ReadTopicOverridesAsync(
        IEnumerable<string> topics,
        params string[] keys
    ) => ReadTopicsAsync(topics, keys, hasSource: source => source == TopicSource);

    /// <summary>
    /// Reads all settings that are set on these topics, or on these groups, by resource name. It omits topics that do not exist, and throws
    /// for any other error.
    /// </summary>
    internal async Task<SortedDictionary<string, Dictionary<string, string>>> ReadOverridesAsync(IEnumerable<ResourceName> resources)
    {
        var overrides = new SortedDictionary<string, Dictionary<string, string>>(StringComparer.Ordinal);
        foreach (var some in resources.Chunk(TopicsPerRequest))
        {
            using var response = await (await cluster.AnyAsync()).SendAsync(Request(some, keys: []));
            foreach (var result in response.Body.Results.Where(result => result.ErrorCode != ErrorCode.UnknownTopicOrPartition))
            {
                result.ErrorCode.ThrowIfError($"{new ResourceName(result.ResourceType, result.ResourceName)}", result.ErrorMessage);
                overrides[result.ResourceName] = result
                    .Configs.Where(config => config is { Value: not null, ConfigSource: TopicSource or GroupSource })
                    .ToDictionary(config => config.Name, config => config.Value!, StringComparer.Ordinal);
            }
        }

        return overrides;
    }

    /// <summary>Lists the groups that have their own settings; none on a broker that cannot list them, such as Apache Kafka 4.0.</summary>
    internal async Task<List<string>> ListConfiguredGroupsAsync()
    {
        var broker = await cluster.AnyAsync();
        if (!broker.Supports(ApiKey.ListConfigResources) || broker.Negotiate(ApiKey.ListConfigResources) < GroupListVersion)
            return [];
        using var response = await broker.SendAsync(new ListConfigResourcesRequest { ResourceTypes = [ResourceName.Group("").Type] });
        response.Body.ErrorCode.ThrowIfError("Listing group settings");
        return response.Body.ConfigResources.ConvertAll(resource => resource.ResourceName);
    }

    /// <summary>Returns the <c>retention.ms</c> of the topics for which neither the topic, the cluster nor the node sets it.</summary>
    internal async Task<Dictionary<string, long>> ReadDefaultRetentionsAsync(IEnumerable<string> topics) =>
        (await ReadTopicsAsync(topics, ["retention.ms"], hasSource: source => source == DefaultSource)).ToDictionary(
            setting => setting.Topic,
            setting => long.Parse(setting.Value, CultureInfo.InvariantCulture),
            StringComparer.Ordinal
        );

    /// <summary>Classifies topics by the rules of the nodes. It omits ordinary topics, and those whose settings cannot be read.</summary>
    public async Task<List<ClassifiedTopic>> ClassifyAsync(IEnumerable<string> topics) =>
        ClassifiedTopic.From(await ReadTopicOverridesAsync(topics, [.. TopicKinds.MarkerKeys]));

    private async Task<IReadOnlyList<(string Topic, string Key, string Value)>> ReadTopicsAsync(
        IEnumerable<string> topics,
        string[] keys,
        Func<sbyte, bool> hasSource
    )
    {
        var values = new List<(string Topic, string Key, string Value)>();
        foreach (var some in topics.Chunk(TopicsPerRequest))
        {
            var any = await cluster.AnyAsync();
            using var response = await any.SendAsync(Request(some.Select(ResourceName.Topic), keys));
            foreach (var result in response.Body.Results)
                values.AddRange(
                    result
                        .Configs.Where(config => config.Value is not null && hasSource(config.ConfigSource))
                        .Select(config => (result.ResourceName, config.Name, config.Value!))
                );
        }

        return values;
    }

    /// <summary>
    /// Returns the owners of each exchange or group: the users whose permissions its background deliveries use. Empty without an
    /// authorizer, and on Kafka.
    /// </summary>
    internal async Task<List<(ResourceName Work, List<DescribeConfigsResponse.Ownership> Owners)>> ReadOwnersAsync(
        IEnumerable<ResourceName> resources
    )
    {
        var owners = new List<(ResourceName, List<DescribeConfigsResponse.Ownership>)>();
        foreach (var some in resources.Chunk(TopicsPerRequest))
        {
            // No key has this name, so the response has no values.
            var request = Request(some, keys: [""]);
            request.WantsOwners = true;
            using var response = await (await cluster.AnyAsync()).SendAsync(request);
            owners.AddRange(
                response.Body.Results.Select(result => (new ResourceName(result.ResourceType, result.ResourceName), result.Owners))
            );
        }

        return owners;
    }

    /// <summary>Builds a DescribeConfigs request for the given keys of each resource, or for all keys if none is given.</summary>
    internal static DescribeConfigsRequest Request(IEnumerable<ResourceName> resources, string[] keys)
    {
        var request = new DescribeConfigsRequest();
        foreach (var (type, name) in resources)
            request.Resources.Add(
                new()
                {
                    ResourceType = type,
                    ResourceName = name,
                    ConfigurationKeys = keys.Length == 0 ? null : [.. keys],
                }
            );
        return request;
    }

    /// <summary>Connects to the named broker for a broker resource, and to any broker for other resources.</summary>
    public async Task<BrokerConnection> BrokerForAsync(ResourceName resource) =>
        resource.IsBroker && resource.Name.Length > 0
            ? await cluster.ConnectAsync(new NodeId(int.Parse(resource.Name, CultureInfo.InvariantCulture)))
            : await cluster.AnyAsync();

    /// <summary>Reads the value of <c>min.insync.replicas</c> for each topic.</summary>
    public async Task<SortedDictionary<string, int>> MinInSyncAsync(IEnumerable<string> topics)
    {
        var minima = new SortedDictionary<string, int>(StringComparer.Ordinal);
        foreach (var (topic, _, value) in await ReadTopicsAsync(topics, "min.insync.replicas"))
            minima[topic] = int.Parse(value, CultureInfo.InvariantCulture);
        return minima;
    }

    /// <summary>
    /// Describes the given settings, or all if no key is given, with their synonyms and optional documentation (KIP-569).
    /// </summary>
    public async Task<List<DescribeConfigsResponse.DescribeConfigsResourceResult>> DescribeAsync(
        ResourceName name,
        bool withDocumentation,
        params string[] keys
    )
    {
        var request = Request([name], keys);
        request.IncludeSynonyms = true;
        var broker = await BrokerForAsync(name);
        request.IncludeDocumentation = withDocumentation && broker.Negotiate(ApiKey.DescribeConfigs) >= DocumentationVersion;
        using var response = await broker.SendAsync(request);
        var result = response.Body.Results[0];
        result.ErrorCode.ThrowIfError($"{name}", result.ErrorMessage);
        return result.Configs;
    }
}

/// <summary>A change of one key, with the operation number of IncrementalAlterConfigs.</summary>
public sealed record ConfigChange(string Name, sbyte Operation, string? Value)
{
    public const sbyte SetOperation = 0;
    public const sbyte DeleteOperation = 1;
    public const sbyte AppendOperation = 2;
    public const sbyte SubtractOperation = 3;
}

/// <summary>
/// Identifies a configurable resource: <c>topic/orders</c>, <c>broker/1</c>, or <c>broker</c> for the cluster-wide defaults.
/// </summary>
public sealed record ResourceName(sbyte Type, string Name)
{
    private const sbyte TopicType = 2;
    private const sbyte BrokerType = 4;

    private static readonly (string Word, sbyte Type)[] Words =
    [
        ("topic", TopicType),
        ("broker", BrokerType),
        ("client-metrics", 16),
        ("group", 32),
    ];

    public bool IsBroker => Type == BrokerType;

    public bool IsTopic => Type == TopicType;

    public static ResourceName Group(string name) => Find("group", name)!;

    public static ResourceName Topic(string name) => new(TopicType, name);

    public static ResourceName Broker(NodeId id) => new(BrokerType, id.ToString());

    /// <summary>Creates a resource name from a resource type keyword, such as <c>topic</c>; null for an unknown keyword.</summary>
    public static ResourceName? Find(string kind, string name) =>
        Array.Find(Words, entry => entry.Word == kind).Type is var type and not 0 ? new(type, name) : null;

    public override string ToString() => $"{Array.Find(Words, entry => entry.Type == Type).Word}{(Name.Length > 0 ? "/" : "")}{Name}";
}
