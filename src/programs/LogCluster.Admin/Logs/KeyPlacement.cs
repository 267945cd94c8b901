using LogCluster.Admin.Configs;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Topics;

namespace LogCluster.Admin.Logs;

/// <summary>
/// Chooses the partition for a key. Compaction works within a partition, and client libraries partition keys differently, so a compacted
/// topic is scanned once. Existing keys stay in their partition, and new keys use the partitioner that fits them. Other topics use their
/// <c>key.partitioner</c>. Not thread-safe.
/// </summary>
internal sealed class KeyPlacement(Cluster cluster, TopicInfo topic)
{
    private const string PolicyKey = "cleanup.policy";
    private const sbyte TopicSource = 1;

    /// <summary>The maximum number of records to scan for keys. A byte limit also applies.</summary>
    private const int ReadRecordsMax = 200_000;

    private const long ReadBytesMax = 64 << 20;

    private static readonly KeyHash Hash = new(0, 0);

    /// <summary>For each key hash, the partitions in which the key's last record is not a tombstone.</summary>
    private readonly Dictionary<UInt128, int[]> _holders = [];

    /// <summary>The partitioners consistent with all values scanned so far. The topic's own partitioner is preferred.</summary>
    private readonly List<UsualPartitioner> _fitting = [.. Enum.GetValues<UsualPartitioner>()];

    private Task<KeySettings>? _settings;
    private Task<Coverage>? _reading;

    private enum Coverage
    {
        Whole,
        Beginning,
        Denied,
    }

    /// <summary>
    /// Returns the partition for a key. Throws <see cref="AdminException"/> with <see cref="AdminFault.KeyPartitionUnknown"/> instead of
    /// guessing.
    /// </summary>
    public async ValueTask<int> FindAsync(byte[] key, bool isTombstone)
    {
        if (topic.Partitions.Count == 1)
            return 0;
        var (isCompacted, partitioner, isExplicit) = await (_settings ??= ReadSettingsAsync(cluster, topic.Name));
        // A user who may only write does not see the policy. Then a tombstone is the only sign of compaction.
        if (!(isCompacted ?? isTombstone))
            return UsualPartitions.Of(key, topic.Partitions.Count, partitioner);

        _reading ??= ReadAsync();
        var coverage = await _reading;
        return _holders.GetValueOrDefault(Hash.Compute(key), []) switch
        {
            [var only] => only,
            [_, ..] several => throw Unknown($"this key is in the partitions {string.Join(" and ", several.Order())}"),
            _ when coverage == Coverage.Denied => throw Unknown("you lack the read permission to find this key's partition"),
            _ when coverage == Coverage.Beginning && isTombstone => throw Unknown("the topic is too large to search for this key"),
            _ when isExplicit || _fitting.Contains(partitioner) => UsualPartitions.Of(key, topic.Partitions.Count, partitioner),
            _ when _fitting is [var fitting, ..] => UsualPartitions.Of(key, topic.Partitions.Count, fitting),
            _ => throw Unknown("this key was not found, and the other keys match no known partitioner"),
        };
    }

    /// <summary>Reads the settings that determine the partitions of a topic's keys.</summary>
    public static async Task<KeySettings> ReadSettingsAsync(Cluster cluster, string name)
    {
        var topic = ResourceName.Topic(name);
        var settings = await cluster
            .CallAnyAsync(any => ConfigClient.ReadAllAsync(any, topic, PolicyKey, TopicPartitioners.SettingKey))
            .IfAllowedAsync();
        var visible = settings
            ?? await cluster.CallAnyAsync(any => ConfigClient.ReadAllAsync(any, topic, TopicPartitioners.SettingKey)).IfAllowedAsync();
        var partitioner = visible?.Find(setting => setting.Name == TopicPartitioners.SettingKey);
        return new(
            settings?.Exists(setting =>
                setting is { Name: PolicyKey, Value: { } policy } && policy.Contains("compact", StringComparison.Ordinal)
            ),
            TopicPartitioners.Parse(partitioner?.Value) ?? UsualPartitioner.Murmur2,
            partitioner?.ConfigSource == TopicSource
        );
    }

    private async Task<Coverage> ReadAsync()
    {
        var (count, bytes) = (0, 0L);
        try
        {
            var fetcher = await new RecordClient(cluster, new OffsetClient(cluster)).OpenAsync(topic.Ids, isCommittedOnly: false);
            await foreach (var record in fetcher.ReadAsync(CancellationToken.None))
            {
                if (count == ReadRecordsMax || bytes >= ReadBytesMax)
                    return Coverage.Beginning;
                (count, bytes) = (count + 1, bytes + record.SizeBytes);
                if (record.Key is { } key)
                    Add(key, record.Partition.Partition, hasValue: record.Value is not null);
            }

            return Coverage.Whole;
        }
        catch (AdminException e) when (e.Error.IsDenial())
        {
            return Coverage.Denied;
        }
    }

    private void Add(byte[] key, int partition, bool hasValue)
    {
        var hash = Hash.Compute(key);
        var others = Array.FindAll(_holders.GetValueOrDefault(hash, []), holder => holder != partition);
        _holders[hash] = hasValue ? [.. others, partition] : others;
        // A tombstone may be one that has missed its key.
        if (hasValue)
            _fitting.RemoveAll(partitioner => UsualPartitions.Of(key, topic.Partitions.Count, partitioner) != partition);
    }

    private AdminException Unknown(string reason) =>
        new($"In {topic.Name} a record replaces a key only within its partition, and {reason}.", AdminFault.KeyPartitionUnknown);
}

/// <summary>The topic settings that determine the partition of a key.</summary>
/// <param name="IsCompacted">Null if the user may not read the settings.</param>
/// <param name="IsExplicit">Whether an operator has set the partitioner.</param>
internal sealed record KeySettings(bool? IsCompacted, UsualPartitioner Partitioner, bool IsExplicit);
