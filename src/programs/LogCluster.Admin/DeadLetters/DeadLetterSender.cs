using LogCluster.Admin.Connections;
using LogCluster.Admin.Logs;
using LogCluster.Records;

namespace LogCluster.Admin.DeadLetters;

/// <summary>
/// Writes dead letters to their target topics in order. A rejected batch is bisected, so that invalid records do not block the others. Not
/// thread-safe; the caller disposes it.
/// </summary>
internal sealed class DeadLetterSender(Cluster cluster) : IDisposable
{
    /// <summary>The producer settings. They enable compression, because the original may have fit its topic only when compressed.</summary>
    private static readonly ProducerSettings Settings = new() { Codec = CompressionCodec.Gzip };

    private readonly Dictionary<string, TopicInfo> _topics = new(StringComparer.Ordinal);
    private readonly Dictionary<TopicPartition, PartitionProducer> _producers = [];
    private readonly Dictionary<string, KeyPlacement> _placements = new(StringComparer.Ordinal);
    private ProducerIdentity? _identity;

    /// <summary>A counter that selects the partition for records without a key.</summary>
    private int _callCount;

    /// <summary>
    /// Sends dead letters to their target topics, and returns those that were rejected. Throws <see cref="AdminException"/> for any other
    /// failure.
    /// </summary>
    public async Task<List<RefusedLetter>> SendAsync(List<DeadLetter> letters, Func<DeadLetter, string> targetOf)
    {
        _identity ??= await ProducerIdentity.RequestAsync(cluster);
        foreach (var name in letters.Select(targetOf).Where(name => !_topics.ContainsKey(name)))
        {
            _topics[name] = await cluster.RequireTopicAsync(name);
            _placements[name] = new(cluster, _topics[name]);
        }

        var (placed, unplaced) = (new List<(TopicPartition Target, DeadLetter Letter)>(), new List<RefusedLetter>());
        foreach (var letter in letters)
        {
            try
            {
                placed.Add((await PartitionOfAsync(letter, _topics[targetOf(letter)]), letter));
            }
            catch (AdminException e) when (e.Fault == AdminFault.KeyPartitionUnknown)
            {
                unplaced.Add(new(letter.Record.Partition, letter.Record.Offset, e.Message));
            }
        }

        var refused = await Task.WhenAll(
            placed.GroupBy(one => one.Target, one => one.Letter).Select(same => SendAsync(same.Key, [.. same]))
        );
        _callCount++;
        return [.. refused.SelectMany(some => some).Concat(unplaced).OrderBy(letter => letter.Offset)];
    }

    public void Dispose()
    {
        foreach (var producer in _producers.Values)
            producer.Dispose();
    }

    private async Task<List<RefusedLetter>> SendAsync(TopicPartition partition, List<DeadLetter> letters)
    {
        var producer = ProducerOf(partition);
        if (letters.Count == 1 || letters.Sum(letter => (long)letter.Record.SizeBytes) <= Settings.BatchBytes)
        {
            letters.ForEach(letter => Append(producer, letter));
            if (await producer.SendOrRefuseAsync() is not { } refusal)
                return [];
            if (letters is [{ Record: var alone }])
                return refusal.Error == ErrorCode.MessageTooLarge && await TryOtherCodecsAsync(partition, letters[0])
                    ? []
                    : [new(alone.Partition, alone.Offset, refusal.Message)];
        }

        var half = letters.Count / 2;
        return [.. await SendAsync(partition, letters[..half]), .. await SendAsync(partition, letters[half..])];
    }

    /// <summary>
    /// Retries an oversized dead letter uncompressed and then with zstd, because gzip enlarges random data and misses distant repetitions.
    /// The zstd codec comes last because some consumers cannot read it.
    /// </summary>
    private async Task<bool> TryOtherCodecsAsync(TopicPartition partition, DeadLetter letter) =>
        await TrySendAsync(partition, letter, CompressionCodec.None) || await TrySendAsync(partition, letter, CompressionCodec.Zstd);

    private async Task<bool> TrySendAsync(TopicPartition partition, DeadLetter letter, CompressionCodec codec)
    {
        using var producer = new PartitionProducer(
            cluster,
            partition,
            new() { Codec = codec },
            await ProducerIdentity.RequestAsync(cluster)
        );
        Append(producer, letter);
        return await producer.SendOrRefuseAsync() is null;
    }

    private void Append(PartitionProducer producer, DeadLetter letter)
    {
        var headers = letter
            .OwnHeaders.Where(header => DeadLetter.IsRedriven(header.Key))
            .Select(header => RecordHeader.Of(header.Key, header.Value));
        producer.Append(
            cluster.Time.WallClockMs(),
            letter.Record.Key,
            letter.Record.Value,
            [.. headers, RecordHeader.OfText(QueueHeaders.RedriveOf, letter.Record.Address)]
        );
    }

    private async ValueTask<TopicPartition> PartitionOfAsync(DeadLetter letter, TopicInfo topic)
    {
        if (topic.Name == letter.Topic && topic.Find(letter.Partition ?? -1) is { } origin)
            return new(topic.Name, origin.Partition);
        if (letter.Record.Key is { } key)
            return new(topic.Name, await _placements[topic.Name].FindAsync(key, isTombstone: letter.Record.Value is null));
        var led = topic.Partitions.Where(partition => partition.Leader != NodeId.None).ToList();
        return new(topic.Name, led.Count == 0 ? 0 : led[_callCount % led.Count].Partition);
    }

    private PartitionProducer ProducerOf(TopicPartition partition) =>
        _producers.TryGetValue(partition, out var known) ? known : _producers[partition] = new(cluster, partition, Settings, _identity);
}

/// <summary>The partition and offset of a dead letter that its target rejected, with the error message.</summary>
internal sealed record RefusedLetter(TopicPartition Partition, long Offset, string Reason);
