using System.Runtime.CompilerServices;
using LogCluster.Admin.Connections;
using LogCluster.Networking;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Records;

namespace LogCluster.Admin.Logs;

/// <summary>
/// Reads partitions from their leaders, from the given positions up to the given ends or forever. Positions advance with the records that
/// were returned. Used by one caller at a time.
/// </summary>
public sealed class RecordFetcher(Cluster cluster, FetchSettings settings)
{
    /// <summary>
    /// The last version that identifies topics by name. A topic that was recreated is then simply read from its new start.
    /// </summary>
    private const short VersionMax = 12;

    /// <summary>The next offset of each partition.</summary>
    public SortedDictionary<TopicPartition, long> Positions { get; } = [];

    /// <summary>The offset after the last requested record. A partition without an entry has no end.</summary>
    public SortedDictionary<TopicPartition, long> Ends { get; } = [];

    /// <summary>
    /// Whether the fetcher may peek at an AMQP queue. A user without READ on its topic then receives only ready and unacknowledged
    /// messages.
    /// </summary>
    internal bool MayPeek { get; set; }

    /// <summary>Returns records in order within each partition. Ends when every partition has reached its end.</summary>
    public async IAsyncEnumerable<ConsumedRecord> ReadAsync([EnumeratorCancellation] CancellationToken cancellation)
    {
        var records = new List<ConsumedRecord>();
        while (Open() is { Count: > 0 })
        {
            try
            {
                await ReadNextAsync((id, batch, _) => TryCollectBatch(id, batch, records), cancellation);
            }
            finally
            {
                ReleaseResponses();
            }

            foreach (var record in records)
            {
                // The position advances first with each record, so that a caller that stops early can continue from there.
                Positions[record.Partition] = record.Offset + 1;
                yield return record;
            }

            records.Clear();
            Advance();
        }
    }

    /// <summary>
    /// Like <see cref="ReadAsync"/>, but returns whole batches without copying their records. Positions advance only after all batches of a
    /// fetch, and the cluster's throttle does not count decompression.
    /// </summary>
    public async IAsyncEnumerable<FetchedBatch> ReadBatchesAsync([EnumeratorCancellation] CancellationToken cancellation)
    {
        var batches = new List<FetchedBatch>();
        while (Open() is { Count: > 0 })
        {
            try
            {
                await ReadNextAsync(Add, cancellation);
                foreach (var batch in batches)
                    yield return batch;
            }
            finally
            {
                ReleaseResponses();
            }

            batches.Clear();
            Advance();
        }

        bool Add(TopicPartition id, RecordBatchView batch, ReadOnlyMemory<byte> bytes)
        {
            batches.Add(new(id, bytes, Positions[id], Ends.GetValueOrDefault(id, long.MaxValue)));
            return true;
        }
    }

    /// <summary>Receives a visible batch. Returns false to stop reading its partition in this fetch.</summary>
    private delegate bool BatchCollector(TopicPartition id, RecordBatchView batch, ReadOnlyMemory<byte> bytes);

    private Task ReadNextAsync(BatchCollector collect, CancellationToken cancellation)
    {
        _keptBytes = 0;
        // The topic of a queue has one partition.
        return MayPeek && Open().FindAll(id => id.Partition == 0 && !_fetchable.Contains(id)) is [var queue, ..]
            ? cluster.Leaders.ForEachAsync([queue], (broker, _) => PeekAsync(broker, queue, collect, cancellation))
            : FetchAsync(collect, cancellation);
    }

    /// <summary>Moves the positions past the batches that were read, and then reports any damage behind them.</summary>
    private void Advance()
    {
        foreach (var (partition, next) in _readTo)
            Positions[partition] = Math.Max(Positions[partition], next);
        _readTo.Clear();
        if (_damage is not null)
            throw _damage;
    }

    private void ReleaseResponses()
    {
        lock (_lock)
        {
            _responses.ForEach(response => response.Dispose());
            _responses.Clear();
        }
    }

    /// <summary>Serializes the responses of different leaders.</summary>
    private readonly Lock _lock = new();

    /// <summary>The responses of the current fetch, which contain its batches.</summary>
    private readonly List<BrokerResponse<FetchResponse>> _responses = [];

