using LogCluster.Admin.Connections;
using LogCluster.Networking;
using LogCluster.Protocol;
using LogCluster.Records;

namespace LogCluster.Admin.Health;

/// <summary>
/// Verifies that a partition's replicas have identical batches below the high watermark. For a compacted topic, it compares only records
/// present on several replicas, because they compact at different times. Single use.
/// </summary>
public sealed class ReplicaComparison(Cluster cluster, PartitionPlace place, bool isCompacted)
{
    /// <summary>Whether the topic stores an AMQP queue, whose replicas may be empty after running low on disk space.</summary>
    public bool IsOfQueue { get; init; }

    /// <summary>The number of batches or records compared, each present on at least two replicas.</summary>
    public long ComparedCount { get; private set; }

    /// <summary>The offsets to compare; null until the first offsets of all replicas are known.</summary>
    public ComparedRange? Range { get; private set; }

    /// <summary>Returns the first difference, or null if there is none.</summary>
    /// <param name="endOffset">The high watermark of the leader.</param>
    public async Task<string?> RunAsync(long startOffset, long endOffset, CancellationToken cancellation)
    {
        var replicas = place
            .Info.Replicas.Select(id => new ReplicaReader(cluster, new NodeId(id), place.Id, endOffset, isCompacted))
            .ToList();
        try
        {
            var starts = await Task.WhenAll(replicas.Select(replica => replica.BeginAsync(startOffset)));
            Range = new ComparedRange([.. replicas.Zip(starts, (replica, start) => (replica.Broker, start))], startOffset, endOffset);
            if (Range.Fault is { } fault && !IsOfQueue)
                return fault;
            foreach (var replica in replicas)
                replica.SkipTo(Range.From);
            while (true)
            {
                cancellation.ThrowIfCancellationRequested();
                foreach (var replica in replicas)
                    await replica.FillAsync();
                var next = replicas.Where(replica => replica.Next is not null).ToList();
                if (next.Count == 0)
                    return null;
                var first = next.MinBy(replica => replica.Next!.Value.Offset)!;
                var same = next.Where(replica => replica.Next!.Value.Offset == first.Next!.Value.Offset).ToList();
                if (same.Find(replica => replica.Next != first.Next) is { } other)
                    return $"replicas {first.Broker} and {other.Broker} differ at offset {first.Next!.Value.Offset}";
                if (!isCompacted && replicas.Find(replica => !same.Contains(replica)) is { } lacking)
                    return $"replica {lacking.Broker} lacks offset {first.Next!.Value.Offset}, which replica {first.Broker} has";
                ComparedCount += same.Count > 1 ? 1 : 0;
                same.ForEach(replica => replica.Take());
            }
        }
        catch (Exception e) when (e is IOException or AdminException)
        {
            return e.Message.TrimEnd('.');
        }
    }
}

/// <summary>The fingerprint of a batch or record, used to compare it across replicas.</summary>
internal readonly record struct ReplicaEntry(long Offset, long LastOffset, int LeaderEpoch, uint Checksum);

/// <summary>Fetches directly from one replica of a partition, as a consumer, for a single comparison.</summary>
internal sealed class ReplicaReader(Cluster cluster, NodeId broker, TopicPartition partition, long endOffset, bool byRecord)
{
    /// <summary>The last version that identifies topics by name. A follower serves consumers from version 11 on (KIP-392).</summary>
    private const short VersionMax = 12;

    private const int FetchBytes = 4 << 20;

    /// <summary>The maximum number of empty fetches to tolerate. A follower learns the high watermark with its next fetch.</summary>
    private const int EmptyFetchesMax = 10;

    private static readonly TimeSpan EmptyPause = TimeSpan.FromMilliseconds(200);

    private readonly Queue<ReplicaEntry> _entries = new();
    private long _position;

    public NodeId Broker => broker;

    /// <summary>The next entry of the replica; null at its end.</summary>
    public ReplicaEntry? Next => _entries.TryPeek(out var next) ? next : null;

    public void Take() => _entries.Dequeue();

    /// <summary>
    /// Positions the reader at the replica's first available offset at or after <c>startOffset</c>, and returns that offset.
    /// </summary>
    public async Task<long> BeginAsync(long startOffset)
    {
        var (low, high) = (startOffset, endOffset);
        if (await HasAsync(low))
            return _position = low;
        while (high - low > 1)
        {
            var middle = low + ((high - low) / 2);
            if (await HasAsync(middle))
                high = middle;
            else
                low = middle;
        }

        return _position = high;
    }

    private async Task<bool> HasAsync(long offset)
    {
        using var response = await FetchAsync(offset, bytesMax: 1);
        return response.Body.Responses is not [{ Partitions: [{ ErrorCode: ErrorCode.OffsetOutOfRange }] }];
    }

    public void SkipTo(long offset) => _position = offset;

    /// <summary>Fetches more entries if none are buffered. Throws <see cref="AdminException"/> for damage.</summary>
    public async Task FillAsync()
    {
        for (var empty = 0; _entries.Count == 0 && _position < endOffset; )
        {
            using var response = await FetchAsync(_position, FetchBytes);
            var answer = response.Body.Responses is [{ Partitions: [var only] }]
                ? only
                : throw new AdminException($"replica {broker} did not respond");
            if (answer.ErrorCode != ErrorCode.None)
                throw new AdminException($"replica {broker} cannot read offset {_position}: {answer.ErrorCode.Describe()}");
            var before = _position;
            foreach (var batch in new RecordBatchEnumerator(answer.Records.Memory.Span))
                Add(batch);
            if (_position > before)
                continue;
            empty++;
            if (empty > EmptyFetchesMax)
                throw new AdminException($"replica {broker} ends at offset {_position}, before the high watermark {endOffset}");
            await Task.Delay(EmptyPause, cluster.Time);
        }
    }

    private void Add(in RecordBatchView batch)
    {
        if (!batch.IsCrcValid())
            throw new AdminException($"the batch at offset {batch.BaseOffset} of replica {broker} is damaged: its checksum is wrong");
        if (batch.BaseOffset >= endOffset || batch.LastOffset < _position)
            return;
        if (!byRecord)
            _entries.Enqueue(new ReplicaEntry(batch.BaseOffset, batch.LastOffset, batch.Header.LeaderEpoch.Value, batch.Header.Crc));
        else if (!batch.Header.IsControl)
            AddRecords(batch);
        _position = batch.Header.NextOffset;
    }

    private void AddRecords(in RecordBatchView batch)
    {
        using var records = new RecordReader(batch);
        while (records.MoveNext())
        {
            var record = records.Current;
            if (record.Offset < _position)
                continue;
            var checksum = unchecked((Crc32C.Compute(record.Key.Span) * 31) + Crc32C.Compute(record.Value.Span));
            _entries.Enqueue(new ReplicaEntry(record.Offset, record.Offset, batch.Header.LeaderEpoch.Value, checksum));
        }
    }

    private async Task<BrokerResponse<FetchResponse>> FetchAsync(long offset, int bytesMax)
    {
        var connection = await cluster.ConnectAsync(broker);
        var request = new FetchRequest
        {
            MinBytes = 1,
            Topics =
            [
                new()
                {
                    Topic = partition.Topic,
                    Partitions =
                    [
                        new()
                        {
                            Partition = partition.Partition,
                            FetchOffset = offset,
                            PartitionMaxBytes = bytesMax,
                        },
                    ],
                },
            ],
        };
        return await connection.SendAsync(request, VersionMax, cluster.Timeout);
    }
}
