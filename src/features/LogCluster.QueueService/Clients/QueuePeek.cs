using System.Buffers;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Node.Authorization;
using LogCluster.Node.Rpc;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.Protocol.Rpc;
using LogCluster.QueueService.Leaders;
using LogCluster.QueueService.Publishing;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;
using LogCluster.Records;

namespace LogCluster.QueueService.Clients;

/// <summary>
/// Serves one <see cref="RpcCalls.PeekQueue"/> call on the leader of a queue. It reveals only what an AMQP consumer could get: ready and
/// unacknowledged messages, up to the first one with a forbidden topic. It changes nothing, and counts against the fetch quota.
/// </summary>
internal sealed class QueuePeek(QueueFrontend frontend, LeaderTable leaders, RpcContext context)
{
    /// <summary>The response size after which no further message is added.</summary>
    private const int ResponseBytesMax = 256 << 10;

    private readonly SessionPermissions _permissions = new(frontend, context.Sender.Caller);

    private AmqpContext Node => frontend.Node;

    private Client Client => new(context.Sender.Caller, context.Sender.ClientId, context.Sender.Request, context.Connection);

    /// <summary>
    /// Returns the requested messages without consuming them. Errors: TOPIC_AUTHORIZATION_FAILED, and the retriable errors of a fetch.
    /// </summary>
    public async Task<RpcResult<PeekQueueResponse>> ServeAsync(PeekQueueRequest request)
    {
        var topic = Resource.Topic(request.Topic);
        if (context.Access.Allows(AclOperation.Read, topic) || FindReadable(topic) is not { } queue)
            return new PeekQueueResponse { UsesFetch = true };
        try
        {
            _permissions.RequireUnblocked(queue.VirtualHost);
            _permissions.RequireReading(queue);
            var share = Node.Queues.Partitions.Open(new(queue.Record.Resource, new(queue.Record.TopicId, request.Partition)));
            // A queue leader responds only after its window has loaded which messages are acknowledged.
            if (
                share is null
                || !(await leaders.DescribeAsync([queue.Id])).Exists(one => one.Partition == request.Partition)
                || share.IsClosed
            )
                return new Fault(ErrorCode.NotLeaderOrFollower, null);
            if (context.Connection.ResponseRoomBytes == 0 || Node.Services.Quotas.IsOverFetchQuota(Client))
                return new Fault(ErrorCode.ThrottlingQuotaExceeded, null);
            return Read(queue, share, request.Offset);
        }
        catch (AmqpException e)
        {
            return new Fault(ErrorCode.TopicAuthorizationFailed, e.Message);
        }
        catch (IOException)
        {
            return new Fault(ErrorCode.KafkaStorageError, null);
        }
    }

    /// <summary>Returns the queue that owns a topic, unless the caller may not consume it, or an ACL denies reading the topic.</summary>
    private AmqpQueue? FindReadable(Resource topic) =>
        new StorageAccess(Node, frontend.Topology).FindQueue(topic.Name) is { } queue
        && context.Access.Allows(AclOperation.Describe, topic)
        && _permissions.Allows(AclOperation.Read, queue.Protection)
        && Node.Image.Acls.Set.Find(context.Sender.Caller, AclOperation.Read, topic) is not { Permission: PermissionType.Deny }
            ? queue
            : null;

    private RpcResult<PeekQueueResponse> Read(AmqpQueue queue, SharePartition share, long offset)
    {
        var (settings, startOffset) = share.Drive(window => (window.Settings.Scan, window.StartOffset));
        var position = Math.Max(offset, Math.Max(startOffset, share.Source.Log.LogStartOffset));
        var batches = new ArrayBufferWriter<byte>();
        try
        {
            var error = share.Log.Visit(ref position, settings, Add);
            if (error != ErrorCode.None || position == offset)
                return new Fault(error == ErrorCode.None ? ErrorCode.OffsetNotAvailable : error, null);
        }
        catch (AmqpException) when (batches.WrittenCount > 0)
        {
            // The next call starts at the forbidden message, and fails.
            position--;
        }

        Node.Services.Quotas.ChargeFetched(Client, batches.WrittenCount);
        return new PeekQueueResponse { Batches = batches.WrittenMemory, NextOffset = position };

        bool Add(in RecordView record, SourceBatch source)
        {
            var described = new OpenRecord(record.Offset, source, share.Log.FactsOf(record, settings));
            if (!share.Drive(window => IsDeliverable(described, window)))
                return true;
            _permissions.RequireReading(queue, MessageRecords.ToMessage(record, queue.Name, body: []), frontend.Topology);
            using var batch = new RecordBatchBuilder { BaseOffset = record.Offset, LogAppendTimeMs = record.TimestampMs };
            batch.Append(record);
            var bytes = batch.Build().Span;
            bytes.CopyTo(batches.GetSpan(bytes.Length));
            batches.Advance(bytes.Length);
            return batches.WrittenCount < ResponseBytesMax;
        }
    }

    private static bool IsDeliverable(OpenRecord record, DeliveryWindow window) =>
        window.IsPending(record.Offset) && (window.Find(record.Offset)?.State == RecordState.Acquired || !window.IsExpired(record));
}
