using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.KafkaApi.Requests;
using LogCluster.Metadata.Images;
using LogCluster.Networking;
using LogCluster.Node.Authorization;
using LogCluster.Protocol;
using LogCluster.Replication.InSync;

namespace LogCluster.KafkaApi.Records;

/// <summary>
/// Produce 3-13: appends one batch for each partition, straight from the request's memory. All appends happen before the first wait, so
/// several acks=all requests of a connection wait for their replicas side by side. Only the first batch of a transaction waits earlier: its
/// coordinator has to verify the partition, or from version 12 on adds it (KIP-890). From version 10 on errors name the current leader
/// (KIP-951). Only coordinators write to the cluster's own topics. With acks=0 there is no response; a failure closes the connection, as in
/// Kafka, so that the client refreshes its metadata.
/// </summary>
internal sealed class ProduceHandler(BrokerEnvironment broker) : ApiHandler<ProduceRequest, ProduceResponse>
{
    /// <summary>The first version whose response names the current leader (KIP-951).</summary>
    private const short LeaderHintVersion = 10;

    /// <summary>The first version that names topics by id (KIP-516).</summary>
    private const short TopicIdVersion = 13;

    /// <summary>The default timeout of clients. A longer wait needs memory from the budget.</summary>
    private static readonly TimeSpan ShortWaitMax = TimeSpan.FromSeconds(30);

    public override bool IsPipelined => true;

    protected override Verdict Authorize(ProduceRequest request, RequestContext context)
    {
        var access = context.Access;
        var byId = context.Version >= TopicIdVersion;
        var ofTransaction = request.TransactionalId is { } id ? access.Check(AclOperation.Write, Resource.TransactionalId(id)) : null;
        // An allowed request allocates nothing here.
        foreach (var topic in request.TopicData)
        {
            var denial = ofTransaction ?? access.CheckTopic(AclOperation.Write, byId, topic.TopicId, topic.Name);
            if (denial is not null)
                return Split(request, topic, denial, access, byId);
        }

        return Allowed;
    }

    /// <summary>The denial of the topic <paramref name="first"/> is counted already. That of a transaction is for all topics.</summary>
    private static Verdict Split(ProduceRequest request, ProduceRequest.TopicProduceData first, Fault denial, Access access, bool byId) =>
        Split(
            request.TopicData,
            topic =>
                topic == first || denial.Code == ErrorCode.TransactionalIdAuthorizationFailed
                    ? denial
                    : access.CheckTopic(AclOperation.Write, byId, topic.TopicId, topic.Name),
            (response, topic, fault) =>
                response.Responses.Add(
                    new()
                    {
                        Name = topic.Name,
                        TopicId = topic.TopicId,
                        PartitionResponses = topic.PartitionData.ConvertAll(data =>
                            Describe(data.Index, ProduceResult.Refused(fault.Code))
                        ),
                    }
                )
        );

    protected override async ValueTask<ProduceResponse?> HandleAsync(ProduceRequest request, RequestContext context)
    {
        var startedAt = broker.Time.GetTimestamp();
        var transaction = ProducedTransaction.Find(broker, request, context.Version);
        var (response, pending) = transaction is { MustVerify: true }
            ? await VerifyAndAppendAsync(request, transaction, context)
            : AppendAll(request, transaction, context.Version);
        context.ReleaseRequest();
        if (request.Acks == 0)
            return EndWithoutResponse(response);
        if (pending is not null)
        {
            using var wait = BudgetedWait.Begin(broker.WaitingBudget, request.TimeoutMs, ShortWaitMax, pending.Count);
            await WaitAsync(pending, request.Acks, wait.Time);
        }

        broker.Traffic.OnAcknowledged(startedAt);
        if (context.Version >= LeaderHintVersion)
            HintAtLeaders(request, response, context.Connection);
        return response;
    }

    /// <summary>The next request of the connection waits, too: its batches have to come after these.</summary>
    private async ValueTask<(ProduceResponse Response, List<Pending>? Pending)> VerifyAndAppendAsync(
        ProduceRequest request,
        ProducedTransaction transaction,
        RequestContext context
    )
    {
        var appended = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        context.Ordered = appended.Task;
        try
        {
            await transaction.VerifyAsync(broker.Verifier);
            return AppendAll(request, transaction, context.Version);
        }
        finally
        {
            appended.SetResult();
        }
    }

    private (ProduceResponse Response, List<Pending>? Pending) AppendAll(
        ProduceRequest request,
        ProducedTransaction? transaction,
        short version
    )
    {
        var response = new ProduceResponse { Responses = new(request.TopicData.Count) };
        List<Pending>? pending = null;
        foreach (var topic in request.TopicData)
        {
            var topicResponse = new ProduceResponse.TopicProduceResponse { Name = topic.Name, TopicId = topic.TopicId };
            foreach (var data in topic.PartitionData)
            {
                var (partition, outcome) = AppendToPartition(request, topic, data, transaction, version);
                broker.Metrics?.Produced(partition?.TopicPartition.Topic ?? topic.Name, data.Records.Length, outcome.Error);
                if (outcome.Error == ErrorCode.None)
                    broker.Traffic.OnAppended(outcome.LastOffset - outcome.BaseOffset + 1, data.Records.Length);
                var partitionResponse = Describe(data.Index, outcome);
                topicResponse.PartitionResponses.Add(partitionResponse);
                if (outcome.Error == ErrorCode.None && !partition!.Producing.MayAcknowledge(outcome, request.Acks))
                    (pending ??= []).Add(new Pending(partition, outcome, partitionResponse));
            }

            response.Responses.Add(topicResponse);
        }

        return (response, pending);
    }

