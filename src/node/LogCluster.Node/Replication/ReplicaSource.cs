using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Networking;
using LogCluster.Protocol;
using LogCluster.Replication.InSync;

namespace LogCluster.Node.Replication;

/// <summary>A replica fetcher's client for its leader broker, over one connection. The fetcher disposes it.</summary>
internal sealed class ReplicaSource(NodeId self, NodeId source, ImageBrokers brokers, FetcherSettings settings, PeerClient client)
    : IDisposable
{
    /// <summary>
    /// The Fetch version, which supports topic ids, sessions, broker epochs and diverging epochs. Kafka brokers use it since 4.1.
    /// </summary>
    private const short FetchVersion = 18;

    private const short ListOffsetsVersion = 9;

    private const short OffsetForLeaderEpochVersion = 4;

    public NodeId Self => self;

    public NodeId Source => source;

    /// <summary>
    /// Sends the next fetch of the session to the leader. Throws <see cref="IOException"/>. The caller disposes the response.
    /// </summary>
    /// <param name="mayWait">False if the leader must respond at once, even without records.</param>
    public Task<BrokerResponse<FetchResponse>> FetchAsync(FetcherSession session, bool mayWait)
    {
        var request = new FetchRequest
        {
            ReplicaState = new() { ReplicaId = self.Value, ReplicaEpoch = brokers.OwnEpoch },
            MaxWaitMs = session.IsStarting || !mayWait ? 0 : (int)settings.WaitMax.TotalMilliseconds,
            MinBytes = settings.MinBytes,
            WantsMarks = true,
            MaxBytes = settings.ResponseBytesMax,
        };
        session.Write(request);
        return client.SendAsync(Address, request, FetchVersion, settings.WaitMax + settings.Timeout);
    }

    /// <summary>
    /// Fetches committed records of one partition as a consumer does, which tells the leader nothing of this replica's progress. Throws
    /// <see cref="IOException"/>. The caller disposes the response.
    /// </summary>
    public async Task<BrokerResponse<FetchResponse>> FetchCommittedAsync(Uuid topicId, int index, LeaderEpoch epoch, long offset)
    {
        var request = new FetchRequest
        {
            MaxWaitMs = (int)settings.WaitMax.TotalMilliseconds,
            MinBytes = 1,
            MaxBytes = settings.ResponseBytesMax,
            Topics =
            [
                new()
                {
                    TopicId = topicId,
                    Partitions =
                    [
                        new()
                        {
                            Partition = index,
                            CurrentLeaderEpoch = epoch.Value,
                            FetchOffset = offset,
                            PartitionMaxBytes = settings.PartitionBytesMax,
                        },
                    ],
                },
            ],
        };
        return await client.SendAsync(Address, request, FetchVersion, settings.WaitMax + settings.Timeout);
    }

    /// <summary>
    /// Tells the peer client whether a fetch error shows that the broker does not lead the partition; see
    /// <see cref="PeerClient.NoteRole"/>.
    /// </summary>
    public void OnResult(ErrorCode error) =>
        client.NoteRole(isDenied: error is ErrorCode.NotLeaderOrFollower or ErrorCode.UnknownTopicOrPartition or ErrorCode.UnknownTopicId);

    /// <summary>Builds one partition's entry in a fetch request.</summary>
    public FetchRequest.FetchPartition Describe(int index, in FollowerPosition position) =>
        new()
        {
            Partition = index,
            CurrentLeaderEpoch = position.Epoch.Value,
            FetchOffset = position.Offset,
            LastFetchedEpoch = position.LastFetchedEpoch.Value,
            LogStartOffset = position.LogStartOffset,
            // 0 would say that the disk is full.
            PartitionMaxBytes = Math.Max(1, settings.PartitionBytesMax),
            HighWatermark = position.HighWatermark,
        };

    /// <summary>
    /// Returns the leader's log start and end offsets; null if that broker is no longer the leader. Throws <see cref="IOException"/>.
    /// </summary>
    public async Task<(long StartOffset, long EndOffset)?> FindBoundsAsync(TopicPartition partition, LeaderEpoch epoch)
    {
        var (first, last) = (FindAsync(partition, epoch, OffsetQuery.Earliest), FindAsync(partition, epoch, OffsetQuery.Latest));
        await Task.WhenAll(first, last);
        return (await first, await last) is ({ } start, { } end) ? (start, end) : null;
    }

    /// <summary>
    /// Queries the leader for an epoch's end offset (KIP-101). Throws <see cref="IOException"/> if the request fails or that broker is no
    /// longer the leader.
    /// </summary>
    public async Task<OffsetAndEpoch> FindEndOfEpochAsync(TopicPartition partition, LeaderEpoch current, LeaderEpoch epoch)
    {
        var wanted = new OffsetForLeaderEpochRequest.OffsetForLeaderPartition
        {
            Partition = partition.Partition,
            CurrentLeaderEpoch = current.Value,
            LeaderEpoch = epoch.Value,
        };
        var request = new OffsetForLeaderEpochRequest
        {
            ReplicaId = self.Value,
            Topics = [new() { Topic = partition.Topic, Partitions = [wanted] }],
        };
        using var response = await client.SendAsync(Address, request, OffsetForLeaderEpochVersion, settings.Timeout);
        return response.Body.Topics is [{ Partitions: [{ ErrorCode: ErrorCode.None } end] }]
            ? new OffsetAndEpoch(end.EndOffset, new(end.LeaderEpoch))
            : throw new IOException($"broker {source} is no longer the leader");
    }

    /// <summary>Looks up an <see cref="OffsetQuery"/> at the leader; null if that broker is no longer the leader.</summary>
    public async Task<long?> FindAsync(TopicPartition partition, LeaderEpoch epoch, long query)
    {
        var request = new ListOffsetsRequest
        {
            ReplicaId = self.Value,
            Topics =
            [
                new()
                {
                    Name = partition.Topic,
                    Partitions =
                    [
                        new()
                        {
                            PartitionIndex = partition.Partition,
                            CurrentLeaderEpoch = epoch.Value,
                            Timestamp = query,
                        },
                    ],
                },
            ],
        };
        using var response = await client.SendAsync(Address, request, ListOffsetsVersion, settings.Timeout);
        var found = response.Body.Topics is [{ Partitions: [var only] }] ? only : null;
        return found is { ErrorCode: ErrorCode.None } ? found.Offset : null;
    }

    private PeerAddress Address =>
        brokers.AddressOf(source, settings.Listener) ?? throw new IOException($"Broker {source} has no listener {settings.Listener}.");

    public void Disconnect() => client.Disconnect();

    public void Dispose() => client.Dispose();
}

