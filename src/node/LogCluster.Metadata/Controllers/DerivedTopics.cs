using System.Collections.Immutable;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Metadata.Partitions;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Rules;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Keeps each derived topic at least as durable as each of its <see cref="TopicRole.Sources"/>. Confined to the controller's host.
/// <para>
/// The controller stores the stronger setting on the derived topic, so replicas and tools require no special rule. A request that
/// creates a topic or changes a setting raises the affected topics in its own batch. A periodic pass covers restores, promotions, upgrades
/// and changed defaults. Settings are never lowered automatically, and a client cannot lower one below a source.
/// </para>
/// </summary>
internal sealed class DerivedTopics
{
    private const string FlushKey = "flush.policy";
    private const string FlushMessagesKey = "flush.messages";
    private const string UncleanKey = "unclean.leader.election.enable";

    /// <summary>The existing topics whose names suggest a derived topic, so that no decision scans all topics.</summary>
    private readonly SortedSet<string> _candidates = new(StringComparer.Ordinal);

    /// <summary>The derived topics of each source; null after one of the <see cref="_candidates"/> has changed.</summary>
    private ILookup<string, string>? _bySource;

    /// <summary>The last image in which the periodic pass found nothing to raise.</summary>
    private MetadataImage? _checked;

    /// <summary>
    /// How a topic's own settings compare with the node defaults. The controller cannot compare effective values, because the brokers'
    /// configuration files may differ from its own.
    /// </summary>
    private enum Strength
    {
        Disabled,
        Inherited,
        Enabled,
    }

    /// <summary>Returns INVALID_CONFIG if a client's change makes a topic less durable than a source; otherwise null.</summary>
    public static Fault? CheckChange(
        TopicRole role,
        IReadOnlyDictionary<string, string> values,
        NodeConfig node,
        Func<string, bool> changes
    )
    {
        if (!role.Kind.IsDerived())
            return null;
        var after = WithSettings(role.Image, role.Name, values.ToImmutableSortedDictionary(StringComparer.Ordinal));
        return FindGaps(after, role.Name, node).FirstOrDefault(gap => changes(gap.Key)) is { } found
            ? new(
                ErrorCode.InvalidConfig,
                $"{role.Name} stores messages of {found.Source}, and must be at least as durable. Use {found.Key}={found.Value}, or "
                    + $"change {found.Source} first."
            )
            : null;
    }

    /// <summary>Notes that a topic was created, reconfigured or deleted.</summary>
    public void OnChanged(string topic, bool exists)
    {
        if (!IsCandidate(topic))
            return;
        _bySource = null;
        if (exists)
            _candidates.Add(topic);
        else
            _candidates.Remove(topic);
    }

    public void Reset()
    {
        _candidates.Clear();
        _bySource = null;
        _checked = null;
    }

    /// <summary>Extends a decision with the records that raise the derived topics that its own records would leave less durable.</summary>
    public MetadataDecision<TResponse> WithDurabilityUpdates<TResponse>(
        MetadataDecision<TResponse> decision,
        MetadataImage image,
        ControllerDefaults defaults
    )
    {
        var bySource = BySourceIn(image);
        var affected = decision.Records.SelectMany(AffectedBy).Distinct(StringComparer.Ordinal).ToList();
        if (affected.Count == 0)
            return decision;
        var after = MetadataImageBuilder.Preview(image, decision.Records);
        var raised = Raise(after, affected, defaults.With(after).Config, PartitionSweep.RecordsMax - decision.Records.Count);
        return decision with { Records = [.. decision.Records, .. raised] };

        IEnumerable<string> AffectedBy(IMetadataRecord record) =>
            record switch
            {
                TopicRecord created => bySource[created.Name],
                ConfigRecord { ResourceType: ConfigResource.TopicType, ResourceName: var topic } => IsCandidate(topic)
                    ? bySource[topic].Prepend(topic)
                    : bySource[topic],
                ConfigRecord { Name: MinInSync.Key } => _candidates,
                _ => [],
            };
    }

    /// <summary>Decides one periodic pass. It returns at once while the topics and all settings are unchanged.</summary>
    public IReadOnlyList<IMetadataRecord> Decide(MetadataImage image, NodeConfig node)
    {
        if (ReferenceEquals(_checked?.Topics, image.Topics) && ReferenceEquals(_checked.Configs, image.Configs))
            return [];
        var records = Raise(image, _candidates, node, PartitionSweep.RecordsMax);
        _checked = records.Count == 0 ? image : null;
        return records;
    }

    private static bool IsCandidate(string topic) => TopicKinds.SuggestedBy(topic).IsDerived();

