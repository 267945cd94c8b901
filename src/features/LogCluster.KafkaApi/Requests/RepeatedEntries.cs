using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Requests;

/// <summary>
/// Limits duplicate entries in read-only requests, because describing one group or partition may take megabytes or a log search. The first
/// few duplicates get results, as in Kafka, and the rest are removed. Every distinct resource still gets a result. Other APIs, such as
/// Metadata and DescribeGroups, already describe each resource once.
/// </summary>
internal static class RepeatedEntries
{
    private const int RepetitionsMax = 4;

    /// <summary>Removes excess duplicates from a request. Call it before authorization, because denied entries also get results.</summary>
    /// <param name="hasManyEntries">
    /// Whether the request is unusually large. Ordinary fetches are not checked, because they are too frequent.
    /// </param>
    public static void RemoveFrom(IMessage message, bool hasManyEntries)
    {
        switch (message)
        {
            case FetchRequest request when hasManyEntries:
                Remove(request.Topics, topic => topic.Partitions, (topic, one) => (topic.Topic, topic.TopicId, one.Partition));
                break;
            case DescribeProducersRequest request:
                Remove(request.Topics, topic => topic.PartitionIndexes, (topic, index) => (topic.Name, index));
                break;
            case DescribeConfigsRequest request:
                Remove(request.Resources, resource => (resource.ResourceType, resource.ResourceName));
                break;
            case OffsetFetchRequest request:
                Remove(request.Topics ?? [], topic => topic.PartitionIndexes, (topic, index) => (topic.Name, index));
                Remove(request.Groups, group => group.GroupId);
                foreach (var group in request.Groups)
                    Remove(group.Topics ?? [], topic => topic.PartitionIndexes, (topic, index) => (topic.Name, topic.TopicId, index));
                break;
            case ListOffsetsRequest request:
                // A node asks for the first records of many groups at once. FirstRecordSearch bounds that work.
                Remove(
                    request.Topics,
                    topic => topic.Partitions,
                    (topic, one) => (topic.Name, one.PartitionIndex, Math.Max(one.FromOffset, -1))
                );
                break;
        }
    }

    private static void Remove<TEntry, TKey>(List<TEntry> entries, Func<TEntry, TKey> keyOf) =>
        Remove([entries], list => list, (_, entry) => keyOf(entry));

    private static void Remove<TOwner, TEntry, TKey>(
        List<TOwner> owners,
        Func<TOwner, List<TEntry>> entriesOf,
        Func<TOwner, TEntry, TKey> keyOf
    )
    {
        if (owners.Sum(owner => entriesOf(owner).Count) <= RepetitionsMax)
            return;
        var seen = new HashSet<TKey>();
        var repetitions = 0;
        foreach (var owner in owners)
            entriesOf(owner).RemoveAll(entry => IsSurplus(keyOf(owner, entry)));

        bool IsSurplus(TKey key)
        {
            if (seen.Add(key))
                return false;
            repetitions++;
            return repetitions > RepetitionsMax;
        }
    }
}
