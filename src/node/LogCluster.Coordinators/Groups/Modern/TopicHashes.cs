using System.Buffers.Binary;
using System.IO.Hashing;
using System.Runtime.CompilerServices;
using System.Text;
using LogCluster.Metadata.Images;

namespace LogCluster.Coordinators.Groups.Modern;

/// <summary>
/// Computes the metadata hash of a group's topics (KIP-1101). The hash is part of the record format: a coordinator that computes another
/// value bumps the group epoch. It is XXH3 over little-endian numbers and UTF-16 strings. Thread-safe.
/// </summary>
internal static class TopicHashes
{
    private const byte FormatVersion = 0;

    /// <summary>
    /// Caches each topic's hash. Every group checks its topics after each metadata change, and hashing visits all replicas.
    /// </summary>
    private static readonly ConditionalWeakTable<TopicImage, CachedHash> Cache = [];

    /// <summary>Hashes the ids, names, partition counts and replica racks of the topics; 0 without topics.</summary>
    public static long Of(IReadOnlyCollection<TopicImage> topics, MetadataImage image)
    {
        if (topics.Count == 0)
            return 0;
        var hash = new XxHash3();
        foreach (var topic in topics.OrderBy(topic => topic.Name, StringComparer.Ordinal))
        {
            if (!Cache.TryGetValue(topic, out var cached) || !ReferenceEquals(cached.Brokers, image.Brokers))
            {
                cached = new(image.Brokers, HashTopic(topic, image));
                Cache.AddOrUpdate(topic, cached);
            }

            AppendInt64(hash, cached.Value);
        }

        return unchecked((long)hash.GetCurrentHashAsUInt64());
    }

    private static ulong HashTopic(TopicImage topic, MetadataImage image)
    {
        var hash = new XxHash3();
        hash.Append([FormatVersion]);
        AppendInt64(hash, topic.Id.High);
        AppendInt64(hash, topic.Id.Low);
        AppendString(hash, topic.Name);
        AppendInt32(hash, topic.Partitions.Count);
        foreach (var (index, partition) in topic.Partitions)
        {
            AppendInt32(hash, index);
            var racks = partition.Replicas.Select(replica => image.Brokers.GetValueOrDefault(replica)?.Rack).OfType<string>();
            foreach (var rack in racks.Order(StringComparer.Ordinal))
            {
                AppendInt32(hash, rack.Length);
                AppendString(hash, rack);
            }
        }

        return hash.GetCurrentHashAsUInt64();
    }

    private static void AppendString(XxHash3 hash, string text)
    {
        hash.Append(Encoding.Unicode.GetBytes(text));
        AppendInt32(hash, text.Length);
    }

    private static void AppendInt32(XxHash3 hash, int value)
    {
        Span<byte> bytes = stackalloc byte[sizeof(int)];
        BinaryPrimitives.WriteInt32LittleEndian(bytes, value);
        hash.Append(bytes);
    }

    private static void AppendInt64(XxHash3 hash, ulong value)
    {
        Span<byte> bytes = stackalloc byte[sizeof(ulong)];
        BinaryPrimitives.WriteUInt64LittleEndian(bytes, value);
        hash.Append(bytes);
    }

    /// <summary>The hash of a topic, with the broker registrations whose racks it includes.</summary>
    private sealed record CachedHash(object Brokers, ulong Value);
}
