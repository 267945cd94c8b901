using LogCluster.Metadata.Configuration;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Rules;
using LogCluster.Standby.Following;
using LogCluster.Standby.Runtime;

namespace LogCluster.Standby.Promoting;

/// <summary>
/// Compares the options and settings of this cluster with a sync point. Both change over time, so <c>start</c>, the status and the
/// promotion all run these checks. The results are sentences.
/// </summary>
internal sealed class SetupChecks(StandbyContext node, StandbyState state, IndexedPoint point)
{
    /// <summary>Returns the reasons why a promoted cluster would not replace its source.</summary>
    public IEnumerable<string> FindProblems()
    {
        if (state.WithUsers && node.Services.Authorizer.Policy is null && point.Selection.Metadata.OfType<AccessControlEntryRecord>().Any())
            yield return "The source has ACLs, which this cluster ignores. Set authorizer.class.name, or start with --without-users.";
        foreach (
            var pattern in point.Sync.Include.Where(pattern => !point.Topics.Exists(topic => BackupKeys.Matches([pattern], topic.Name)))
        )
            yield return $"--include {Excerpt.Of(pattern)} selects no topic that the source user may describe. Start with other patterns.";
        foreach (var exchange in FindOmittedExchanges())
            yield return $"The exchange {exchange} delivers to a copied topic, but is not copied. "
                + "Start with --include or --exclude for it.";
        if (!point.Sync.FencedBy.IsZero)
            yield return "Another promotion has fenced the source, so it lacks the latest writes. Follow the current primary instead.";
    }

    /// <summary>Returns what the operator should know before a promotion.</summary>
    public IEnumerable<string> FindNotes()
    {
        var config = node.Config;
        if (point.Selection.Queues.Count > 0 && config.AmqpListeners is [])
            yield return "Warning: the source has queues, but amqp.listeners is not set in this cluster.";
        if (!state.IsKafka && point.Find(RegistryCall.Topic) is not null && config.SchemaRegistryListener is not { Length: > 0 })
            yield return $"Warning: the source has schemas, but {RegistryCall.ListenerKey} is not set in this cluster.";
        if (new MetadataReplacement(node, state, point.Sync, point.Selection).DescribeRemovals() is { } removals)
            yield return $"{removals} To keep them, start with --without-users.";
        foreach (var note in point.Sync.Notes)
            yield return note;
    }

    /// <summary>Returns the exchanges whose waiting messages a promotion would lose, unless the operator has excluded them.</summary>
    private IEnumerable<string> FindOmittedExchanges() =>
        from setting in point.Selection.Metadata.OfType<ConfigRecord>()
        where setting is { ResourceType: ConfigResource.TopicType, Name: ExchangeSettings.BindingsKey }
        where
            !StandbyTopics.Selects(setting.ResourceName, point.Sync.Include, exclude: [])
            && !BackupKeys.Matches(point.Sync.Exclude, setting.ResourceName)
        where ExchangeSettings.TargetsOf(setting.Name, setting.Value).Any(target => point.Find(target) is not null)
        select setting.ResourceName;
}
