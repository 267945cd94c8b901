using System.Numerics;
using LogCluster.Node.Groups;
using LogCluster.Node.Records;
using LogCluster.Replication.InSync;
using LogCluster.RocketMq.Runtime;

namespace LogCluster.RocketMq.Partitions;

/// <summary>Serves pulls and offset lookups on a partition leader, with read_committed isolation. Thread-safe.</summary>
internal sealed class LeaderReads(RocketMqContext node)
{
    /// <summary>The size of one log read. It is small, because most pulls return a few kilobytes.</summary>
    private const int ReadBytes = 32 << 10;

    private const int ReadsMax = 32;

    /// <summary>The decompressed record size that the first memory reservation of a read covers.</summary>
    private const int UsualRecordBytes = 256 << 10;

    private readonly BatchDecoder _decoder = new(node);

    private readonly InnerConnection _inner = node.Host.Own(
        new InnerConnection(Caller.Anonymous(""), node.Host.Budgets.ClientLimits(node.Config), node.Time, node.Report)
    );

    public void Register()
    {
        node.Links.Handle<PullMessages, PulledMessages>(PullAsync);
        node.Links.Handle<LocateOffset, RecordLocation>(LocateAsync);
    }

    private Client ClientOf(string caller) =>
        new(RocketMqContext.SenderOf(caller, "").Caller, RocketMqContext.ClientId, "RocketMQ Pull", _inner.Connection);

    /// <summary>Waits for the first record, and then reads until the response is full or the log ends.</summary>
    private async Task<PulledMessages> PullAsync(PullMessages pull)
    {
        if (node.Image.FindTopic(pull.TopicId) is not { } topic)
            return new() { ErrorCode = ErrorCode.UnknownTopicId };
        using var builder = new PullBuilder(pull, new(topic.Name, pull.Partition, pull.StoreHost, node.ClusterName));
        var (client, response) = (ClientOf(pull.Caller) with { IsPaid = true }, builder.Response);
        for (var reads = 0; reads == 0 || (reads < ReadsMax && !builder.IsFull && response.NextOffset < response.EndOffset); reads++)
        {
            using var targets = new FetchTargets(node.Time);
            targets.Add(
                new(topic.Id, topic.Name, pull.Partition),
                new(response.NextOffset, ReadBytes, LeaderEpoch.None, LeaderEpoch.None, -1)
            );
            var options = new FetchOptions(BytesMin: 1, ReadBytes, reads == 0 ? pull.WaitMs : 0, RequestBytes: 0)
            {
                IsReadCommitted = true,
                UsesTopicIds = true,
            };
            using var round = await node.Services.Fetch.FetchAsync(client, options with { DetectsRecreation = true }, targets);
            var read = round[0].Read;
            var error = read.Error == ErrorCode.None ? await TryAddAsync(client, builder, new(topic.Id, pull.Partition), read) : read.Error;
            if (error != ErrorCode.None && response.NextOffset == pull.Offset)
                return new() { ErrorCode = error };
            if (error != ErrorCode.None || read.LengthBytes == 0)
                break;
        }

        return builder.Build();
    }

    /// <summary>Decodes a read within reserved memory. A larger record repeats that with more memory, and holds none meanwhile.</summary>
    private async ValueTask<ErrorCode> TryAddAsync(Client client, PullBuilder builder, TopicIdPartition id, PartitionRead read)
    {
        var response = builder.Response;
        (response.StartOffset, response.EndOffset) = (read.LogStartOffset, read.LastStableOffset);
        var pool = node.Budgets.Decoding.ShareOf(client.Caller.Principal);
        for (var recordBytes = UsualRecordBytes; read.LengthBytes > 0 && recordBytes > 0; )
        {
            var recordBytesMax = (int)BitOperations.RoundUpToPowerOf2((uint)recordBytes);
            var memoryBytes = BatchDecoder.MemoryBytesOf(read, recordBytesMax);
            await pool.AcquireAsync(memoryBytes, cancellation: node.Host.Stopping);
            try
            {
                recordBytes = _decoder.DecodeInto(builder, id, read, recordBytesMax);
                Invariant.Check(recordBytes == 0 || recordBytes > recordBytesMax);
            }
            catch (InvalidDataException)
            {
                node.Services.Partitions.Find(TopicKey.WithId(id.TopicId), id.Partition)?.Faults.ReportDamage(response.NextOffset);
                return ErrorCode.CorruptMessage;
            }
            finally
            {
                pool.Release(memoryBytes);
            }
        }

        return ErrorCode.None;
    }

    private async Task<RecordLocation> LocateAsync(LocateOffset request)
    {
        var topic = TopicKey.WithId(request.TopicId);
        if (node.Services.Partitions.Find(topic, request.Partition) is not { } partition)
            return new() { ErrorCode = node.Services.Partitions.WhyMissing(topic, request.Partition) };
        if (partition.Reading.CheckLeader(LeaderEpoch.None) is not ErrorCode.None and var notLeader)
            return new() { ErrorCode = notLeader };
        var (_, start) = await partition.Reading.FindOffsetAsync(OffsetQuery.Earliest, readCommitted: true, forReplica: false);
        var (error, end) = await partition.Reading.FindOffsetAsync(OffsetQuery.Latest, readCommitted: true, forReplica: false);
        if (start is not { Offset: var startOffset } || end is not { Offset: var endOffset })
            return new() { ErrorCode = error == ErrorCode.None ? ErrorCode.OffsetNotAvailable : error };
        var location = new RecordLocation
        {
            StartOffset = startOffset,
            EndOffset = endOffset,
            Offset = endOffset,
        };
        if (request.Offset >= startOffset && endOffset > startOffset)
            (location.Offset, location.TimestampMs) = new FirstRecordSearch().Find(partition, Math.Min(request.Offset, endOffset - 1));
        else if (request.TimestampMs >= 0)
            await SearchAsync(partition, request, location);
        return location;
    }

    private async Task SearchAsync(Partition partition, LocateOffset request, RecordLocation location)
    {
        var (client, quotas) = (ClientOf(request.Caller), node.Services.Quotas);
        using var deadline = new CancellationTokenSource(TimeSpan.FromMilliseconds(RocketMqContext.WaitMsMax), node.Time);
        try
        {
            (location.ErrorCode, var found) = await partition.Reading.FindOffsetAsync(
                request.TimestampMs,
                readCommitted: true,
                forReplica: false,
                new(client.Caller.Principal, () => quotas.IsOverFetchQuota(client), bytes => quotas.ChargePushed(client, bytes)),
                deadline.Token
            );
            if (found is { Offset: >= 0 } record)
                (location.Offset, location.TimestampMs) = (record.Offset, record.TimestampMs);
        }
        catch (OperationCanceledException) when (deadline.IsCancellationRequested)
        {
            location.ErrorCode = ErrorCode.RequestTimedOut;
        }
    }
}
