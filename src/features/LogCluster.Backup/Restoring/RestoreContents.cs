using LogCluster.Backup.Runtime;
using LogCluster.Core.Security;
using LogCluster.Metadata.Configuration;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.QueueService.Topologies;
using LogCluster.Rules;
using static LogCluster.Protocol.RestorePoint;

namespace LogCluster.Backup.Restoring;

/// <summary>
/// Defines what belongs to the selected topics, queues and virtual hosts. A restore plans from this definition, and afterwards compares
/// the cluster with it. It depends only on the restore point and the request, so a rerun expects the same. Callers must not modify it.
/// <code>
/// topic          records, settings, committed offsets, share group states, and the settings of those groups;
///                its RocketMQ exchange; the retry topics, retry exchanges and dead-letter topics of its RocketMQ groups
/// queue          its topics, delivery state and group settings; its virtual host; its messages in delay queues;
///                the exchanges and bindings that lead to it, their alternate routes, its dead-letter route,
///                and the policies of all of these
/// virtual host   its name, permissions and limits; in a tenant or cluster restore also all exchanges, bindings and policies
/// </code>
/// A renamed queue is a copy, so it has no routes or policies. A renamed topic has its exchange, but not the topics of its groups.
/// <see cref="SchemaRestore"/> selects the schemas, which are records.
/// </summary>
internal sealed class RestoreContents
{
    public const string HostsKey = "amqp.virtual.hosts";

    private readonly RestoreRequest _request;
    private readonly Selection _selection;
    private readonly ILookup<string, SavedPosition> _positions;
    private readonly ILookup<Uuid, SavedShare> _shares;

    public RestoreContents(RestoreRequest request, Selection selection)
    {
        (_request, _selection, Topology) = (request, selection, new(selection.Definitions));
        _positions = selection.Point.Positions.ToLookup(position => position.Topic, StringComparer.Ordinal);
        _shares = selection.Point.Shares.ToLookup(share => share.TopicId);
        var routed = IsRenamed ? [] : selection.Queues;
        var covered = Topology.Exchanges.FindAll(exchange => selection.Covers(exchange.Record.Resource));
        var upstream = routed.SelectMany(Topology.UpstreamOf).Union(covered).ToList();
        var delayed = routed.SelectMany(queue => Topology.Named<AmqpExchange>(queue.VirtualHost, queue.DelayedExchange));
        var downstream = routed.SelectMany(Topology.DeadLetterRouteOf).ToHashSet();
        DeadLetterQueues = [.. downstream.OfType<AmqpQueue>()];
        downstream.UnionWith(upstream.OfType<AmqpExchange>().SelectMany(Topology.AlternateRouteOf));
        Bindings =
        [
            .. upstream
                .SelectMany(target => Topology.BindingsTo[target.Id])
                .Union(
                    downstream
                        .SelectMany(source => Topology.BindingsFrom[source.Id])
                        .Where(one => downstream.Contains(Topology[one.Target]))
                ),
        ];
        Exchanges =
        [
            .. upstream.Union(downstream).Union(delayed).Union(Bindings.Select(one => Topology[one.Source])).OfType<AmqpExchange>(),
        ];
        var applied = upstream.Union(Exchanges).SelectMany(one => new[] { one.Policy?.Record, one.OperatorPolicy?.Record }).ToHashSet();
        Policies = [.. selection.Definitions.Policies.Where(policy => applied.Contains(policy) || CoversHost(policy.VirtualHost))];
        VirtualHosts =
        [
            .. BrokerListOf(HostsKey)
                .Concat(Topology.Exchanges.Select(exchange => exchange.VirtualHost))
                .Where(CoversHost)
                .Union(selection.Queues.Select(queue => queue.VirtualHost), StringComparer.Ordinal),
        ];
    }

    public SavedTopology Topology { get; }

    public bool IsRenamed => _selection.IsRenamed;

    public List<string> VirtualHosts { get; }

    public List<AmqpExchange> Exchanges { get; }

    public List<BindingRecord> Bindings { get; }

    public List<PolicyRecord> Policies { get; }

    /// <summary>The queues that receive dead letters. They must exist, but are restored only if they are selected too.</summary>
    public List<AmqpQueue> DeadLetterQueues { get; }

    /// <summary>The selected topics that no queue owns.</summary>
    public IEnumerable<SavedTopic> Topics => _selection.Topics.Where(topic => !_selection.IsOfQueue(ConfigResource.Topic(topic.Name)));

    public string NameOf(SavedTopic topic) =>
        !IsRenamed || _selection.Scope != RestoreScope.Topic ? topic.Name
        : _selection.TargetOf(topic.Name) is null ? _request.NewName
        : RocketMqTopics.ExchangeOf(_request.NewName);

    /// <summary>Returns the restored name of a managed RocketMQ exchange's topic; null for any other topic.</summary>
    public string? TargetOf(SavedTopic topic) =>
        _selection.TargetOf(topic.Name) is null ? null : RocketMqTopics.OwnerOf(NameOf(topic))?.Name;

    public string NameOf(QueueRecord queue) => IsRenamed ? _request.NewName : queue.Name;

