using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Rules;

namespace LogCluster.Metadata.Controllers;

/// <summary>Validates the graph of exchanges, targets and sources while one request changes it, to prevent routing cycles.</summary>
internal sealed class ExchangeGraph(MetadataImage image)
{
    private readonly Dictionary<string, List<string>> _added = new(StringComparer.Ordinal);

    /// <summary>The exchanges that use each topic as their source. Built lazily, so only requests about exchanges pay for it.</summary>
    private ILookup<string?, string> Readers =>
        field ??= image
            .Configs.Keys.Where(resource => image.SourceOf(resource) is not null)
            .ToLookup(resource => image.SourceOf(resource)?.Topic, resource => resource.Name, StringComparer.Ordinal);

    /// <summary>
    /// Validates a topic's new settings, and adds them to the graph. Returns INVALID_CONFIG if they are invalid; otherwise null.
    /// </summary>
    public Fault? Add(string topic, IReadOnlyDictionary<string, string> values)
    {
        var isExchange = values.ContainsKey(TopicKinds.ExchangeTypeKey);
        if (
            image.FindTopic(topic) is not null
            && isExchange != image.ConfigsOf(ConfigResource.Topic(topic)).ContainsKey(TopicKinds.ExchangeTypeKey)
        )
            return Invalid(
                isExchange
                    ? "Only a new topic can become an exchange."
                    : "An exchange cannot become an ordinary topic, because its pending messages would be lost."
            );
        if (!isExchange)
            return null;
        if (
            image.FindTopic(topic) is not null
            && values.GetValueOrDefault(ExchangeSource.Key)
                != image.ConfigsOf(ConfigResource.Topic(topic)).GetValueOrDefault(ExchangeSource.Key)
        )
            return Invalid($"{ExchangeSource.Key} cannot change after the exchange was created.");
        var targets = TargetsIn(values).ToList();
        if (targets.Append(topic).FirstOrDefault(name => TopicNames.FaultOf(name) is not null || name == TopicNames.Metadata) is { } bad)
            return Invalid($"'{Excerpt.Of(bad)}' is not the name of an ordinary topic.");
        if (image.RoleOf(topic).System is not null)
            return Invalid($"'{topic}' is not the name of an ordinary topic.");
        var added = targets.Except(TargetsIn(image.ConfigsOf(ConfigResource.Topic(topic))), StringComparer.Ordinal);
        if (
            added.Select(name => image.RoleOf(name).Refuses(TopicOperation.ReceiveFromExchange)).FirstOrDefault(one => one is not null) is
            { } refusal
        )
            return refusal;
        var seen = new HashSet<string>(StringComparer.Ordinal);
        if (targets.Find(target => Reaches(target, topic, seen)) is { } circular)
            return Invalid($"That would be a cycle: records for {circular} would come back to {topic}.");
        if (image.FindTopic(topic) is null && ExchangeSource.Parse(values.GetValueOrDefault(ExchangeSource.Key)) is { } source)
        {
            // Reuse the visited set, so that the search includes everything reachable from the targets.
            if (Reaches(topic, source.Topic, seen))
                return Invalid($"That would be a cycle: records from the source {source.Topic} would come back to it.");
            Connect(source.Topic, [topic]);
        }

        Connect(topic, targets);
        return null;
    }

    private void Connect(string from, List<string> to)
    {
        if (!_added.TryAdd(from, to))
            _added[from].AddRange(to);
    }

    private bool Reaches(string from, string to, HashSet<string> seen)
    {
        for (var open = new Stack<string>([from]); open.Count > 0; )
        {
            var topic = open.Pop();
            if (!seen.Add(topic))
                continue;
            // The former targets count too, because their change may still be refused.
            foreach (
                var target in TargetsIn(image.ConfigsOf(ConfigResource.Topic(topic)))
                    .Concat(Readers[topic])
                    .Concat(_added.GetValueOrDefault(topic, []))
            )
                open.Push(target);
        }

        return seen.Contains(to);
    }

    private static IEnumerable<string> TargetsIn(IReadOnlyDictionary<string, string> values) =>
        values.SelectMany(pair => ExchangeSettings.TargetsOf(pair.Key, pair.Value));

    private static Fault Invalid(string message) => new(ErrorCode.InvalidConfig, message);
}
