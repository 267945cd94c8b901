using LogCluster.Admin.Connections;
using LogCluster.Core.Waiting;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Records.Compression;

namespace LogCluster.Admin.Logs;

/// <summary>
/// Produces records to one topic. It is idempotent: a batch that is sent again after a broken connection is written once. Appending waits
/// when too many batches are in flight. Used by one caller at a time, which disposes it.
/// </summary>
public sealed class RecordProducer : IDisposable
{
    /// <summary>The most batches in flight, over all partitions.</summary>
    private const int InFlightMax = 16;

    private readonly Cluster _cluster;
    private readonly ProducerSettings _settings;
    private readonly ProducerIdentity? _identity;
    private readonly SortedDictionary<int, PartitionProducer> _partitions = [];
    private readonly Queue<Task> _inFlight = new();
    private readonly TopicInfo _topic;
    private readonly List<int> _withLeader;
    private readonly KeyPlacement _placement;
    private int _sticky;

    private RecordProducer(Cluster cluster, TopicInfo topic, ProducerSettings settings, ProducerIdentity? identity)
    {
        _withLeader =
        [
            .. topic
                .Partitions.Where(partition => partition.Leader != NodeId.None && !settings.Lost.Contains(partition.Partition))
                .Select(partition => partition.Partition),
        ];
        _cluster = cluster;
        _topic = topic;
        _placement = new(cluster, topic);
        _settings = settings;
        _identity = identity;
    }

    public IReadOnlyDictionary<int, ProducedRange> Produced => _partitions.ToDictionary(entry => entry.Key, entry => entry.Value.Produced);

    public static async Task<RecordProducer> CreateAsync(Cluster cluster, TopicInfo topic, ProducerSettings settings)
    {
        if (CodecSupport.FindProblem(settings.Codec) is { } problem)
            throw new AdminException(problem);
        var identity = settings.Acks == ProducerSettings.AllReplicas ? await ProducerIdentity.RequestAsync(cluster) : null;
        return new RecordProducer(cluster, topic, settings, identity);
    }

    /// <summary>
    /// Adds a record to a batch. If no partition is given, <see cref="KeyPlacement"/> selects it from the key, and may throw. Records
    /// without a key rotate among the partitions.
    /// </summary>
    public async ValueTask AppendAsync(int? partition, long timestampMs, byte[]? key, byte[]? value, IReadOnlyList<RecordHeader> headers)
    {
        var chosen = partition
            ?? (
                key is not null ? await PartitionOfAsync(key, isTombstone: value is null)
                : _withLeader.Count > 0 ? _withLeader[_sticky % _withLeader.Count]
                : _sticky % _topic.Partitions.Count
            );
        if (!_partitions.TryGetValue(chosen, out var producer))
            _partitions[chosen] = producer = new PartitionProducer(_cluster, new TopicPartition(_topic.Name, chosen), _settings, _identity);
        if (!producer.IsEmpty && producer.FillingBytes + (key?.Length ?? 0) + (value?.Length ?? 0) > _settings.BatchBytes)
            await SendAsync(producer);
        producer.Append(timestampMs, key, value, headers);
    }

    private ValueTask<int> PartitionOfAsync(byte[] key, bool isTombstone) =>
        _settings.Partitioner is { } partitioner
            ? new(UsualPartitions.Of(key, _topic.Partitions.Count, partitioner))
            : _placement.FindAsync(key, isTombstone);

    private async Task SendAsync(PartitionProducer producer)
    {
        while (_inFlight.Count >= InFlightMax || (_inFlight.TryPeek(out var oldest) && oldest.IsCompleted))
            await _inFlight.Dequeue();
        _inFlight.Enqueue(producer.Send());
        _sticky++;
    }

    /// <summary>Sends all buffered records, and waits until they are acknowledged.</summary>
    public async Task FlushAsync()
    {
        foreach (var producer in _partitions.Values.Where(producer => !producer.IsEmpty))
            await SendAsync(producer);
        while (_inFlight.TryDequeue(out var sent))
            await sent;
    }

    public void Dispose()
    {
        foreach (var producer in _partitions.Values)
            producer.Dispose();
    }
}

/// <summary>The settings of a producer.</summary>
public sealed record ProducerSettings
{
    public CompressionCodec Codec { get; init; }

    public const short AllReplicas = -1;

    /// <summary>The acknowledgements that a write waits for: -1 for all in-sync replicas, 1 for the leader, and 0 for none.</summary>
    public short Acks { get; init; } = AllReplicas;

    /// <summary>
    /// The size of a batch before compression. A larger record gets a batch of its own. Half of what topics accept by default.
    /// </summary>
    public int BatchBytes { get; init; } = 512 << 10;

    /// <summary>
    /// The partitioner for keyed records. If null, <see cref="KeyPlacement"/> follows the topic.
    /// </summary>
    public UsualPartitioner? Partitioner { get; init; }

    /// <summary>Partitions whose leader does not respond and cannot be replaced. Records without a key go to others.</summary>
    public IReadOnlyCollection<int> Lost { get; init; } = [];
}

/// <summary>A producer id with its epoch, assigned by the cluster.</summary>
internal sealed record ProducerIdentity(long Id, short Epoch)
{
    /// <summary>How long to wait for a producer id before checking whether there is an active controller to assign it.</summary>
    private static readonly TimeSpan DefaultTimeout = TimeSpan.FromSeconds(1);

    public static async Task<ProducerIdentity> RequestAsync(Cluster cluster)
    {
        var delay = new RetryDelay(cluster.Time, cluster.Timeout);
        while (true)
        {
            var request = cluster.CallAnyAsync(any =>
                any.SendAsync(
                    new InitProducerIdRequest
                    {
                        TransactionalId = null,
                        TransactionTimeoutMs = cluster.TimeoutMs,
                        ProducerEpoch = -1,
                    }
                )
            );
            if (!await request.CompletesWithinAsync(DefaultTimeout, cluster.Time))
                await RequireControllerAsync(cluster);
            using var response = await request;
            if (response.Body.ErrorCode.IsRetriable() && !delay.IsOver)
            {
                await delay.WaitAsync();
                continue;
            }

            if (response.Body.ErrorCode.IsRetriable())
                await RequireControllerAsync(cluster);
            response.Body.ErrorCode.ThrowIfError("Producer id");
            return new ProducerIdentity(response.Body.ProducerId, response.Body.ProducerEpoch);
        }
    }

    private static async Task RequireControllerAsync(Cluster cluster)
    {
        if (!await cluster.Quorum.WaitForControllerAsync())
            throw new AdminException("The controllers have no majority, so they cannot allocate a producer id.", AdminFault.NoProducerId);
    }
}
