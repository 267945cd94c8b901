namespace LogCluster.Admin.Configs;

/// <summary>A topic that is not ordinary, with the topics whose messages it stores. Immutable.</summary>
public sealed record ClassifiedTopic(string Name, TopicKind Kind, IReadOnlyList<string> Sources)
{
    /// <summary>Classifies the topics in a list of settings that includes their <see cref="TopicKinds.MarkerKeys"/>.</summary>
    internal static List<ClassifiedTopic> From(IEnumerable<(string Topic, string Key, string Value)> settings) =>
        [
            .. from topic in settings.GroupBy(setting => setting.Topic, StringComparer.Ordinal)
            let values = topic
                .DistinctBy(one => one.Key, StringComparer.Ordinal)
                .ToDictionary(one => one.Key, one => one.Value, StringComparer.Ordinal)
            let kind = TopicKinds.Of(topic.Key, values)
            where kind != TopicKind.Ordinary
            select new ClassifiedTopic(topic.Key, kind, [.. TopicKinds.SourcesOf(topic.Key, values)]),
        ];
}