    /// <summary>The error to throw once the records before the damage have been returned.</summary>
    private AdminException? _damage;

    /// <summary>
    /// The size of the records that the current fetch has buffered. <c>_workBytes</c> is the total cost of the current response.
    /// </summary>
    private long _keptBytes;
    private long _workBytes;

    private bool IsFull => cluster.Throttle is not null && _keptBytes > ReadThrottle.KeptBytesMax;

    /// <summary>The offsets after the last batch read, including batches without a visible record.</summary>
    private readonly SortedDictionary<TopicPartition, long> _readTo = [];

    /// <summary>The partitions for which the leader has declined a peek.</summary>
    private readonly HashSet<TopicPartition> _fetchable = [];

    private List<TopicPartition> Open() =>
        [
            .. Positions
                .Where(position => !Ends.TryGetValue(position.Key, out var end) || position.Value < end)
                .Select(position => position.Key),
        ];

    /// <summary>Reads the next messages of a queue from its leader. Returns the partition if the call must be retried.</summary>
    private async Task<IReadOnlyList<(TopicPartition Partition, ErrorCode Error)>> PeekAsync(
        BrokerConnection broker,
        TopicPartition id,
        BatchCollector collect,
        CancellationToken cancellation
    )
    {
        var request = new PeekQueueRequest
        {
            Topic = id.Topic,
            Partition = id.Partition,
            Offset = Positions[id],
        };
        var result = await broker.Rpc.CallAsync(RpcCalls.PeekQueue, request).WaitAsync(cancellation);
        if (result.Code.IsRetriable())
            return [(id, result.Code)];
        if (result.Code == ErrorCode.UnsupportedVersion || result.Response is { UsesFetch: true })
        {
            _fetchable.Add(id);
            return [];
        }

        if (!result.IsSuccess)
            throw new AdminException($"AMQP: {result.Error.Message ?? result.Code.Describe()}.") { Error = result.Code };
        CollectPartition(id, new() { Records = new(result.Response.Batches) }, collect);
        if (!IsFull)
            _readTo[id] = Math.Min(result.Response.NextOffset, Ends.GetValueOrDefault(id, long.MaxValue));
        return [];
    }

    /// <summary>Sends one fetch to each leader, or to <c>FetchSettings.Replica</c> if set.</summary>
    private async Task FetchAsync(BatchCollector collect, CancellationToken cancellation)
    {
        if (settings.Replica is not { } replica)
        {
            await cluster.Leaders.ForEachAsync(Open(), CallAsync);
            return;
        }

        var failed = await CallAsync(await cluster.ConnectAsync(replica), Open());
        if (failed is [var (partition, error), ..])
            throw new AdminException($"{partition} on broker {replica}: {error.Describe()}.");

        async Task<IReadOnlyList<(TopicPartition Partition, ErrorCode Error)>> CallAsync(
            BrokerConnection broker,
            IReadOnlyList<TopicPartition> partitions
        )
        {
            cancellation.ThrowIfCancellationRequested();
            var waiting = broker.SendAsync(
                Request(partitions),
                VersionMax,
                cluster.Timeout + TimeSpan.FromMilliseconds(settings.MaxWaitMs)
            );
            var response = await waiting.WaitAsync(cancellation);
            lock (_lock)
                _responses.Add(response);
            if (cluster.Throttle is not { } throttle)
                return await StopAtLossAsync(broker, Collect(response, collect));
            List<(TopicPartition, ErrorCode)> retries = [];
            await throttle.RunAsync(
                () =>
                {
                    _workBytes = 0;
                    retries = Collect(response, collect);
                    return _workBytes;
                },
                cancellation
            );
            return await StopAtLossAsync(broker, retries);
        }
    }