    private ILookup<string, string> BySourceIn(MetadataImage image) =>
        _bySource ??= _candidates
            .SelectMany(topic => image.RoleOf(topic).Sources, (topic, source) => (Topic: topic, Source: source))
            .ToLookup(pair => pair.Source, pair => pair.Topic, StringComparer.Ordinal);

    /// <summary>
    /// Closes the gaps of these topics, and then of the topics that derive from a raised one. It terminates because values only rise.
    /// </summary>
    /// <param name="recordsMax">The room in the decision. The periodic pass closes the remaining gaps.</param>
    private List<IMetadataRecord> Raise(MetadataImage image, IEnumerable<string> topics, NodeConfig node, int recordsMax)
    {
        const int RecordsPerGap = 2;
        var bySource = BySourceIn(image);
        var records = new List<IMetadataRecord>();
        var open = new Queue<string>(topics);
        while (records.Count + RecordsPerGap <= recordsMax && open.TryDequeue(out var topic))
        {
            if (NextGap(image, topic, node) is not { } gap)
                continue;
            var resource = ConfigResource.Topic(topic);
            records.Add(resource.ToRecord(gap.Key, gap.Value));
            if (EligibleLeaders.RecordAfterChange(image, resource, gap.Key) is { } clear)
                records.Add(clear);
            image = WithSettings(image, topic, image.ConfigsOf(resource).SetItem(gap.Key, gap.Value));
            foreach (var next in bySource[topic].Prepend(topic))
                open.Enqueue(next);
        }

        return records;
    }

    /// <summary>
    /// Returns a gap that can be closed now. A hidden topic must retain the settings of its original. A new minimum clears the eligible
    /// leader replicas, so it waits until the topic has a leader, before which the topic accepts no records anyway.
    /// </summary>
    private static Gap? NextGap(MetadataImage image, string topic, NodeConfig node) =>
        image.FindTopic(topic) is not { } found || image.IsHidden(topic)
            ? null
            : FindGaps(image, topic, node)
                .FirstOrDefault(gap =>
                    gap.Key != MinInSync.Key || found.Partitions.Values.All(partition => partition.Leader != NodeId.None)
                );

    private static IEnumerable<Gap> FindGaps(MetadataImage image, string topic, NodeConfig node)
    {
        var own = image.ConfigsOf(ConfigResource.Topic(topic));
        foreach (var source in TopicKinds.SourcesOf(topic, own).Where(image.Topics.ContainsKey))
        {
            var wanted = image.ConfigsOf(ConfigResource.Topic(source));
            // Kafka lacks flush.policy, so it would block a rollback that the source permits.
            var staysPortable = TopicKinds.Of(topic, own) == TopicKind.ShareDeadLetters && !wanted.ContainsKey(FlushKey);
            if (FlushingOf(own) < FlushingOf(wanted))
                yield return staysPortable && wanted.ContainsKey(FlushMessagesKey)
                    ? new(source, FlushMessagesKey, "1")
                    : new(source, FlushKey, "group");
            if (CleanElectionsOf(own) < CleanElectionsOf(wanted))
                yield return new(source, UncleanKey, "false");
            // Two inherited minima differ only if the replication factors do, which logctl health reports.
            if (!own.ContainsKey(MinInSync.Key) && !wanted.ContainsKey(MinInSync.Key))
                continue;
            var minimum = MinimumOf(image, source, node);
            if (MinimumOf(image, topic, node) < minimum)
                yield return new(source, MinInSync.Key, $"{minimum}");
        }
    }

    private static Strength FlushingOf(ImmutableSortedDictionary<string, string> settings) =>
        (settings.GetValueOrDefault(FlushKey)?.Trim(), settings.GetValueOrDefault(FlushMessagesKey)?.Trim()) switch
        {
            ("group", _) or (_, "1") => Strength.Enabled,
            (null, _) => Strength.Inherited,
            _ => Strength.Disabled,
        };

    private static Strength CleanElectionsOf(ImmutableSortedDictionary<string, string> settings) =>
        !settings.TryGetValue(UncleanKey, out var text) ? Strength.Inherited
        : bool.Parse(text) ? Strength.Disabled
        : Strength.Enabled;

    private static int MinimumOf(MetadataImage image, string topic, NodeConfig node)
    {
        var factor = image.Topics[topic].Partitions.Values.Min(partition => partition.SettledReplicaCount);
        return MinInSync.Describe(new(node, image.ConfigsOf(ConfigResource.Topic(topic))), image, factor).MinInsyncReplicas;
    }

    private static MetadataImage WithSettings(MetadataImage image, string topic, ImmutableSortedDictionary<string, string> settings) =>
        image with
        {
            Configs = image.Configs.SetItem(ConfigResource.Topic(topic), settings),
        };

    /// <summary>A setting that a derived topic requires to be as durable as one of its sources.</summary>
    private sealed record Gap(string Source, string Key, string Value);
}