/// <summary>The configuration of replica fetchers, read at the start. Immutable.</summary>
/// <param name="Listener">The listener by which brokers reach each other.</param>
/// <param name="FetchersPerSource"><c>num.replica.fetchers</c>.</param>
/// <param name="MinBytes">A leader waits for this many bytes before it responds, but at most for <paramref name="WaitMax"/>.</param>
/// <param name="PartitionBytesMax">For one partition in one response, unless its first batch is larger.</param>
/// <param name="BackoffMax">The longest pause between failed attempts; the first pauses are shorter.</param>
/// <param name="Timeout">The time for a response, on top of <paramref name="WaitMax"/>.</param>
internal sealed record FetcherSettings(
    string Listener,
    int FetchersPerSource,
    int MinBytes,
    int PartitionBytesMax,
    int ResponseBytesMax,
    TimeSpan WaitMax,
    TimeSpan BackoffMax,
    TimeSpan Timeout
)
{
    /// <summary>Whether an empty replica of a tiered log skips the records that are already in the object store (KIP-1023).</summary>
    public bool SkipsCopied { get; init; }

    public static FetcherSettings From(NodeConfig config) =>
        new(
            (config.InterBrokerListenerName ?? config.SecurityInterBrokerProtocol ?? "PLAINTEXT").ToUpperInvariant(),
            config.NumReplicaFetchers,
            config.ReplicaFetchMinBytes,
            config.ReplicaFetchMaxBytes,
            config.ReplicaFetchResponseMaxBytes,
            config.ReplicaFetchWaitMax,
            config.ReplicaFetchBackoff,
            config.ReplicaSocketTimeout
        )
        {
            SkipsCopied = config.FollowerFetchLastTieredOffsetEnable,
        };
}
