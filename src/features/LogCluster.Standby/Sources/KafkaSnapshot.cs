using System.Globalization;
using LogCluster.Core.Security;
using LogCluster.Metadata.Configuration;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Replication.InSync;
using LogCluster.Standby.Runtime;

namespace LogCluster.Standby.Sources;

/// <summary>
/// Builds a sync point from Apache Kafka's public APIs. It reads the committed offsets before the log end offsets, so the logs contain the
/// output for every committed offset. Kafka cannot pause commits, so the point may split a transaction. An instance serves one point.
/// </summary>
internal sealed class KafkaSnapshot(StandbyContext node, SourceClient source)
{
    private const int NamesPerRequest = 500;
    private const string SegmentBytesKey = "segment.bytes";

    /// <summary>The smallest segment size of LogCluster and Kafka 4. Earlier releases accept 14 bytes.</summary>
    private const int SegmentBytesMin = 1 << 20;

    private readonly SyncPoint _point = new();
    private readonly HiddenTopics _hidden = new(node, source);
    private readonly List<string> _withSmallSegments = [];
    private readonly List<IMetadataRecord> _records = [];
    private readonly SortedSet<string> _unknownKeys = new(StringComparer.Ordinal);

    private List<SavedTopic> Topics => _point.Point.Topics;

    /// <summary>Tests a bit of the authorized operations in a response (KIP-430).</summary>
    public static bool Allows(int operations, AclOperation operation) => (operations & (1 << (int)operation)) != 0;

    public async Task<SyncPoint> TakeAsync(SyncPoint? previous)
    {
        await _hidden.RequireListingAsync();
        // A group is not listed while its coordinator is offline, so the known groups are requested too.
        var known = previous?.Point.Positions.Select(position => position.Group) ?? [];
        foreach (var groups in (await ListGroupsAsync()).Union(known, StringComparer.Ordinal).Chunk(NamesPerRequest))
            (await source.FetchOffsetsAsync(groups)).FindAll(group => group.ErrorCode != ErrorCode.GroupIdNotFound).ForEach(Add);
        await ReadTopicsAsync();
        foreach (var topics in Topics.Where(topic => topic.Problem.Length == 0).Chunk(NamesPerRequest))
            await ReadSettingsAsync(topics);
        if (source.State.WithUsers)
            await ReadAclsAsync();
        if (_unknownKeys.Count > 0)
            _point.Notes.Add($"These topic settings do not exist in LogCluster, and are not copied: {Excerpt.OfNames(_unknownKeys)}.");
        if (_withSmallSegments.Count > 0)
            _point.Notes.Add($"LogCluster raises {SegmentBytesKey} to its minimum of 1 MiB for {Excerpt.OfNames(_withSmallSegments)}.");
        _point.Point.Metadata = SavedMetadata.Encode(_records);
        return _point;
    }

    /// <summary>Lists the selected topics with their start and end offsets.</summary>
    public async Task<List<SavedTopic>> ReadTopicsAsync()
    {
        var metadata = await source.DescribeAsync(topics: null);
        _point.InternalTopicIds = [.. metadata.Topics.Where(topic => topic.IsInternal).Select(topic => topic.TopicId)];
        metadata.Topics.RemoveAll(topic => topic.IsInternal || !source.State.Selects(topic.Name!));
        if (metadata.Topics.Find(topic => topic.TopicId.IsZero) is { } unnamed)
            throw new PermanentFailureException(
                $"the source reports no topic id for {unnamed.Name}; it requires inter.broker.protocol.version 3.1"
            );
        var partitions = source.PartitionsIn(metadata).Values.ToList();
        var starts = await source.FindOffsetsAsync(partitions.ConvertAll(partition => (partition, OffsetQuery.Earliest)));
        var ends = await source.FindOffsetsAsync(partitions.ConvertAll(partition => (partition, OffsetQuery.Latest)));
        var ranges = partitions.Zip(starts, ends).OrderBy(one => one.First.Id.Partition).ToLookup(one => one.First.Id.TopicId);
        Topics.AddRange(metadata.Topics.Select(topic => Describe(topic, [.. ranges[topic.TopicId]])));
        Topics.AddRange(await _hidden.FindAsync(Topics.Select(topic => topic.Name)));
        return Topics;
    }

    private static SavedTopic Describe(
        MetadataResponse.MetadataResponseTopic topic,
        List<(SourcePartition Partition, SourceOffset Start, SourceOffset End)> ranges
    ) =>
        new()
        {
            Name = topic.Name!,
            Id = topic.TopicId,
            ReplicationFactor = (short)topic.Partitions.Select(partition => partition.ReplicaNodes.Count).DefaultIfEmpty().Min(),
            Problem =
                ranges.Count < Math.Max(1, topic.Partitions.Count)
                    ? "a source partition has no leader"
                    : ranges.Select(one => one.Start.Problem ?? one.End.Problem).OfType<string>().FirstOrDefault(""),
            Partitions = ranges.ConvertAll(one => new SavedPartition
            {
                Index = one.Partition.Id.Partition,
                LeaderEpoch = one.Partition.Epoch,
                StartOffset = one.Start.Offset,
                EndOffset = one.End.Offset,
            }),
        };

