using LogCluster.Admin.Connections;
using LogCluster.Protocol;

namespace LogCluster.Admin.Topics;

/// <summary>Creates, describes, grows, trims and deletes topics.</summary>
public sealed class TopicClient(Cluster cluster)
{
    public const int NameLengthMax = 249;

    /// <summary>The maximum number of partitions per DescribeTopicPartitions response.</summary>
    private const int PagePartitionsMax = 2000;

    private const short DeleteByIdVersion = 6;

    /// <summary>
    /// Describes the named topics, or all if <c>names</c> is null, with pagination where supported (KIP-966). Throws if any topic has an
    /// error.
    /// </summary>
    public async Task<IReadOnlyList<TopicInfo>> DescribeAsync(IReadOnlyCollection<string>? names, bool withHidden = false)
    {
        var broker = await cluster.AnyAsync();
        if (!broker.Supports(ApiKey.DescribeTopicPartitions))
        {
            var metadata = await cluster.DescribeAsync(names);
            return names is null ? [.. metadata.Topics.Values] : [.. names.Select(metadata.Require)];
        }

        var found = new SortedDictionary<string, List<DescribeTopicPartitionsResponse.DescribeTopicPartitionsResponseTopic>>(
            StringComparer.Ordinal
        );
        DescribeTopicPartitionsRequest.CursorData? cursor = null;
        do
        {
            var request = new DescribeTopicPartitionsRequest
            {
                Topics = [.. (names ?? []).Select(name => new DescribeTopicPartitionsRequest.TopicRequest { Name = name })],
                ResponsePartitionLimit = PagePartitionsMax,
                Cursor = cursor,
                WantsHidden = withHidden,
            };
            using var response = await broker.SendAsync(request);
            foreach (var topic in response.Body.Topics)
            {
                if (topic.ErrorCode != ErrorCode.None)
                    throw UnusableTopicException.For(topic.Name!, topic.ErrorCode);
                if (!found.TryGetValue(topic.Name!, out var pages))
                    found[topic.Name!] = pages = [];
                pages.Add(topic);
            }

            var next = response.Body.NextCursor;
            cursor = next is null ? null : new() { TopicName = next.TopicName, PartitionIndex = next.PartitionIndex };
        } while (cursor is not null);
        return [.. found.Values.Select(Join)];
    }

    private static TopicInfo Join(List<DescribeTopicPartitionsResponse.DescribeTopicPartitionsResponseTopic> pages) =>
        new(
            pages[0].Name!,
            pages[0].TopicId,
            pages[0].IsInternal,
            [
                .. pages
                    .SelectMany(page => page.Partitions)
                    .OrderBy(partition => partition.PartitionIndex)
                    .Select(partition => new PartitionInfo(
                        partition.PartitionIndex,
                        new NodeId(partition.LeaderId),
                        partition.LeaderEpoch,
                        partition.ReplicaNodes,
                        partition.IsrNodes,
                        partition.OfflineReplicas
                    )
                    {
                        EligibleLeaders = partition.EligibleLeaderReplicas ?? [],
                        LastKnownEligible = partition.LastKnownElr ?? [],
                    }),
            ]
        );

    /// <summary>
    /// Increases a topic's partition count to <c>count</c>. The optional assignment lists the brokers for each new partition.
    /// </summary>
    public async Task AddPartitionsAsync(string topic, int count, List<List<int>>? assignment, bool validateOnly)
    {
        var assignments = assignment?.ConvertAll(brokers => new CreatePartitionsRequest.CreatePartitionsAssignment { BrokerIds = brokers });
        var request = new CreatePartitionsRequest { TimeoutMs = cluster.TimeoutMs, ValidateOnly = validateOnly };
        request.Topics.Add(
            new()
            {
                Name = topic,
                Count = count,
                Assignments = assignments,
            }
        );
        using var response = await (await cluster.Quorum.ConnectAsync()).SendAsync(request);
        response.Body.Results[0].ErrorCode.ThrowIfError($"Topic {topic}", response.Body.Results[0].ErrorMessage);
    }

    /// <summary>Deletes the records below the given offsets. Returns the partitions that failed, with the reasons.</summary>
    internal async Task<SortedDictionary<TopicPartition, ErrorCode>> TrimAsync(SortedDictionary<TopicPartition, long> targets)
    {
        var failed = new SortedDictionary<TopicPartition, ErrorCode>();
        await cluster.Leaders.ForEachAsync(targets.Keys, (leader, partitions) => TrimAsync(leader, partitions, targets, failed));
        return failed;
    }

    internal static string DescribeTrimError(ErrorCode error) =>
        error == ErrorCode.PolicyViolation
            ? $"the topic is compacted, or belongs to an AMQP queue, which you can purge ({error.Name()})"
            : error.Describe();