    /// <summary>Returns the settings of a topic, without replication throttles, which name the brokers of the source.</summary>
    /// <param name="hasTiering">Whether the target cluster has tiered storage.</param>
    public IEnumerable<ConfigRecord> SettingsOf(SavedTopic topic, bool hasTiering) =>
        from setting in _selection.Settings[ConfigResource.Topic(topic.Name)]
        where !setting.Name.EndsWith(".throttled.replicas", StringComparison.Ordinal)
        where hasTiering || !InheritedDefaults.IsOfTiering(setting.Name)
        // A copy of a retry or dead-letter topic under an ordinary name is an ordinary topic.
        where
            setting.Name is not (RocketMqTopics.ManagedKey or RocketMqTopics.SourcesKey)
            || RocketMqTopics.OwnerOf(NameOf(topic))?.Type == RocketMqTopics.OwnerOf(topic.Name)?.Type
        select setting;

    public IEnumerable<SavedPosition> PositionsOf(SavedTopic topic) => _positions[topic.Name].Where(position => Fits(position, topic));

    /// <summary>
    /// Returns whether a committed offset is valid for a saved topic. Offsets of a different topic with the same name do not match.
    /// </summary>
    public static bool Fits(SavedPosition position, SavedTopic topic) =>
        (position.TopicId.IsZero || position.TopicId == topic.Id)
        && position.Offset >= 0
        && (uint)position.Partition < topic.Partitions.Count;

    public IEnumerable<SavedShare> SharesOf(SavedTopic topic) =>
        _shares[topic.Id].Where(share => !_selection.IsOfQueue(new(ConfigResource.GroupType, share.Group)));

    public IEnumerable<SavedShare> SharesOf(QueueRecord queue) => _shares[queue.TopicId].Where(share => share.Group == queue.Resource);

    /// <summary>
    /// Returns the saved settings of groups that consume these topics, or that belong to the tenant or cluster being restored.
    /// </summary>
    public IEnumerable<IGrouping<ConfigResource, ConfigRecord>> GroupSettingsOf(IEnumerable<SavedTopic> topics)
    {
        var readers = topics
            .SelectMany(topic => PositionsOf(topic).Select(one => one.Group).Concat(SharesOf(topic).Select(one => one.Group)))
            .ToHashSet(StringComparer.Ordinal);
        return _selection.Settings.Where(group =>
            group.Key.Type == ConfigResource.GroupType
            && (readers.Contains(group.Key.Name) || _selection.Covers(group.Key.Name))
            && !_selection.IsOfQueue(group.Key)
        );
    }

    public IEnumerable<ConfigRecord> GroupSettingsOf(QueueRecord queue) =>
        _selection.Settings[new(ConfigResource.GroupType, queue.Resource)].Where(setting => setting.Name != AmqpTopics.QueueIdKey);

    /// <summary>Returns the delay queues that may contain messages for a queue: JMS delivery delays, and delayed exchanges.</summary>
    public List<QueueRecord> DelayQueuesOf(QueueRecord queue)
    {
        if (queue.DelayTopic.Length > 0)
            return [];
        var exchanges = Topology.UpstreamOf(queue).OfType<AmqpExchange>().Select(one => one.Name).Append(DeliveryDelays.Exchange).ToList();
        return
        [
            .. Topology
                .DelayQueues[queue.VirtualHost]
                .Where(one => exchanges.Contains(one.DelayedExchange) || DeliveryDelays.IsCopyFor(one, queue)),
        ];
    }

    /// <summary>Returns whether a credential, ACL, quota or RabbitMQ catalog entry belongs to the selection.</summary>
    public bool Includes(IMetadataRecord record)
    {
        var (isAll, tenant) = (_selection.Scope == RestoreScope.All, _request.Name);
        return record switch
        {
            _ when !_selection.IsWide => CatalogEntry.In(record).Any(entry => VirtualHosts.Contains(entry.Key.VirtualHost)),
            UserScramCredentialRecord user => isAll || user.Name == tenant,
            NoOpRecord => isAll || CatalogEntry.In(record).All(entry => entry.Key.User == tenant || entry.Key.VirtualHost == tenant),
            ClientQuotaRecord quota => isAll || QuotaImage.EntityOf(quota).User == tenant,
            AccessControlEntryRecord acl => _selection.Covers(acl.ResourceName)
                || acl.Principal == $"{Principal.User(tenant)}"
                || acl.ResourceName.StartsWith(AmqpAclNames.Of(tenant), StringComparison.Ordinal),
            _ => false,
        };
    }

    /// <summary>Returns the entries of a saved cluster-wide list setting.</summary>
    public List<string> BrokerListOf(string key) =>
        [.. ConfigDefinition.SplitList(_selection.Settings[ConfigResource.AllBrokers].FirstOrDefault(one => one.Name == key)?.Value ?? "")];

    /// <summary>Copies a saved setting, with its owners, for a resource of this name.</summary>
    public static ConfigRecord CopyOf(ConfigRecord setting, string resourceName)
    {
        var copy = (ConfigRecord)MetadataRecordCodec.Read(MetadataRecordCodec.Write(setting));
        copy.ResourceName = resourceName;
        return copy;
    }

    private bool CoversHost(string virtualHost) => _selection.Covers(ResourceNames.PrefixOf(virtualHost));
}
