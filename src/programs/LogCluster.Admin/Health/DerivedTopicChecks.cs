using LogCluster.Admin.Connections;

namespace LogCluster.Admin.Health;

/// <summary>
/// Warns of retry, dead-letter and delay topics that have fewer replicas than one of their sources. The controller raises their other
/// durability settings itself, but adding replicas copies data, so the operator decides when.
/// </summary>
internal static class DerivedTopicChecks
{
    public static async Task<List<Finding>> RunAsync(AdminClient admin, List<PartitionPlace> places)
    {
        // The lowest count of a topic ignores the additional replicas of a partition that is being moved.
        var factors = places
            .GroupBy(place => place.Id.Topic, StringComparer.Ordinal)
            .ToDictionary(topic => topic.Key, topic => topic.Min(place => place.Info.Replicas.Count), StringComparer.Ordinal);
        var candidates = factors.Keys.Where(topic => TopicKinds.SuggestedBy(topic).IsDerived());
        return
        [
            .. from topic in await admin.Configs.ClassifyAsync(candidates).IfAllowedAsync() ?? []
            let source = topic.Sources.Where(factors.ContainsKey).MaxBy(name => factors[name])
            where source is not null && factors[source] > factors[topic.Name]
            select new Finding.LessReplicatedThanSource(topic.Name, source, factors[source]),
        ];
    }
}
