using LogCluster.Admin.Connections;
using LogCluster.Core.Waiting;
using LogCluster.Core.Wire;
using LogCluster.Protocol;
using LogCluster.Records;

namespace LogCluster.Admin.Logs;

/// <summary>
/// Builds and sends the record batches for one partition. A batch without a response is sent again with the same sequence, so that the
/// broker detects the duplicate (KIP-98). Used by its producer alone.
/// </summary>
internal sealed class PartitionProducer(Cluster cluster, TopicPartition partition, ProducerSettings settings, ProducerIdentity? identity)
    : IDisposable
{
    /// <summary>The last version that identifies topics by name.</summary>
    private const short VersionMax = 12;

    /// <summary>The interval at which a waiting producer checks whether an acknowledgement is still possible.</summary>
    private static readonly TimeSpan AcknowledgementTimeout = TimeSpan.FromSeconds(2);

    private readonly RecordBatchBuilder _filling = new()
    {
        Codec = settings.Codec,
        ProducerId = identity?.Id ?? -1,
        ProducerEpoch = identity?.Epoch ?? -1,
    };

    private NodeId _leader = NodeId.None;
    private int _nextSequence;

    public ProducedRange Produced { get; } = new();

    public int FillingBytes => _filling.PlainSizeBytes;

    public bool IsEmpty => _filling.IsEmpty;

    /// <summary>Completes when all batches so far are acknowledged.</summary>
    public Task Sent { get; private set; } = Task.CompletedTask;

    public void Append(long timestampMs, byte[]? key, byte[]? value, IReadOnlyList<RecordHeader> headers) =>
        _filling.Append(timestampMs, key, value, headers);

    /// <summary>Sends the current batch after the earlier ones and starts a new one. The caller limits the number in flight.</summary>
    public Task Send()
    {
        _filling.BaseSequence = identity is null ? -1 : _nextSequence;
        var count = _filling.RecordCount;
        _nextSequence = ProducerSequence.Add(_nextSequence, count);
        var batch = _filling.Build().ToArray();
        _filling.Clear();
        return Sent = SendAfterAsync(Sent, batch, count);
    }

    /// <summary>
    /// Sends the current batch with no other in flight. Returns the error if its records are rejected, and the producer remains usable.
    /// </summary>
    public async Task<AdminException?> SendOrRefuseAsync()
    {
        Invariant.Check(Sent.IsCompleted);
        var sequence = _nextSequence;
        try
        {
            await Send();
            return null;
        }
        catch (AdminException refusal) when (refusal.Error.RefusesRecords())
        {
            _nextSequence = sequence;
            Sent = Task.CompletedTask;
            return refusal;
        }
    }

    private async Task SendAfterAsync(Task before, byte[] batch, int count)
    {
        await before;
        var delay = new RetryDelay(cluster.Time, cluster.Timeout);
        var error = ErrorCode.None;
        using var notice = cluster.Waits.Begin(() =>
            error == ErrorCode.None ? null : $"an acknowledgement of {partition}: {error.Describe()}"
        );
        while (true)
        {
            error = await TrySendAsync(batch, count);
            if (error == ErrorCode.None)
                return;
            _leader = NodeId.None;
            if (error == ErrorCode.NetworkException && cluster.Gaps.WrongAddress is { } wrong)
                throw new AdminException(wrong.Sentence);
            if (error is ErrorCode.NetworkException or ErrorCode.LeaderNotAvailable && !await cluster.Quorum.WaitForControllerAsync())
                throw LeaderCalls.NoLeaderEver(partition);
            if (error == ErrorCode.RequestTimedOut && !await cluster.Quorum.WaitForControllerAsync())
                throw new AdminException(
                    $"{partition}: an in-sync replica does not respond, and the controllers have no majority to remove it from the "
                        + "ISR. The leader has the records and may still commit them.",
                    AdminFault.InSyncReplicaLost
                );
            if (delay.IsOver)
                throw new AdminException($"{partition}: {error.Describe()}.");
            await delay.WaitAsync();
        }
    }

    /// <summary>Sends a batch once. Returns retriable errors, and throws for all other errors.</summary>
    private async Task<ErrorCode> TrySendAsync(byte[] batch, int count)
    {
        try
        {
            if (_leader == NodeId.None)
                _leader = (await cluster.RequireTopicAsync(partition.Topic)).Find(partition.Partition)?.Leader ?? NodeId.None;
            if (_leader == NodeId.None)
                return ErrorCode.LeaderNotAvailable;
            var leader = await cluster.ConnectAsync(_leader);
            if (settings.Acks == 0)
            {
                await leader.SendWithoutResponseAsync(Request(batch), VersionMax);
                Produced.Add(-1, count);
                return ErrorCode.None;
            }

            var sending = leader.SendAsync(Request(batch), VersionMax);
            while (settings.Acks != 1 && !await sending.CompletesWithinAsync(AcknowledgementTimeout, cluster.Time))
            {
                if (await LacksReplicaForGoodAsync())
                    return ErrorCode.RequestTimedOut;
            }

            using var response = await sending;
            return Complete(response.Body.Responses[0].PartitionResponses[0], count);
        }
        catch (IOException)
        {
            return ErrorCode.NetworkException;
        }
    }

    /// <summary>True if an in-sync replica is missing, and no controller is there to remove it from the ISR.</summary>
    private async Task<bool> LacksReplicaForGoodAsync()
    {
        if (await cluster.Quorum.HasControllerAsync())
            return false;
        var silent = await cluster.Probes.FindSilentAsync();
        return (await cluster.DescribeAsync([partition.Topic]))
                .Require(partition.Topic)
                .Find(partition.Partition)
                ?.InSync.Any(silent.Contains) == true;
    }

    private ErrorCode Complete(ProduceResponse.PartitionProduceResponse response, int count)
    {
        // Sending a corrupt batch again would not help; other retriable errors may pass.
        if (response.ErrorCode.IsRetriable() && response.ErrorCode != ErrorCode.CorruptMessage)
            return response.ErrorCode;
        if (response.ErrorCode != ErrorCode.DuplicateSequenceNumber)
            response.ErrorCode.ThrowIfError(
                $"{partition}",
                response.RecordErrors.Count > 0 ? response.RecordErrors[0].BatchIndexErrorMessage : response.ErrorMessage
            );
        Produced.Add(response.BaseOffset, count);
        return ErrorCode.None;
    }

    private ProduceRequest Request(byte[] batch) =>
        new()
        {
            Acks = settings.Acks,
            TimeoutMs = cluster.TimeoutMs,
            TopicData =
            [
                new() { Name = partition.Topic, PartitionData = [new() { Index = partition.Partition, Records = new RecordData(batch) }] },
            ],
        };

    public void Dispose() => _filling.Dispose();
}

/// <summary>The record count and offset range produced to one partition. Offsets are -1 with acks=0.</summary>
public sealed class ProducedRange
{
    public long Records { get; private set; }

    public long FirstOffset { get; private set; } = -1;

    public long LastOffset { get; private set; } = -1;

    public void Add(long baseOffset, int records)
    {
        Records += records;
        if (baseOffset < 0)
            return;
        if (FirstOffset < 0)
            FirstOffset = baseOffset;
        LastOffset = baseOffset + records - 1;
    }
}