    private async Task<List<string>> ListGroupsAsync()
    {
        var metadata = await source.DescribeAsync([SystemTopic.Offsets.Name]);
        if (metadata.Topics.SelectMany(topic => topic.Partitions).Any(partition => partition.LeaderId < 0))
            throw new RetryLaterException("a group coordinator of the source is offline");
        var cluster = await source.CallAsync(
            source.AnyBroker,
            new DescribeClusterRequest { IncludeClusterAuthorizedOperations = true },
            version: 0
        );
        if (!Allows(cluster.ClusterAuthorizedOperations, AclOperation.Describe))
            throw new PermanentFailureException("the source user lacks DESCRIBE on the cluster, so it cannot list all consumer groups");
        var groups = new List<ListGroupsResponse.ListedGroup>();
        foreach (var broker in metadata.Brokers)
        {
            var listed = await source.CallAsync(new(broker.Host, broker.Port), new ListGroupsRequest(), version: 4);
            SourceClient.Check(listed.ErrorCode, "DESCRIBE on the cluster");
            groups.AddRange(listed.Groups);
        }

        var names = groups.ToLookup(group => group.ProtocolType == "share", group => group.GroupId);
        if (names.Contains(true))
            _point.Notes.Add(
                $"Kafka does not export the state of these share groups, so it is not copied: {Excerpt.OfNames([.. names[true]])}."
            );
        return [.. names[false]];
    }

    private void Add(OffsetFetchResponse.OffsetFetchResponseGroup group)
    {
        SourceClient.Check(group.ErrorCode, $"DESCRIBE on the group {group.GroupId}");
        foreach (var topic in group.Topics.Where(topic => source.State.Selects(topic.Name)))
        {
            topic.Partitions.ForEach(one => SourceClient.Check(one.ErrorCode, $"DESCRIBE on the topic {topic.Name}"));
            _point.Point.Positions.AddRange(
                topic.Partitions.Select(one => new SavedPosition
                {
                    Group = group.GroupId,
                    Topic = topic.Name,
                    Partition = one.PartitionIndex,
                    Offset = one.CommittedOffset,
                    Metadata = one.Metadata ?? "",
                })
            );
        }
    }

    private async Task ReadSettingsAsync(SavedTopic[] topics)
    {
        var resources = topics.Select(topic => new DescribeConfigsRequest.DescribeConfigsResource
        {
            ResourceType = ConfigResource.TopicType,
            ResourceName = topic.Name,
            ConfigurationKeys = null,
        });
        var response = await source.CallAsync(source.AnyBroker, new DescribeConfigsRequest { Resources = [.. resources] }, version: 4);
        foreach (
            var (topic, result) in topics.Join(
                response.Results,
                one => one.Name,
                one => one.ResourceName,
                ValueTuple.Create,
                StringComparer.Ordinal
            )
        )
        {
            if (result.ErrorCode != ErrorCode.None)
                topic.Problem = SourceClient.Explain(result.ErrorCode, "DESCRIBE_CONFIGS on the topic");
            foreach (var setting in result.Configs.Where(setting => setting.Value is not null))
                Add(topic, setting.Name, setting.Value!, (ConfigSource)setting.ConfigSource);
        }
    }

    private void Add(SavedTopic topic, string key, string value, ConfigSource origin)
    {
        if (key == SegmentBytesKey && int.TryParse(value, CultureInfo.InvariantCulture, out var bytes) && bytes < SegmentBytesMin)
        {
            value = $"{SegmentBytesMin}";
            _withSmallSegments.Add(topic.Name);
        }

        if (origin == ConfigSource.DynamicTopic && ConfigTable.Find(ConfigScope.Topic, key) is null)
            _unknownKeys.Add(key);
        else if (origin == ConfigSource.DynamicTopic)
            _records.Add(ConfigResource.Topic(topic.Name).ToRecord(key, value));
        else if (InheritedDefaults.Keys.Contains(key, StringComparer.Ordinal) && !_point.Point.TopicDefaults.Exists(one => one.Name == key))
            _point.Point.TopicDefaults.Add(new() { Name = key, Value = value });
    }

    private async Task ReadAclsAsync()
    {
        var all = new AclFilter(ResourceType.Any, null, PatternType.Any, null, null, AclOperation.Any, PermissionType.Any);
        var response = await source.CallAsync(source.AnyBroker, all.ToRequest(), version: 2);
        if (response.ErrorCode == ErrorCode.SecurityDisabled)
            throw new PermanentFailureException("the source has no authorizer, so it has no ACLs to copy; use --without-users");
        SourceClient.Check(response.ErrorCode, "DESCRIBE on the cluster");
        _records.AddRange(response.Resources.SelectMany(AclMessages.ToAcls).Select(acl => AclImage.RecordOf(node.NewId(), acl)));
        _point.Notes.Add("Kafka does not export passwords. Create the users on this cluster before the promotion.");
    }
}
