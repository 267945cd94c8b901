using LogCluster.Core.Security;
using LogCluster.Standby.Runtime;

namespace LogCluster.Standby.Sources;

/// <summary>
/// Finds the selected topics that a Kafka source hides. Kafka lists only the topics that a user may describe, but rejects a request that
/// names a forbidden topic, whether it exists or not. Probing a name therefore reveals the permission, and a made-up name represents all
/// names that match a wildcard.
/// <para>
/// If the source denies by default, a probe of each include pattern detects a partial view. If it allows everything without an ACL, as
/// Amazon MSK does, only topics with an ACL can be hidden, so each resource name in the ACLs is probed too.
/// </para>
/// </summary>
internal sealed class HiddenTopics(StandbyContext node, SourceClient source)
{
    private const int NamesPerRequest = 500;

    private List<string> Wildcards => [.. source.State.Include.DefaultIfEmpty("*").Where(HasWildcard)];

    /// <summary>Throws <see cref="PermanentFailureException"/> unless the user may describe new topics that match a pattern.</summary>
    public async Task RequireListingAsync()
    {
        var probed = await source.DescribeAsync(Wildcards.ConvertAll(ProbeOf));
        if (probed.Topics.Exists(topic => topic.ErrorCode == ErrorCode.TopicAuthorizationFailed))
            throw new PermanentFailureException(
                "the source user may describe only some topics, so others could be omitted; "
                    + "grant DESCRIBE, or name its topics with --include"
            );
    }

    /// <summary>
    /// Returns an entry with a problem for each hidden topic, so that it neither counts as deleted nor is omitted silently. The entry of a
    /// hidden prefix has a wildcard in its name.
    /// </summary>
    public async Task<List<SavedTopic>> FindAsync(IEnumerable<string> listed)
    {
        var candidates = node.SelectedBy(source.State)
            .Select(topic => topic.Name)
            .Concat(source.State.Include.Where(pattern => !HasWildcard(pattern)))
            .Concat(await ListProtectedAsync())
            .Except(listed, StringComparer.Ordinal)
            .Where(name => source.State.Selects(ProbeOf(name)))
            .ToLookup(ProbeOf, StringComparer.Ordinal);
        var hidden = new List<SavedTopic>();
        foreach (var probes in candidates.Select(candidate => candidate.Key).Chunk(NamesPerRequest))
        {
            foreach (var topic in (await source.DescribeAsync(probes)).Topics)
            {
                var (name, error) = (candidates[topic.Name!].First(), topic.ErrorCode);
                var copy = TopicCopy.Of(name, node.Image);
                if (copy is null ? error == ErrorCode.TopicAuthorizationFailed : error != ErrorCode.UnknownTopicOrPartition)
                    hidden.Add(
                        new()
                        {
                            Name = name,
                            // Ids must be unique within a sync point, and Kafka withholds the real one.
                            Id = copy?.SourceId ?? new(ulong.MaxValue, (ulong)hidden.Count),
                            Problem = SourceClient.Explain(error, "DESCRIBE on the topic"),
                        }
                    );
            }
        }

        return hidden;
    }

    private static bool HasWildcard(string pattern) => pattern.Contains('*', StringComparison.Ordinal);

    private static string ProbeOf(string pattern) => pattern.Replace("*", "logcluster-probe", StringComparison.Ordinal).Replace('?', 'x');

    /// <summary>Returns the topic names in the source's ACLs. A prefix is completed with the end of each include pattern.</summary>
    private async Task<IEnumerable<string>> ListProtectedAsync()
    {
        var broker = source.AnyBroker;
        if (!(await source.VersionsOfAsync(broker)).ApiKeys.Exists(api => api.ApiKey == (short)ApiKey.DescribeAcls))
            return [];
        var response = await source.CallAsync(broker, new AclFilter(ResourceType.Topic).ToRequest(), version: 2);
        if (response.ErrorCode == ErrorCode.SecurityDisabled)
            return [];
        SourceClient.Check(response.ErrorCode, "DESCRIBE on the cluster");
        var endings = Wildcards.ConvertAll(pattern => pattern[pattern.IndexOf('*', StringComparison.Ordinal)..]);
        return from resource in response.Resources
            from ending in (PatternType)resource.PatternType == PatternType.Prefixed ? endings : [""]
            select resource.ResourceName + ending;
    }
}
