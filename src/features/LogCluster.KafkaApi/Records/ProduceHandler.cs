using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.KafkaApi.Requests;
using LogCluster.Networking;
using LogCluster.Node.Records;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Records;

/// <summary>
/// Handles Produce 3-13: appends one batch per partition directly from the request buffer. Appends precede the first wait, so a
/// connection's acks=all requests replicate concurrently. A transaction's first batch is the exception: the coordinator must first verify
/// the partition, or add it (v12+, KIP-890). Errors include the current leader (v10+, KIP-951). With acks=0 there is no response; as in
/// Kafka, a failure closes the connection so that the client refreshes its metadata. The <see cref="ProduceForwarder"/> completes the
/// batches of kafkajs after a leader change.
/// </summary>
public sealed class ProduceHandler(ProduceService service, ProduceForwarder forwarder, AdvertisedListeners advertised)
    : ApiHandler<ProduceRequest, ProduceResponse>
{
    /// <summary>The first version whose response names the current leader (KIP-951).</summary>
    private const short LeaderHintVersion = 10;

    /// <summary>The first version that names topics by id (KIP-516).</summary>
    private const short TopicIdVersion = 13;

    public override bool IsPipelined => true;

    protected override Admission Authorize(ProduceRequest request, RequestContext context) => CheckedByHandler;

    protected override async ValueTask<ProduceResponse?> HandleAsync(ProduceRequest request, RequestContext context)
    {
        var call = CallOf(request, context);
        using var forwardable = CopyIfForwardable(call, context);
        var appending = service.AppendAsync(context.Client, call);
        await (appending.IsCompleted ? appending : HoldNextRequestAsync(appending, context));
        context.ReleaseRequest();

        // The end of a gateway's link would tell its client nothing, and would lose the requests behind this one.
        if (request.Acks == 0 && context.Connection.Forwarded is { IsSplit: true })
            return null;
        if (request.Acks == 0)
            return call.Batches.Find(batch => batch.Result.Error != ErrorCode.None) is { } failed
                ? throw new InvalidFrameException($"A Produce request with acks=0 failed with {failed.Result.Error}.")
                : null;
        await service.AcknowledgeAsync(call, request.TimeoutMs);
        if (forwardable is not null)
            await forwarder.ForwardAsync(forwardable, request.TimeoutMs);
        var response = Respond(request, call);
        if (context.Version >= LeaderHintVersion)
            HintAtLeaders(response, context.Connection);
        return response;
    }

    private static ProduceCall CallOf(ProduceRequest request, RequestContext context)
    {
        var batches = new List<ProducedBatch>(request.TopicData.Count);
        foreach (var topic in request.TopicData)
        {
            var key = new TopicKey(topic.TopicId, topic.Name, IsById: context.Version >= TopicIdVersion);
            foreach (var data in topic.PartitionData)
                batches.Add(new(key, data.Index, data.Records));
        }

        return new(batches, request.Acks, request.TransactionalId, context.Version, context.RequestBytes)
        {
            OnBehalfOf = Caller.TryParse(request.OnBehalfOf),
            IsForwarded = request.IsForwarded,
            MetadataOffset = request.MetadataOffset,
            IsPipelined = request.IsPipelined,
            LeavesHeadroom = request.LeavesHeadroom,
        };
    }

    /// <summary>Any other connection state belongs to a gateway, or to a client that is not kafkajs.</summary>
    private ForwardableCall? CopyIfForwardable(ProduceCall call, RequestContext context) =>
        context.Connection.ProtocolState is null or ForwardingLane && forwarder.MayForward(call)
            ? new(call, context.Caller, (ForwardingLane)(context.Connection.ProtocolState ??= forwarder.OpenLane()), context.RentForWait)
            : null;

    /// <summary>Delays the connection's next request until these batches are appended, to preserve their order.</summary>
    private static async ValueTask HoldNextRequestAsync(ValueTask appending, RequestContext context)
    {
        var appended = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        context.Ordered = appended.Task;
        try
        {
            await appending;
        }
        finally
        {
            appended.SetResult();
        }
    }

    private static ProduceResponse Respond(ProduceRequest request, ProduceCall call)
    {
        var response = new ProduceResponse();
        var next = 0;
        foreach (var topic in request.TopicData)
        {
            var results = new ProduceResponse.TopicProduceResponse { Name = topic.Name, TopicId = topic.TopicId };
            foreach (var _ in topic.PartitionData)
                results.PartitionResponses.Add(Describe(call.Batches[next++]));
            response.Responses.Add(results);
        }

        return response;
    }

    private static ProduceResponse.PartitionProduceResponse Describe(ProducedBatch batch)
    {
        var result = batch.Result;
        var response = new ProduceResponse.PartitionProduceResponse
        {
            Index = batch.Partition,
            ErrorCode = result.Error,
            ErrorMessage = result.Message,
            BaseOffset = result.BaseOffset,
            LogAppendTimeMs = result.LogAppendTimeMs,
            LogStartOffset = result.LogStartOffset,
        };
        for (var i = 0; i < result.RecordErrors.Count; i++)
        {
            var error = result.RecordErrors[i];
            response.RecordErrors.Add(new() { BatchIndex = error.BatchIndex, BatchIndexErrorMessage = error.Message });
        }

        return response;
    }

    private void HintAtLeaders(ProduceResponse response, Connection connection)
    {
        LeaderHints? hints = null;
        foreach (var topic in response.Responses)
        {
            foreach (var partition in topic.PartitionResponses)
            {
                if (partition.ErrorCode != ErrorCode.NotLeaderOrFollower)
                    continue;
                hints ??= advertised.HintsFor(connection);
                if (hints.Find(topic.TopicId, topic.Name, partition.Index) is var (leader, epoch))
                    partition.CurrentLeader = new() { LeaderId = leader.Value, LeaderEpoch = epoch.Value };
            }
        }

        if (hints is not null)
            response.NodeEndpoints = hints.Nodes;
    }
}
