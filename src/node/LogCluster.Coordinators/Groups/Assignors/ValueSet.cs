using LogCluster.Core;
using LogCluster.Metadata.Images;

namespace LogCluster.Coordinators.Groups.Assignors;

/// <summary>An immutable sorted set backed by an array. It has value equality, so records that contain it also compare by value.</summary>
internal sealed class ValueSet<T>(IEnumerable<T> items) : IReadOnlyCollection<T>, IEquatable<ValueSet<T>>
{
    private static readonly IComparer<T> Order = StringComparer.Ordinal as IComparer<T> ?? Comparer<T>.Default;

    public static readonly ValueSet<T> Empty = new([]);

    private readonly T[] _items = [.. items.Distinct().Order(Order)];

    public int Count => _items.Length;

    public bool Contains(T item) => Array.BinarySearch(_items, item, Order) >= 0;

    public ValueSet<T> Union(ValueSet<T>? other) =>
        other is null ? this
        : Count == 0 ? other
        : new(_items.Concat(other));

    public bool Equals(ValueSet<T>? other) => other is not null && (ReferenceEquals(this, other) || _items.SequenceEqual(other._items));

    public override bool Equals(object? obj) => Equals(obj as ValueSet<T>);

    public override int GetHashCode() => _items.Aggregate(0, HashCode.Combine);

    public IEnumerator<T> GetEnumerator() => _items.AsEnumerable().GetEnumerator();

    System.Collections.IEnumerator System.Collections.IEnumerable.GetEnumerator() => GetEnumerator();
}

/// <summary>Converts between the forms in which messages and records list partitions.</summary>
internal static class PartitionLists
{
    public static IEnumerable<TopicIdPartition> Of(Uuid topicId, IEnumerable<int> indexes) =>
        indexes.Select(index => new TopicIdPartition(topicId, index));

    public static List<T> ByTopic<T>(this IEnumerable<TopicIdPartition> partitions, Func<Uuid, List<int>, T> create) =>
        [
            .. partitions.GroupBy(
                partition => partition.TopicId,
                partition => partition.Partition,
                (id, indexes) => create(id, [.. indexes])
            ),
        ];

    /// <summary>Converts topic ids to topic names, omitting deleted topics.</summary>
    public static IEnumerable<TopicPartition> WithNames(this IEnumerable<TopicIdPartition> partitions, MetadataImage image) =>
        from partition in partitions
        let name = image.TopicNamesById.GetValueOrDefault(partition.TopicId)
        where name is not null
        select new TopicPartition(name, partition.Partition);

    /// <summary>Converts topic names to topic ids, omitting unknown topics.</summary>
    public static IEnumerable<TopicIdPartition> WithIds(this IEnumerable<TopicPartition> partitions, MetadataImage image) =>
        from partition in partitions
        let topic = image.FindTopic(partition.Topic)
        where topic is not null
        select new TopicIdPartition(topic.Id, partition.Partition);
}