    private async Task<IReadOnlyList<(TopicPartition Partition, ErrorCode Error)>> TrimAsync(
        BrokerConnection leader,
        IReadOnlyList<TopicPartition> partitions,
        SortedDictionary<TopicPartition, long> targets,
        SortedDictionary<TopicPartition, ErrorCode> failed
    )
    {
        var request = new DeleteRecordsRequest { TimeoutMs = cluster.TimeoutMs };
        foreach (var (topic, indexes) in partitions.ByTopic())
        {
            request.Topics.Add(new() { Name = topic });
            foreach (var index in indexes)
                request.Topics[^1].Partitions.Add(new() { PartitionIndex = index, Offset = targets[new(topic, index)] });
        }

        using var response = await leader.SendAsync(request);
        var retries = new List<(TopicPartition, ErrorCode)>();
        foreach (var topic in response.Body.Topics)
        {
            foreach (var partition in topic.Partitions)
            {
                var id = new TopicPartition(topic.Name, partition.PartitionIndex);
                if (partition.ErrorCode.IsRetriable())
                {
                    retries.Add((id, partition.ErrorCode));
                }
                else if (partition.ErrorCode != ErrorCode.None)
                {
                    lock (failed)
                        failed[id] = partition.ErrorCode;
                }
            }
        }

        return retries;
    }

    /// <summary>
    /// Creates one topic, and throws on failure. A null partition count or replication factor selects the cluster default.
    /// </summary>
    public async Task CreateAsync(
        string name,
        int? partitions,
        short? replicas,
        IEnumerable<KeyValuePair<string, string>> config,
        bool validateOnly = false
    ) => (await CreateAsync([name], new(partitions, replicas, config), validateOnly))[0].RequireSuccess();

    /// <summary>Creates as many of these topics as it can, and returns the outcome for each.</summary>
    public Task<List<TopicOutcome>> CreateAsync(IReadOnlyList<string> names, TopicLayout layout, bool validateOnly) =>
        CreateAsync([.. names.Select(name => (name, layout))], validateOnly);

    /// <inheritdoc cref="CreateAsync(IReadOnlyList{string}, TopicLayout, bool)"/>
    internal async Task<List<TopicOutcome>> CreateAsync(IReadOnlyList<(string Name, TopicLayout Layout)> topics, bool validateOnly)
    {
        if (topics.Any(topic => topic.Name.Length > NameLengthMax))
            throw new AdminException($"A topic name may have at most {NameLengthMax} characters.");
        var request = new CreateTopicsRequest { TimeoutMs = cluster.TimeoutMs, ValidateOnly = validateOnly };
        foreach (var (name, layout) in topics)
        {
            var topic = new CreateTopicsRequest.CreatableTopic
            {
                Name = name,
                NumPartitions = layout.Partitions ?? -1,
                ReplicationFactor = layout.Replicas ?? -1,
            };
            foreach (var (index, brokers) in (layout.Assignment ?? []).Index())
                topic.Assignments.Add(new() { PartitionIndex = index, BrokerIds = brokers });
            foreach (var (key, value) in layout.Config)
                topic.Configs.Add(new() { Name = key, Value = value });
            request.Topics.Add(topic);
        }

        using var response = await (await cluster.Quorum.ConnectAsync()).SendAsync(request);
        return response.Body.Topics.ConvertAll(topic => new TopicOutcome(
            topic.Name,
            topic.TopicId,
            topic.ErrorCode,
            topic.ErrorMessage,
            topic.NumPartitions,
            topic.ReplicationFactor
        ));
    }

    /// <summary>Deletes topics by id, if they have one, so that a new topic with the same name survives. Returns each outcome.</summary>
    internal async Task<List<TopicOutcome>> DeleteAsync(IReadOnlyList<TopicInfo> topics)
    {
        var controller = await cluster.Quorum.ConnectAsync();
        var request = new DeleteTopicsRequest { TimeoutMs = cluster.TimeoutMs };
        if (controller.Negotiate(ApiKey.DeleteTopics) < DeleteByIdVersion)
            request.TopicNames = [.. topics.Select(topic => topic.Name)];
        else
            request.Topics.AddRange(
                topics.Select(topic => new DeleteTopicsRequest.DeleteTopicState
                {
                    TopicId = topic.Id,
                    Name = topic.Id.IsZero ? topic.Name : null,
                })
            );
        using var response = await controller.SendAsync(request);
        return response.Body.Responses.ConvertAll(result =>
        {
            var name = result.Name ?? topics.FirstOrDefault(topic => topic.Id == result.TopicId)?.Name ?? $"{result.TopicId}";
            return new TopicOutcome(name, result.TopicId, result.ErrorCode, result.ErrorMessage);
        });
    }
}

/// <summary>The partitions, replicas and settings of a new topic. Null stands for the default of the cluster.</summary>
/// <param name="Assignment">The brokers of each partition, as an alternative to a partition count and replication factor.</param>
public sealed record TopicLayout(
    int? Partitions,
    short? Replicas,
    IEnumerable<KeyValuePair<string, string>> Config,
    List<List<int>>? Assignment = null
);

/// <summary>The result of creating or deleting one topic. The partition and replica counts are set only for a creation.</summary>
public sealed record TopicOutcome(string Name, Uuid Id, ErrorCode Error, string? Message, int Partitions = 0, int Replicas = 0)
{
    /// <summary>The error message; null on success.</summary>
    public string? Failure => Error == ErrorCode.None ? null : $"Topic {Name}: {Error.Describe(Message)}.";

    public void RequireSuccess() => Error.ThrowIfError($"Topic {Name}", Message);
}
