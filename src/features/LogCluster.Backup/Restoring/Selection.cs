using LogCluster.Backup.Runtime;
using LogCluster.Core.Security;
using LogCluster.Metadata.Controllers;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Rules;
using static LogCluster.Protocol.RestorePoint;

namespace LogCluster.Backup.Restoring;

/// <summary>
/// The topics and queues that a request selects from a restore point. Selecting a queue also selects its topics, and vice versa.
/// </summary>
internal sealed class Selection
{
    private readonly RestoreRequest _request;

    public Selection(RestoreRequest request, StoredPoint stored)
    {
        var point = stored.Point;
        (_request, Stored, Definitions, Metadata) = (request, stored, Definitions.Of(point), SavedMetadata.RecordsOf(point));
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
            needed.Contains(topic.Name) || (MatchesTopic(topic.Name) && !IsOfQueue(ConfigResource.Topic(topic.Name)))
        );
    }

    public StoredPoint Stored { get; }

    public RestorePoint Point => Stored.Point;

    public Definitions Definitions { get; }

    public List<IMetadataRecord> Metadata { get; }

    public ILookup<ConfigResource, ConfigRecord> Settings { get; }

    public List<SavedTopic> Topics { get; }

    public List<QueueRecord> Queues { get; }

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
                ? MatchesTopic(item.Topic)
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
        Settings[resource].Any(setting => setting is { Name: QueueResources.IdKey, Value.Length: > 0 });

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
