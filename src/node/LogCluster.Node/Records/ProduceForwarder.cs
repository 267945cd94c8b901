using System.Runtime.InteropServices;
using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Networking;
using LogCluster.Node.Coordination;
using LogCluster.Node.Replication;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Replication.InSync;

namespace LogCluster.Node.Records;

/// <summary>
/// Forwards the batches of kafkajs from a former leader to the current one. When kafkajs retries a send, it skips each broker that has
/// already responded. It therefore drops a batch whose partition has moved to such a broker, and reports success. Thread-safe.
/// <list type="number">
/// <item>The <see cref="ProduceService"/> runs the call as usual, which checks the permissions and charges the quota.</item>
/// <item>A batch is forwarded if it failed, before or after its append, and another broker now leads its partition.</item>
/// <item>On a confirmed route, the batch is pipelined behind the earlier requests of its connection.</item>
/// <item>Otherwise, and after a retriable error, it waits until those requests have ended, so that it cannot overtake their retries.</item>
/// </list>
/// As in a <see cref="ProduceRouter"/>, the request names the client, and the leader checks its permissions again.
/// </summary>
public sealed class ProduceForwarder(NodeId self, RecordContext node, NodeReplication replication, LeaderRouter router)
{
    /// <summary>The highest Produce version of kafkajs.</summary>
    private const short KafkaJsVersion = 7;

    /// <summary>The first version with tagged fields. Its rules for batches and transactions are those of version 7.</summary>
    private const short ForwardedVersion = 9;

    /// <summary>The longest time for the retries of a call, and for each wait at the leader; a third of the timeout of kafkajs.</summary>
    private const int WaitMsMax = 10_000;

    private static readonly TimeSpan FirstPause = TimeSpan.FromMilliseconds(5);
    private static readonly TimeSpan PauseMax = TimeSpan.FromMilliseconds(250);

    /// <summary>The timeout of the router, within which a healthy leader reports its own timeout.</summary>
    public static TimeSpan RequestTimeout { get; } = TimeSpan.FromMilliseconds(WaitMsMax + 5_000);

    /// <summary>
    /// Returns whether a call may come from kafkajs, and another broker could receive it. Applications choose their own client id, so
    /// kafkajs is recognized by its Produce version and by the leader epoch 0 in its batches, where most clients write -1.
    /// </summary>
    public bool MayForward(ProduceCall call) =>
        call is { Version: KafkaJsVersion, Acks: -1 or 1, Batches.Count: > 0 }
        && node.Partitions.BrokerCount > 1
        && node.Failpoints.ForwardsBatches
        && call.Batches.TrueForAll(batch =>
            !batch.Records.IsNull
            && RecordBatchHeader.TryRead(batch.Records.Memory.Span, out var header) == BatchReadStatus.Complete
            && header.LeaderEpoch.Value == 0
        );

    public ForwardingLane OpenLane() => new(node.Time);

    /// <summary>Forwards the batches that failed because their leader has changed, and replaces their results.</summary>
    /// <param name="call">A call whose local results are final.</param>
    public async Task ForwardAsync(ForwardableCall call, int timeoutMs)
    {
        var (startedAt, waitMs) = (node.Time.GetTimestamp(), Math.Clamp(timeoutMs, 0, WaitMsMax));
        await call.Turn.EarlierSent;
        var failed = call.Batches.FindAll(copy => MayHaveMoved(copy.Batch));
        if (Route(call, failed) is var routed && routed.TrueForAll(one => one.Route.IsConfirmed))
        {
            var responses = await SendAsync(call, routed, waitMs);
            call.Turn.Sent.SetResult();
            failed = await responses;
        }

        await call.Turn.EarlierEnded;
        if (failed.Count == 0)
            return;
        await router.RetryAsync(FirstPause, PauseMax, async () =>
        {
            if (node.Time.GetElapsedTime(startedAt).TotalMilliseconds > waitMs)
                return true;
            failed = await await SendAsync(call, Route(call, failed), waitMs);
            return failed.Count == 0;
        });
    }

    /// <summary>System topics are excluded, because only their replicas check all the rules for writing to them.</summary>
    private bool MayHaveMoved(ProducedBatch batch) =>
        batch.Result.Error is ErrorCode.NotLeaderOrFollower or ErrorCode.NotEnoughReplicasAfterAppend or ErrorCode.UnknownTopicOrPartition
        && node.Partitions.RoleOf(batch.Topic.Name).System is null;

