using System.Collections.Immutable;
using LogCluster.Protocol.MetadataRecords;
using static LogCluster.Protocol.MetadataRecords.NoOpRecord;

namespace LogCluster.Metadata.Images;

/// <summary>
/// Stores where the logs of the latest deleted topics ended, so that a recreated or restored topic does not reuse their offsets. An entry
/// is written just before the deletion, so its topic may still exist. Immutable; callers must not modify the entries.
/// </summary>
/// <param name="Topics">The entries, oldest first.</param>
public sealed record DeletedTopicImage(ImmutableList<DeletedTopic> Topics)
{
    /// <summary>
    /// The end offset of a partition whose replicas were all unavailable at the deletion. Every negative value in an entry has that
    /// meaning, and its bitwise complement is a lower bound of the end.
    /// </summary>
    public const long UnknownOffset = -1;

    /// <summary>The limits of the list, which keep it below two megabytes. The newest entry is retained whatever its size.</summary>
    private const int TopicsMax = 1_000;
    private const int PartitionsMax = 100_000;

    public static DeletedTopicImage Empty { get; } = new([]);

    /// <summary>Returns the last deleted topic of this name; null if none is stored.</summary>
    public DeletedTopic? FindLast(string name) => Topics.FindLast(topic => topic.Name == name);

    /// <summary>Adds or replaces an entry. Beyond the limits, discards the oldest entries, first those without readers.</summary>
    internal DeletedTopicImage With(DeletedTopic added)
    {
        var topics = Topics.RemoveAll(topic => topic.TopicId == added.TopicId);
        while (topics.Count >= TopicsMax || (!topics.IsEmpty && topics.Append(added).Sum(topic => topic.EndOffsets.Count) > PartitionsMax))
        {
            var index = Math.Max(0, topics.FindIndex(topic => !topic.HadReaders));
            // An earlier topic of that name must not become the last one.
            var discarded = topics.GetRange(0, index + 1).FindAll(topic => topic.Name == topics[index].Name);
            topics = topics.RemoveRange(discarded);
        }

        return new(topics.Add(added));
    }

    /// <summary>Returns the records that recreate these entries in a snapshot.</summary>
    internal IEnumerable<IMetadataRecord> Records() => Topics.Select(topic => new NoOpRecord { DeletedTopics = [topic] });
}