    private void HintAtLeaders(ProduceRequest request, ProduceResponse response, Connection connection)
    {
        LeaderHints? hints = null;
        for (var i = 0; i < response.Responses.Count; i++)
        {
            foreach (var partition in response.Responses[i].PartitionResponses)
            {
                if (partition.ErrorCode != ErrorCode.NotLeaderOrFollower)
                    continue;
                hints ??= new LeaderHints(broker, connection);
                if (hints.Find(request.TopicData[i].TopicId, request.TopicData[i].Name, partition.Index) is var (leader, epoch))
                    partition.CurrentLeader = new() { LeaderId = leader.Value, LeaderEpoch = epoch.Value };
            }
        }

        if (hints is null)
            return;
        foreach (var (id, address, rack) in hints.Nodes)
            response.NodeEndpoints.Add(
                new()
                {
                    NodeId = id.Value,
                    Host = address.Host,
                    Port = address.Port,
                    Rack = rack,
                }
            );
    }

    private (Partition? Partition, ProduceResult Outcome) AppendToPartition(
        ProduceRequest request,
        ProduceRequest.TopicProduceData topic,
        ProduceRequest.PartitionProduceData data,
        ProducedTransaction? transaction,
        short version
    )
    {
        if (transaction?.Refusal is { } refusal)
            return (null, refusal);
        if (request.Acks is < -1 or > 1)
            return (null, ProduceResult.Refused(ErrorCode.InvalidRequiredAcks));
        var partition = Find(broker, topic, data.Index, version);
        if (partition is null)
            return (null, ProduceResult.Refused(broker.MissingPartition(version >= TopicIdVersion, topic.TopicId, topic.Name, data.Index)));
        if (TopicImage.IsNameOfInternal(partition.TopicPartition.Topic))
            return (
                partition,
                ProduceResult.Refused(ErrorCode.InvalidTopicException, $"Cannot append to internal topic {partition.TopicPartition.Topic}")
            );
        if (data.Records.IsNull)
            return (partition, ProduceResult.Refused(ErrorCode.InvalidRecord, "The request has no records for this partition."));
        var outcome = AppendBatch(
            partition,
            data.Records.Memory,
            request.Acks,
            version,
            transaction?.VerificationOf(partition.TopicPartition)
        );
        if (outcome.Error != ErrorCode.None)
            transaction?.ExpectRetry(partition);
        return (partition, outcome);
    }

    private static ProduceResult AppendBatch(
        Partition partition,
        ReadOnlyMemory<byte> data,
        short acks,
        short version,
        Verification? verification
    )
    {
        if (verification is { Error: not ErrorCode.None } refused)
            return ProduceResult.Refused(refused.Error, refused.Message);
        // Only this request uses its memory: the log patches offsets into it and writes it.
        var records = System.Runtime.InteropServices.MemoryMarshal.AsMemory(data);
        return partition.Producing.Append(records, acks, version, verification?.Guard);
    }

    internal static Partition? Find(BrokerEnvironment broker, ProduceRequest.TopicProduceData topic, int index, short version) =>
        version >= TopicIdVersion ? broker.Partitions.Find(topic.TopicId, index) : broker.Partitions.Find(topic.Name, index);

    private static ProduceResponse.PartitionProduceResponse Describe(int index, ProduceResult outcome) =>
        new()
        {
            Index = index,
            ErrorCode = outcome.Error,
            ErrorMessage = outcome.Message,
            BaseOffset = outcome.BaseOffset,
            LogAppendTimeMs = outcome.LogAppendTimeMs,
            LogStartOffset = outcome.LogStartOffset,
            RecordErrors =
                outcome.Error == ErrorCode.None
                    ? []
                    :
                    [
                        .. outcome.RecordErrors.Select(error => new ProduceResponse.BatchIndexAndErrorMessage
                        {
                            BatchIndex = error.BatchIndex,
                            BatchIndexErrorMessage = error.Message,
                        }),
                    ],
        };

    private static ProduceResponse? EndWithoutResponse(ProduceResponse response)
    {
        var failure = response
            .Responses.SelectMany(topic => topic.PartitionResponses)
            .FirstOrDefault(partition => partition.ErrorCode != ErrorCode.None);
        return failure is null ? null : throw new InvalidFrameException($"A Produce request with acks=0 failed with {failure.ErrorCode}.");
    }

    private async ValueTask WaitAsync(List<Pending> pending, short acks, TimeSpan timeout)
    {
        var started = broker.Time.GetTimestamp();
        broker.Metrics?.ProducesWaiting(1);
        foreach (var (partition, appended, response) in pending)
        {
            var left = timeout - broker.Time.GetElapsedTime(started);
            response.ErrorCode = ErrorAfterAppend(
                await partition.Producing.WaitAsync(appended, acks, left > TimeSpan.Zero ? left : TimeSpan.Zero)
            );
            if (response.ErrorCode == ErrorCode.None)
                continue;
            response.BaseOffset = -1;
            broker.Metrics?.Produced(partition.TopicPartition.Topic, 0, response.ErrorCode);
        }

        broker.Metrics?.ProducesWaiting(-1);
    }

    /// <summary>
    /// The next leader may have this batch. After NOT_LEADER_OR_FOLLOWER librdkafka treats it as unwritten and merges it with later
    /// records. The next leader refuses such a batch, and librdkafka then writes the records again under another epoch.
    /// </summary>
    private static ErrorCode ErrorAfterAppend(ErrorCode error) =>
        error is ErrorCode.NotLeaderOrFollower or ErrorCode.KafkaStorageError ? ErrorCode.NotEnoughReplicasAfterAppend : error;

    private readonly record struct Pending(Partition Partition, ProduceResult Appended, ProduceResponse.PartitionProduceResponse Response);
}