    /// <summary>
    /// Stops reading if a storage error was caused by lost tiered storage objects. Otherwise, or without DESCRIBE on the cluster, returns
    /// the partitions to retry.
    /// </summary>
    private async Task<List<(TopicPartition, ErrorCode)>> StopAtLossAsync(
        BrokerConnection broker,
        List<(TopicPartition, ErrorCode)> retries
    )
    {
        var failed = retries.Where(retry => retry is (_, ErrorCode.KafkaStorageError)).Select(retry => retry.Item1).ToList();
        if (failed.Count == 0)
            return retries;
        var request = new DescribeLogDirsRequest { Topics = [] };
        foreach (var (name, indexes) in failed.ByTopic())
            request.Topics.Add(new() { Topic = name, Partitions = indexes });
        try
        {
            using var response = await broker.SendAsync(request);
            var losses =
                from topic in response.Body.Results.SelectMany(directory => directory.Topics)
                from log in topic.Partitions
                let id = new TopicPartition(topic.Name, log.PartitionIndex)
                where failed.Contains(id) && Positions[id] < log.LostEndOffset
                select new AdminException($"{id}: {log.BucketProblem}");
            if (losses.FirstOrDefault() is { } loss)
                _damage ??= loss;
        }
        catch (Exception e) when (e is AdminException or IOException or TimeoutException)
        {
            // Retrying the whole fetch would duplicate the records that were already collected.
        }

        return _damage is null ? retries : [];
    }

    private List<(TopicPartition, ErrorCode)> Collect(BrokerResponse<FetchResponse> response, BatchCollector collect)
    {
        var retries = new List<(TopicPartition, ErrorCode)>();
        response.Body.ErrorCode.ThrowIfError("Fetch");
        lock (_lock)
        {
            foreach (var topic in response.Body.Responses)
            {
                foreach (var partition in topic.Partitions)
                {
                    var id = new TopicPartition(topic.Topic, partition.PartitionIndex);
                    if (partition.ErrorCode == ErrorCode.KafkaStorageError && settings.SkipsFailedStorage)
                        Ends[id] = Positions[id];
                    else if (partition.ErrorCode.IsRetriable() && partition.ErrorCode != ErrorCode.CorruptMessage)
                        retries.Add((id, partition.ErrorCode));
                    else if (partition.ErrorCode == ErrorCode.OffsetOutOfRange)
                        throw new AdminException(
                            $"{id} does not have offset {Positions[id]}: "
                                + $"its log is from {partition.LogStartOffset} to {partition.HighWatermark} (OFFSET_OUT_OF_RANGE)."
                        );
                    else if (partition.ErrorCode == ErrorCode.CorruptMessage)
                        _damage ??=
                            partition.OffsetAfterDamage > Positions[id]
                                ? Damaged(id, Positions[id], "its checksum or its header is wrong", partition.OffsetAfterDamage)
                                : new AdminException(
                                    $"{id}: the log of its leader is damaged at offset {Positions[id]}.",
                                    AdminFault.DamagedRecords
                                );
                    else
                        CollectPartition(id, partition, collect);
                }
            }
        }

        return retries;
    }

    private void CollectPartition(TopicPartition id, FetchResponse.PartitionData partition, BatchCollector collect)
    {
        partition.ErrorCode.ThrowIfError($"{id} at offset {Positions[id]}");
        // Only leaders say where a log ends.
        if (settings.Replica is not null)
            Ends[id] = partition.HighWatermark;
        if (partition.Records.IsNull)
            return;
        _workBytes += partition.Records.Length;
        var aborted = new AbortedBatches(
            settings.IsCommittedOnly ? partition.AbortedTransactions?.Select(one => (one.ProducerId, one.FirstOffset)) : null
        );
        var batches = new RecordBatchEnumerator(partition.Records.Memory.Span);
        while (batches.MoveNext())
        {
            var batch = batches.Current;
            if (Ends.TryGetValue(id, out var end) && batch.BaseOffset >= end)
            {
                _readTo[id] = end;
                return;
            }

            if (!batch.IsCrcValid())
            {
                // The damage may be in the number of records, so the next batch says better where it starts.
                var (offset, next) = (batch.BaseOffset, batch.Header.NextOffset);
                _damage ??= Damaged(id, offset, "its checksum is wrong", batches.MoveNext() ? batches.Current.BaseOffset : next);
                return;
            }

            var isAborted = aborted.Hides(batch);
            if (!isAborted && !batch.Header.IsControl)
            {
                var isWhole = collect(id, batch, partition.Records.Memory[(batches.Position - batch.SizeBytes)..batches.Position]);
                if (!isWhole)
                    return;
            }

            _readTo[id] = batch.Header.NextOffset;
        }

        if (batches.Status is BatchReadStatus.Corrupt or BatchReadStatus.UnsupportedMagic)
            _damage ??= new AdminException(
                $"{id}: there is no record batch at offset {_readTo.GetValueOrDefault(id, Positions[id])}.",
                AdminFault.DamagedRecords
            );
    }

