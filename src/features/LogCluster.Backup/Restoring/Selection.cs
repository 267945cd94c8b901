using LogCluster.Backup.Runtime;
using LogCluster.Core.Security;
using LogCluster.Metadata.Controllers;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Rules;
using static LogCluster.Protocol.RestorePoint;

namespace LogCluster.Backup.Restoring;

/// <summary>
/// The topics and queues that a request selects from a restore point. Selecting a queue also selects its topics, and vice versa.
/// Selecting a topic also selects its managed RocketMQ topics, which follow it in <see cref="Topics"/>.
/// </summary>
internal sealed class Selection
{
    private readonly RestoreRequest _request;

    public Selection(RestoreRequest request, StoredPoint stored)
        : this(request, stored.Point) => Stored = stored;

    public Selection(RestoreRequest request, RestorePoint point)
    {
        (_request, Point, Definitions, Metadata) = (request, point, Definitions.Of(point), SavedMetadata.RecordsOf(point));
        Settings = Metadata.OfType<ConfigRecord>().ToLookup(setting => new ConfigResource(setting.ResourceType, setting.ResourceName));
        var (ids, names) = (
            point.Topics.Select(topic => topic.Id).ToHashSet(),
            point.Topics.Select(topic => topic.Name).ToHashSet(StringComparer.Ordinal)
        );
        Queues =
        [
            .. Definitions.Queues.Where(queue => ids.Contains(queue.TopicId) && TopicsOf(queue).All(names.Contains) && Matches(queue)),
        ];
        var needed = Queues.SelectMany(TopicsOf).ToHashSet(StringComparer.Ordinal);
        Topics = point.Topics.FindAll(topic =>
            needed.Contains(topic.Name)
            || (MatchesTopic(topic.Name) && !IsOfQueue(ConfigResource.Topic(topic.Name)) && TargetOf(topic.Name) is null)
        );
        ReaderTopics = Scope == RestoreScope.Queue ? [] : FindReaderTopics();
        Topics.AddRange(IsRenamed ? [] : ReaderTopics);
        var targets = Topics.Select(topic => topic.Name).ToHashSet(StringComparer.Ordinal);
        Topics.AddRange(
            point.Topics.Where(topic => TargetOf(topic.Name) is { } target && targets.Contains(target) && !targets.Contains(topic.Name))
        );
    }

    /// <summary>The restore point with its name and signature. A standby's sync point has neither.</summary>
    public StoredPoint Stored => field ?? throw new InvalidOperationException("A sync point is not stored in a repository.");

    public RestorePoint Point { get; }

    public Definitions Definitions { get; }

    public List<IMetadataRecord> Metadata { get; }

    public ILookup<ConfigResource, ConfigRecord> Settings { get; }

    public List<SavedTopic> Topics { get; }

    public List<QueueRecord> Queues { get; }

    /// <summary>The retry and dead-letter topics of the RocketMQ groups that consume the matching topics, unless they match too.</summary>
    public List<SavedTopic> ReaderTopics { get; }

    public bool IsRenamed => _request.NewName.Length > 0 && _request.NewName != _request.Name;

    /// <summary>The topics of the delay queues in the virtual hosts of the selected queues.</summary>
    public IEnumerable<SavedTopic> DelayTopics =>
        from queue in Definitions.Queues
        where queue.DelayTopic.Length > 0 && Queues.Exists(one => one.VirtualHost == queue.VirtualHost)
        from topic in Point.Topics
        where TopicsOf(queue).Contains(topic.Name, StringComparer.Ordinal) && !BackupKeys.Matches(_request.ExcludedTopics, topic.Name)
        select topic;

    /// <summary>The saved schema registry topic; null if it is absent from the restore point or excluded by the request.</summary>
    public SavedTopic? Schemas =>
        Point.Topics.Find(topic => topic.Name == RegistryCall.Topic && !BackupKeys.Matches(_request.ExcludedTopics, topic.Name));

    public RestoreScope Scope => _request.Scope;

    /// <summary>Whether the scope is a tenant or the cluster, which includes resources that belong to no topic.</summary>
    public bool IsWide => Scope is RestoreScope.Tenant or RestoreScope.All;

