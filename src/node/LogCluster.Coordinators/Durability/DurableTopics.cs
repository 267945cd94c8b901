using System.Collections.Concurrent;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Storage;

namespace LogCluster.Coordinators.Durability;

/// <summary>
/// Tracks the cluster's durable topics (<see cref="TopicConfigs.IsDurable"/>), and provides the flush filters for the logs that store their
/// state (docs/internals/coordinators.md#internal-state). Only the metadata loader calls <see cref="Apply"/>; the other members are
/// thread-safe.
/// </summary>
public sealed class DurableTopics
{
    /// <summary>The durable topics, each with whether a setting other than the default makes it durable.</summary>
    private readonly ConcurrentDictionary<Uuid, bool> _ids = new();
    private volatile MetadataImage _image = MetadataImage.Empty;
    private volatile bool _isEmpty = true;

    /// <summary>Whether any log needs a flush filter. A durable AMQP queue needs one even if it reads a non-durable topic.</summary>
    public bool NeedsFilters => !_isEmpty || _image.FindTopic(SystemTopic.AmqpTopology.Name) is not null;

    /// <summary>Whether the cluster has no durable topic.</summary>
    public bool IsEmpty => _isEmpty;

    /// <summary>Whether the last <see cref="Apply"/> made an existing topic durable, or changed the targets of an exchange.</summary>
    public bool HasChangedExisting { get; private set; }

    /// <summary>Evaluates the topics that were created, reconfigured or deleted.</summary>
    public void Apply(MetadataImage image, NodeConfig node, IEnumerable<Uuid> changed)
    {
        HasChangedExisting = false;
        foreach (var id in changed)
        {
            var (topic, wasDurable) = (image.FindTopic(id), _ids.ContainsKey(id));
            if (
                topic is not null
                && image.RoleOf(topic.Name).System is null
                && new TopicConfigs(node, image.ConfigsOf(ConfigResource.Topic(topic.Name))) is { IsDurable: true } configs
            )
                _ids[id] = configs.FlushMessages == 1 || configs.Effective("flush.policy").Source != ConfigSource.Default;
            else
                _ids.TryRemove(id, out _);
            HasChangedExisting |=
                topic is not null
                && !wasDurable
                && _image.TopicNamesById.ContainsKey(id)
                && (
                    _ids.ContainsKey(id)
                    || !TargetsOf(_image, topic.Name).SequenceEqual(TargetsOf(image, topic.Name), StringComparer.Ordinal)
                );
        }

        _isEmpty = _ids.IsEmpty;
        _image = image;
    }

    /// <summary>
    /// Returns the flush filter of a topic. Null if the topic stores no state of durable topics, flushes every batch anyway, or has an
    /// explicit <c>flush.policy</c>.
    /// </summary>
    public IFlushFilter? FilterOf(string topic, TopicConfigs configs) =>
        !NeedsFilters || configs.IsDurable || configs.Effective("flush.policy").Source == ConfigSource.DynamicTopic ? null
        : topic == SystemTopic.Offsets.Name ? new OffsetsFlushFilter(this)
        : topic == SystemTopic.Transactions.Name ? new TransactionFlushFilter(this)
        : topic == SystemTopic.ShareState.Name ? new ShareStateFlushFilter(this)
        : configs.ExchangeType is not null ? new ExchangeFlushFilter(this, TargetsOf(topic))
        : null;

    /// <summary>Returns whether a topic is durable, or unknown: a follower's metadata may lag behind its leader's.</summary>
    internal bool MayContain(string topic) => _image.FindTopic(topic) is not { } found || _ids.ContainsKey(found.Id);

    /// <inheritdoc cref="MayContain(string)"/>
    internal bool MayContain(Uuid topicId) => !_image.TopicNamesById.ContainsKey(topicId) || _ids.ContainsKey(topicId);

    /// <summary>Returns whether a topic may be durable, or is an exchange whose messages may reach a durable topic.</summary>
    public bool MayReach(string topic) =>
        MayContain(topic) || Array.Exists(TargetsOf(topic), target => MayContain(target) || TargetsOf(target).Length > 0);

    /// <summary>Returns whether an explicit setting makes a topic durable, or may do so for a topic that it routes to.</summary>
    public bool IsExplicit(string topic) =>
        TargetsOf(topic).Append(topic).Any(name => _image.FindTopic(name) is { } found && _ids.GetValueOrDefault(found.Id))
        || Array.Exists(TargetsOf(topic), target => TargetsOf(target).Length > 0);

    private string[] TargetsOf(string exchange) => TargetsOf(_image, exchange);

    private static string[] TargetsOf(MetadataImage image, string exchange) =>
        [
            .. image
                .ConfigsOf(ConfigResource.Topic(exchange))
                .SelectMany(setting => ExchangeSettings.TargetsOf(setting.Key, setting.Value))
                .Distinct(StringComparer.Ordinal),
        ];
}