    /// <summary>Finds the routes of the batches whose partition has moved to another broker. The others retain their error.</summary>
    private List<RoutedCopy> Route(ForwardableCall call, List<CopiedBatch> batches)
    {
        var routed = new List<RoutedCopy>();
        foreach (var copy in batches)
        {
            var id = new TopicPartition(copy.Batch.Topic.Name, copy.Batch.Partition);
            if (
                replication.Image.FindTopic(id.Topic)?.Partitions.GetValueOrDefault(id.Partition) is { LeaderEpoch.Value: > 0 } placed
                && placed.Leader != self
                && placed.Leader != NodeId.None
                && call.Lane.RouteTo(id, placed.Leader, placed.LeaderEpoch) is { } route
            )
                routed.Add(new(copy, route));
        }

        return routed;
    }

    /// <summary>Sends one request to each leader. Once all are sent, returns a task for the batches that require a retry.</summary>
    private async Task<Task<List<CopiedBatch>>> SendAsync(ForwardableCall call, List<RoutedCopy> routed, int waitMs)
    {
        var outcomes = new List<Task<List<CopiedBatch>>>();
        foreach (var led in routed.GroupBy(one => one.Route.Leader))
        {
            Task<BrokerResponse<ProduceResponse>> response;
            try
            {
                response = await router.PipelineAsync(led.Key, RequestOf(call, led.Select(one => one.Copy), waitMs), ForwardedVersion);
            }
            catch (IOException e)
            {
                response = Task.FromException<BrokerResponse<ProduceResponse>>(e);
            }

            outcomes.Add(ReceiveAsync([.. led], response));
        }

        return JoinAsync();

        async Task<List<CopiedBatch>> JoinAsync() => [.. (await outcomes.InOrderAsync()).SelectMany(failed => failed)];
    }

    private static ProduceRequest RequestOf(ForwardableCall call, IEnumerable<CopiedBatch> batches, int waitMs) =>
        new()
        {
            TransactionalId = call.Call.TransactionalId,
            Acks = call.Call.Acks,
            TimeoutMs = waitMs,
            TopicData =
            [
                .. batches
                    .GroupBy(copy => copy.Batch.Topic.Name, StringComparer.Ordinal)
                    .Select(topic => new ProduceRequest.TopicProduceData { Name = topic.Key, PartitionData = [.. topic.Select(DataOf)] }),
            ],
            OnBehalfOf = $"{call.Caller}",
            IsForwarded = true,
        };

    private static ProduceRequest.PartitionProduceData DataOf(CopiedBatch copy) =>
        new() { Index = copy.Batch.Partition, Records = new(copy.Records) };

    /// <summary>Sets the results of the batches that one leader has received. Returns those that require a retry.</summary>
    private async Task<List<CopiedBatch>> ReceiveAsync(List<RoutedCopy> sent, Task<BrokerResponse<ProduceResponse>> pending)
    {
        // A request may have several batches for one partition. Their results have the same order.
        var results = new Dictionary<TopicPartition, Queue<ProduceResult>>();
        try
        {
            using var response = await pending;
            foreach (var topic in response.Body.Responses)
            {
                foreach (var partition in topic.PartitionResponses)
                {
                    var id = new TopicPartition(topic.Name, partition.Index);
                    (CollectionsMarshal.GetValueRefOrAddDefault(results, id, out _) ??= []).Enqueue(ResultOf(partition));
                }
            }
        }
        catch (IOException)
        {
            // The outcome of each batch is unknown.
        }

        var failed = new List<CopiedBatch>();
        foreach (var (copy, route) in sent)
        {
            var result = results.GetValueOrDefault(new(copy.Batch.Topic.Name, copy.Batch.Partition)) is { Count: > 0 } ordered
                ? ordered.Dequeue()
                : ProduceResult.Refused(ErrorCode.NotEnoughReplicasAfterAppend);
            route.IsConfirmed = result.Error == ErrorCode.None;
            // A Kafka leader checks the permissions of this node. Its denial says nothing about the client, which must retry there.
            if (result.Error is ErrorCode.TopicAuthorizationFailed or ErrorCode.TransactionalIdAuthorizationFailed)
                continue;
            copy.Batch.Result = result;
            if (result.Error == ErrorCode.None)
                node.Metrics?.Forwarded();
            // After a timeout, the leader has the batch in its log.
            else if (result.Error.IsRetriable() && result.Error is not (ErrorCode.RequestTimedOut or ErrorCode.CorruptMessage))
                failed.Add(copy);
        }

        return failed;
    }

    private static ProduceResult ResultOf(ProduceResponse.PartitionProduceResponse partition) =>
        new(partition.ErrorCode, Message: null, partition.BaseOffset, LastOffset: -1, partition.LogAppendTimeMs, partition.LogStartOffset);

    private sealed record RoutedCopy(CopiedBatch Copy, ForwardingLane.Route Route);
}