    /// <summary>The matching topics and queues that only earlier restore points contain.</summary>
    public IEnumerable<DeletedItem> Deleted =>
        Point.Deleted.Where(item =>
            item.VirtualHost.Length == 0 || IsWide
                ? MatchesTopic(item.Topic) && !(IsWide && TopicKinds.SuggestedBy(item.Topic) == TopicKind.RocketMqDelay)
                : Scope == RestoreScope.Queue && NamesQueue(item.VirtualHost, item.Name)
        );

    /// <summary>The data losses before this restore point that affect the selection, excluding the deletions in <c>Deleted</c>.</summary>
    public IEnumerable<Loss> Losses =>
        Point.Losses.Where(loss =>
            loss.Topic.Length > 0 ? Topics.Exists(topic => topic.Name == loss.Topic) : IsWide || loss.BackupId.Length > 0
        );

    public static IEnumerable<string> TopicsOf(QueueRecord queue) =>
        queue.DelayTopic.Length > 0 ? [queue.Topic, queue.DelayTopic] : [queue.Topic];

    /// <summary>Returns whether a topic or group name is in the scope of a tenant or full-cluster restore.</summary>
    public bool Covers(string name) =>
        Scope == RestoreScope.All
        || (Scope == RestoreScope.Tenant && name.StartsWith(Tenants.PrefixOf(_request.Name), StringComparison.Ordinal));

    public bool IsOfQueue(ConfigResource resource) =>
        Settings[resource].Any(setting => setting is { Name: AmqpTopics.QueueIdKey, Value.Length: > 0 });

    /// <summary>Returns the topic of a managed RocketMQ exchange; null for any other topic.</summary>
    public string? TargetOf(string topic) => OwnerOf(topic) is { Type: ResourceType.Topic } owner ? owner.Name : null;

    private Resource? OwnerOf(string topic) => TopicKinds.Of(topic, MarkersOf(topic)).IsOfRocketMq() ? RocketMqTopics.OwnerOf(topic) : null;

    /// <summary>Returns the sources of a retry or dead-letter topic.</summary>
    private IEnumerable<string> SourcesOf(string topic) => TargetOf(topic) is null ? TopicKinds.SourcesOf(topic, MarkersOf(topic)) : [];

    private Dictionary<string, string> MarkersOf(string topic) =>
        Settings[ConfigResource.Topic(topic)]
            .Where(setting => TopicKinds.MarkerKeys.Contains(setting.Name, StringComparer.Ordinal))
            .DistinctBy(setting => setting.Name, StringComparer.Ordinal)
            .ToDictionary(setting => setting.Name, setting => setting.Value ?? "", StringComparer.Ordinal);

    private List<SavedTopic> FindReaderTopics()
    {
        var names = Topics.Select(topic => topic.Name).ToHashSet(StringComparer.Ordinal);
        var readers = Point.Positions.Where(one => names.Contains(one.Topic)).Select(one => Resource.Group(one.Group)).ToHashSet();
        return Point.Topics.FindAll(topic =>
            OwnerOf(topic.Name) is { } owner
            && (readers.Contains(owner) || names.Overlaps(SourcesOf(topic.Name)))
            && !names.Contains(topic.Name)
            && !BackupKeys.Matches(_request.ExcludedTopics, topic.Name)
        );
    }

    private bool MatchesTopic(string name) =>
        Scope == RestoreScope.Topic ? name == _request.Name : Covers(name) && !BackupKeys.Matches(_request.ExcludedTopics, name);

    private bool NamesQueue(string virtualHost, string name) =>
        name == _request.Name && (_request.VirtualHost.Length == 0 || _request.VirtualHost == virtualHost);

    private bool Matches(QueueRecord queue) =>
        Scope switch
        {
            // A copy of a delay queue is restored with the queue that it serves.
            _ when queue.Copy is not null => false,
            RestoreScope.Queue => NamesQueue(queue.VirtualHost, queue.Name),
            RestoreScope.Topic => TopicsOf(queue).Any(MatchesTopic) && (queue.OwnsTopic || _request.NewName.Length == 0),
            _ => TopicsOf(queue).All(MatchesTopic),
        };
}
