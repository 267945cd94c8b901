using System.Globalization;
using LogCluster.Core.Wire;
using LogCluster.Tiering.Segments;

namespace LogCluster.Tiering.Objects;

/// <summary>
/// Builds the keys of a segment's three objects in the layout of Aiven's Kafka plugin: <c>PREFIX
/// TOPIC-TOPICID/PARTITION/OFFSET-SEGMENTID</c> plus a suffix. The custom metadata of a segment may replace the prefix or the rest; it is a
/// section of tagged fields. Immutable.
/// </summary>
/// <param name="copyId">Set in a cluster that was restored from another one. The keys name no cluster, so it needs its own prefix.</param>
public sealed class SegmentKeys(string prefix, string? copyId)
{
    public const string Log = ".log";
    public const string Indexes = ".indexes";
    public const string Manifest = ".rsm-manifest";

    private const int PrefixTag = 1;
    private const int NameTag = 2;

    /// <summary>
    /// The longest topic name used in a key. With the topic id, a longer name exceeds the 255-character limit of directories and MinIO.
    /// </summary>
    private const int TopicLengthMax = 232;
    private const int ShortTopicLength = 32;

    /// <summary>Returns the key of a marker object. It contains the id, so clusters that share a prefix have separate markers.</summary>
    public string MarkerOf(string storeId) => $"{prefix}logcluster-store-{storeId}";

    /// <summary>
    /// Returns whether a topic's new segments use object keys that differ from the defaults of Aiven's tiered storage plugin.
    /// </summary>
    public bool OverridesKeysOf(string topic) => CopyPrefix is not null || topic.Length > TopicLengthMax;

    private string? CopyPrefix => string.IsNullOrEmpty(copyId) ? null : $"{prefix}copy-{copyId}/";

    /// <summary>Returns the custom metadata for a new segment, or null if it uses the default keys.</summary>
    public byte[]? NewCustomMetadata(RemoteSegment segment)
    {
        var topic = segment.Partition.Topic;
        List<(int Tag, string? Value)> fields =
        [
            (PrefixTag, CopyPrefix),
            (NameTag, topic.Length > TopicLengthMax ? NameOf(segment, topic[..ShortTopicLength]) : null),
        ];
        fields.RemoveAll(field => field.Value is null);
        if (fields is [])
            return null;
        using var writer = new WireWriter();
        writer.WriteUnsignedVarint((uint)fields.Count);
        foreach (var (tag, value) in fields)
        {
            var start = writer.BeginTag(tag);
            writer.WriteCompactString(value!);
            writer.EndTag(start);
        }

        return writer.WrittenSpan.ToArray();
    }

    /// <summary>
    /// Returns whether this cluster uploaded the segment. The source cluster may still need the objects of an inherited segment.
    /// </summary>
    public bool IsOwn(RemoteSegment segment) =>
        CopyPrefix is null || FieldOf(segment, PrefixTag)?.EndsWith($"copy-{copyId}/", StringComparison.Ordinal) == true;

    public string Of(RemoteSegment segment, string ending) =>
        (FieldOf(segment, PrefixTag) ?? prefix) + (FieldOf(segment, NameTag) ?? NameOf(segment, segment.Partition.Topic)) + ending;

    private static string NameOf(RemoteSegment segment, string topic)
    {
        var id = segment.Partition.Id;
        return string.Create(CultureInfo.InvariantCulture, $"{topic}-{id.TopicId}/{id.Partition}/{segment.StartOffset:D20}-{segment.Id}");
    }

    private static string? FieldOf(RemoteSegment segment, int tag)
    {
        if (segment.CustomMetadata is not { Length: > 0 } bytes)
            return null;
        var section = new WireReader(bytes);
        if (section.ReadUnknownTags()?.Find(field => field.Tag == tag) is not { Data.IsEmpty: false } found)
            return null;
        var value = new WireReader(found.Data);
        return value.ReadCompactNullableString();
    }
}