    private static AdminException Damaged(TopicPartition id, long offset, string fault, long next) =>
        new($"{id}: the batch at offset {offset} is damaged: {fault}.", AdminFault.DamagedRecords) { NextReadable = (id, next) };

    /// <summary>Returns the error for a batch whose records cannot be read; null without a fault.</summary>
    internal static AdminException? DamageOf(TopicPartition id, in RecordBatchHeader batch, RecordFault fault) =>
        fault == RecordFault.None ? null : Damaged(id, batch.BaseOffset, fault.Describe().TrimEnd('.'), batch.NextOffset);

    /// <summary>Copies the records of a batch. Returns false if it is damaged, or its rest has to wait for the next fetch.</summary>
    private bool TryCollectBatch(TopicPartition id, in RecordBatchView batch, List<ConsumedRecord> records)
    {
        var end = Ends.GetValueOrDefault(id, long.MaxValue);
        if (IsFull)
            return false;
        using var reader = new RecordReader(batch);
        for (var charged = 0L; reader.MoveNext(); charged = reader.ProducedBytes)
        {
            // Skipped records are decompressed, too.
            _workBytes += reader.ProducedBytes - charged + ReadThrottle.RecordOverheadBytes;
            if (IsFull)
                return false;
            if (reader.Current.Offset < Positions[id] || reader.Current.Offset >= end)
                continue;
            var record = ConsumedRecord.From(id, batch.Header, reader.Current);
            records.Add(record);
            var headerBytes = record.Headers.Count * (long)ReadThrottle.RecordOverheadBytes;
            _workBytes += headerBytes;
            _keptBytes += record.SizeBytes + headerBytes + ReadThrottle.RecordOverheadBytes;
        }

        _damage ??= DamageOf(id, batch.Header, reader.Fault);
        return reader.Fault == RecordFault.None;
    }

    private FetchRequest Request(IReadOnlyList<TopicPartition> partitions) =>
        new()
        {
            MaxWaitMs = settings.MaxWaitMs,
            MinBytes = 1,
            WantsBucketErrors = true,
            MaxBytes = cluster.Throttle is null ? settings.ResponseBytesMax : ReadThrottle.ResponseBytesMax,
            IsolationLevel = (sbyte)(settings.IsCommittedOnly ? 1 : 0),
            Topics = TopicsOf(partitions, Positions, settings.PartitionBytesMax),
        };

    /// <summary>Lists partitions for a Fetch request, each from its position on.</summary>
    internal static List<FetchRequest.FetchTopic> TopicsOf(
        IEnumerable<TopicPartition> partitions,
        IReadOnlyDictionary<TopicPartition, long> positions,
        int bytesMax
    )
    {
        var topics = new List<FetchRequest.FetchTopic>();
        foreach (var (topic, indexes) in partitions.ByTopic())
        {
            topics.Add(new() { Topic = topic });
            foreach (var index in indexes)
                topics[^1]
                    .Partitions.Add(
                        new()
                        {
                            Partition = index,
                            FetchOffset = positions[new(topic, index)],
                            PartitionMaxBytes = bytesMax,
                        }
                    );
        }

        return topics;
    }
}

/// <summary>The settings of a fetch.</summary>
public sealed record FetchSettings
{
    /// <summary>How long a broker waits for new records, in ms.</summary>
    public int MaxWaitMs { get; init; } = 500;

    /// <summary>The limit of one response. A single batch may be larger.</summary>
    public int ResponseBytesMax { get; init; } = 50 << 20;

    /// <summary>The limit of one partition in one response.</summary>
    public int PartitionBytesMax { get; init; } = 4 << 20;

    /// <summary>The broker to read from, even if it is a follower; null to read from the leaders.</summary>
    public NodeId? Replica { get; init; }

    /// <summary>Whether to stop reading a partition whose disk or object store fails, instead of waiting for recovery.</summary>
    public bool SkipsFailedStorage { get; init; }

    /// <summary>Omits records of open and aborted transactions.</summary>
    public bool IsCommittedOnly { get; init; }
}
