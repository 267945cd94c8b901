using LogCluster.Core;

namespace LogCluster.Protocol.Rpc;

/// <summary>
/// Translates internal calls to and from the tagged fields of release 0.10.0. Senders use these fields until the cluster is finalized, and
/// nodes always accept them. This encoding is frozen: a new call uses only the envelope.
/// </summary>
internal static class LegacyFields
{
    /// <summary>The beginnings of the wait reasons that 0.10.0 reports, after the topic if there is one.</summary>
    private static readonly (string Phrase, WaitCode Code)[] WaitPhrases =
    [
        ("does not exist", WaitCode.TopicMissing),
        ("needs a larger max.message.bytes", WaitCode.RecordTooLarge),
        ("is compacted, and takes no record without a key", WaitCode.RecordRejected),
        ("refuses a record", WaitCode.RecordRejected),
        ("needs errors.deadletterqueue.group.enable=true", WaitCode.DeadLettersDisabled),
        ("does not begin with", WaitCode.InvalidDeadLetterTopic),
        ("is the topic that it reads", WaitCode.InvalidDeadLetterTopic),
        ("messages match no binding", WaitCode.Unroutable),
        ("prepared messages have had all their check-backs", WaitCode.Undecided),
        ("its disk is full", WaitCode.DiskFull),
        ("gets nothing, because its owner", WaitCode.PermissionDenied),
        ("cron messages are suspended", WaitCode.PermissionDenied),
        ("its source is not read, because its owner", WaitCode.PermissionDenied),
        ("its dead letters have lost a right", WaitCode.PermissionDenied),
    ];

    /// <summary>Returns the call in the legacy fields of a request; null without one.</summary>
    public static RpcId? FindCall(IRequest carrier) =>
        carrier switch
        {
            ReadShareGroupStateSummaryRequest { AmqpFrame.IsEmpty: false } => RpcId.SendLinkFrame,
            ReadShareGroupStateSummaryRequest { LoadsQueues: true, Topics: [_] } => RpcId.LoadQueues,
            ReadShareGroupStateSummaryRequest { VerifiesQueues: true, Topics: [_] } => RpcId.VerifyQueues,
            DescribeProducersRequest { PendingMax: >= 0, Topics: [_] } => RpcId.DescribeExchange,
            AllocateProducerIdsRequest { RestoredRecords.Count: > 0 } => RpcId.RestoreMetadata,
            // In both backup messages, the byte after the version identifies the call.
            DescribeClusterRequest { BackupStep.Span: [_, _, var kind, ..] } => LegacyBackupSteps.FindCall(kind),
            DescribeClusterRequest { Backup.Span: [_, _, var action, ..] } => RpcCalls.Of(unchecked((BackupAction)action))?.Id,
            DescribeClusterRequest { TrafficSinceMs: >= 0 } => RpcId.DescribeTraffic,
            DescribeClusterRequest { ProgramsOf.Count: > 0 } => RpcId.DescribeControllers,
            DescribeClusterRequest { WantsStrandedClients: true } => RpcId.ListStrandedClients,
            DescribeClusterRequest { AmqpPath.Length: > 0 } => RpcId.ReadAmqp,
            DescribeClusterRequest { AmqpChange.Length: > 0 } => RpcId.ChangeAmqp,
            DescribeClusterRequest { RegistryCaller.Length: > 0 } => RpcId.ForwardToRegistry,
            DescribeClusterRequest http when http.RegistryCall.StartsWith("DELETE ", StringComparison.Ordinal) => RpcId.DeleteFromRegistry,
            DescribeClusterRequest { RegistryCall.Length: > 0 } => RpcId.CallRegistry,
            _ => null,
        };

    /// <inheritdoc cref="IncomingRpc.ReadRequest"/>
    public static (IMessage? Request, long MetadataOffset) ReadRequest(RpcId id, IRequest carrier) =>
        LegacyBackupSteps.Contains(id)
            ? LegacyBackupSteps.ReadRequest(id, ((DescribeClusterRequest)carrier).BackupStep.ToArray())
            : (ReadFields(id, carrier), 0);

    /// <summary>Returns the Kafka response with a result. Where 0.10.0 has no error field, an error leaves the response empty.</summary>
    public static IMessage WriteResponse(RpcId id, IRequest carrier, RpcResult<IMessage> result) =>
        carrier switch
        {
            DescribeClusterRequest request => WriteClusterResponse(id, request, result),
            DescribeProducersRequest request => WriteExchangeResponse(request.Topics[0], result),
            AllocateProducerIdsRequest => new AllocateProducerIdsResponse { ErrorCode = result.Code },
            _ => new ReadShareGroupStateSummaryResponse { TookAmqpFrame = result.Response is LinkFrameResponse { IsAccepted: true } },
        };

    /// <summary>Recovers the code and the topic of a wait reason from its text, which is all that 0.10.0 reports.</summary>
    public static WaitReason ReadWaitReason(string text)
    {
        var (topic, clause) = ("", text);
        foreach (var prefix in (string[])["target ", "its dead-letter topic "])
        {
            if (text.StartsWith(prefix, StringComparison.Ordinal) && text[prefix.Length..].Split(' ', 2) is [var name, var rest])
                (topic, clause) = (name, rest);
        }

        return new(Array.Find(WaitPhrases, known => clause.StartsWith(known.Phrase, StringComparison.Ordinal)).Code, text, topic);
    }

    /// <summary>Encodes a call in its legacy fields; null if 0.10.0 does not have the call.</summary>
    public static IRequest? WriteRequest(RpcId id, IMessage request, long metadataOffset) =>
        request switch
        {
            LinkFrameRequest amqp => new ReadShareGroupStateSummaryRequest { AmqpFrame = amqp.Frame },
            QueuePartitions queues => new ReadShareGroupStateSummaryRequest
            {
                GroupId = queues.GroupId,
                LoadsQueues = id == RpcId.LoadQueues,
                VerifiesQueues = id == RpcId.VerifyQueues,
                Topics =
                [
                    new()
                    {
                        TopicId = queues.TopicId,
                        Partitions = queues.Partitions.ConvertAll(index => new ReadShareGroupStateSummaryRequest.PartitionData
                        {
                            Partition = index,
                        }),
                    },
                ],
            },
            DescribeExchangeRequest exchange => new DescribeProducersRequest
            {
                PendingMax = exchange.PendingMax,
                PendingId = exchange.PendingId,
                Topics = [new() { Name = exchange.Topic, PartitionIndexes = exchange.Partitions }],
            },
            RestoreMetadataRequest saved => new AllocateProducerIdsRequest
            {
                BrokerId = saved.BrokerId,
                BrokerEpoch = saved.BrokerEpoch,
                RestoredRecords = saved.Records,
            },
            _ => WriteClusterRequest(id, request, metadataOffset),
        };

    private static DescribeClusterRequest? WriteClusterRequest(RpcId id, IMessage request, long metadataOffset) =>
        (id, request) switch
        {
            (_, TrafficRequest traffic) => new() { TrafficSinceMs = traffic.SinceMs },
            (_, ControllerSoftwareRequest software) => new() { ProgramsOf = software.NodeIds },
            (RpcId.ListStrandedClients, _) => new() { WantsStrandedClients = true },
            (RpcId.ReadAmqp, HttpCall http) => new() { AmqpPath = http.Target },
            (RpcId.ChangeAmqp, HttpCall http) => new() { AmqpChange = $"{http.Method} {http.Target}", AmqpBody = http.Body },
            (_, HttpCall http) when IsRegistry(id) => new()
            {
                RegistryCall = $"{http.Method} {http.Target}",
                RegistryBody = http.Body,
                RegistryCaller = http.OnBehalfOf,
            },
            (_, BackupRequest backup) => new() { Backup = WriteBackupRequest(id, backup) },
            _ when LegacyBackupSteps.Contains(id) => new() { BackupStep = LegacyBackupSteps.WriteRequest(id, request, metadataOffset) },
            _ => null,
        };

    private static byte[] WriteBackupRequest(RpcId id, BackupRequest request)
    {
        request.Action = Enum.GetValues<BackupAction>().First(action => RpcCalls.Of(action)!.Id == id);
        return VersionPrefix.Encode(request);
    }

    private static IMessage? ReadFields(RpcId id, IRequest carrier) =>
        carrier switch
        {
            ReadShareGroupStateSummaryRequest amqp when id == RpcId.SendLinkFrame => new LinkFrameRequest { Frame = amqp.AmqpFrame },
            ReadShareGroupStateSummaryRequest { Topics: [var topic] } queues => new QueuePartitions
            {
                GroupId = queues.GroupId,
                TopicId = topic.TopicId,
                Partitions = topic.Partitions.ConvertAll(one => one.Partition),
            },
            DescribeProducersRequest { Topics: [var topic] } exchange => new DescribeExchangeRequest
            {
                Topic = topic.Name,
                Partitions = topic.PartitionIndexes,
                PendingMax = exchange.PendingMax,
                PendingId = exchange.PendingId,
            },
            AllocateProducerIdsRequest saved => new RestoreMetadataRequest
            {
                BrokerId = saved.BrokerId,
                BrokerEpoch = saved.BrokerEpoch,
                Records = saved.RestoredRecords,
            },
            DescribeClusterRequest fields => id switch
            {
                RpcId.DescribeTraffic => new TrafficRequest { SinceMs = fields.TrafficSinceMs },
                RpcId.DescribeControllers => new ControllerSoftwareRequest { NodeIds = fields.ProgramsOf },
                RpcId.ListStrandedClients => new EmptyMessage(),
                RpcId.ReadAmqp => new HttpCall { Method = "GET", Target = fields.AmqpPath },
                RpcId.ChangeAmqp => ReadHttpCall(fields.AmqpChange, fields.AmqpBody, onBehalfOf: ""),
                _ when IsRegistry(id) => ReadHttpCall(fields.RegistryCall, fields.RegistryBody, fields.RegistryCaller),
                _ => VersionPrefix.Decode<BackupRequest>(fields.Backup.ToArray()),
            },
            _ => null,
        };

    private static HttpCall? ReadHttpCall(string line, ReadOnlyMemory<byte> body, string onBehalfOf) =>
        line.Split(' ', 2) is [var method, var target]
            ? new()
            {
                Method = method,
                Target = target,
                Body = body.ToArray(),
                OnBehalfOf = onBehalfOf,
            }
            : null;

    private static DescribeClusterResponse WriteClusterResponse(RpcId id, DescribeClusterRequest request, RpcResult<IMessage> result)
    {
        var response = new DescribeClusterResponse();
        var http = new RpcResult<HttpReply>(result.Response as HttpReply, result.Error);
        if (LegacyBackupSteps.Contains(id))
            response.Backup = LegacyBackupSteps.WriteResponse(result);
        else if (id is RpcId.ReadAmqp or RpcId.ChangeAmqp)
            (response.AmqpStatus, response.AmqpJson) = http.ToManagementReply();
        else if (IsRegistry(id))
            (response.RegistryStatus, response.RegistryJson) = http.ToRegistryReply();
        else if (result.Response is TrafficReport traffic)
            response.Traffic = VersionPrefix.Encode(traffic);
        else if (result.Response is ControllerSoftwareList software)
            response.Programs = software.Controllers.ConvertAll(one => new DescribeClusterResponse.ControllerProgram
            {
                NodeId = one.NodeId,
                IsKafka = one.IsKafka,
                Version = one.Version,
            });
        else if (result.Response is StrandedClientList stranded)
            response.StrandedClients = stranded.Clients.ConvertAll(one => new DescribeClusterResponse.StrandedClient
            {
                Host = one.Host,
                Listener = one.Listener,
                GivenAddress = one.GivenAddress,
            });
        else if (!request.Backup.IsEmpty)
            response.Backup = VersionPrefix.Encode(
                result.Response ?? new BackupResponse { ErrorCode = result.Code, ErrorMessage = result.Error?.Message ?? "" }
            );
        return response;
    }

    private static DescribeProducersResponse WriteExchangeResponse(DescribeProducersRequest.TopicRequest topic, RpcResult<IMessage> result)
    {
        var reports = (result.Response as DescribeExchangeResponse)?.Partitions
            ?? topic.PartitionIndexes.ConvertAll(index => new DescribeExchangeResponse.PartitionReport
            {
                Index = index,
                ErrorCode = result.Code,
            });
        var partitions = reports.ConvertAll(one => new DescribeProducersResponse.PartitionResponse
        {
            PartitionIndex = one.Index,
            ErrorCode = one.ErrorCode,
            Exchange = one.Report,
        });
        return new() { Topics = [new() { Name = topic.Name, Partitions = partitions }] };
    }

    public static RpcResult<IMessage> ReadResponse(RpcId id, DescribeClusterResponse fields)
    {
        if (LegacyBackupSteps.Contains(id))
            return LegacyBackupSteps.ReadResponse(id, fields.Backup.ToArray());
        IMessage? response = id switch
        {
            RpcId.DescribeTraffic => VersionPrefix.Decode<TrafficReport>(fields.Traffic.ToArray()),
            RpcId.DescribeControllers => new ControllerSoftwareList
            {
                Controllers = fields.Programs.ConvertAll(one => new ControllerSoftwareList.Controller
                {
                    NodeId = one.NodeId,
                    IsKafka = one.IsKafka,
                    Version = one.Version,
                }),
            },
            RpcId.ListStrandedClients => new StrandedClientList
            {
                Clients = fields.StrandedClients.ConvertAll(one => new StrandedClientList.StrandedClient
                {
                    Host = one.Host,
                    Listener = one.Listener,
                    GivenAddress = one.GivenAddress,
                }),
            },
            RpcId.ReadAmqp or RpcId.ChangeAmqp => new HttpReply { Status = fields.AmqpStatus, Body = fields.AmqpJson.ToArray() },
            _ when IsRegistry(id) => new HttpReply { Status = fields.RegistryStatus, Body = fields.RegistryJson.ToArray() },
            _ => VersionPrefix.Decode<BackupResponse>(fields.Backup.ToArray()),
        };
        return response is BackupResponse { ErrorCode: not ErrorCode.None } failed
            ? new Fault(failed.ErrorCode, failed.ErrorMessage)
            : RpcClient.ResultOf(response);
    }

    public static RpcResult<IMessage> ReadResponse(RpcId id, ReadShareGroupStateSummaryResponse fields) =>
        new(id == RpcId.SendLinkFrame ? new LinkFrameResponse { IsAccepted = fields.TookAmqpFrame } : new EmptyMessage());

    public static RpcResult<IMessage> ReadResponse(DescribeProducersResponse fields)
    {
        var reports = fields
            .Topics[0]
            .Partitions.ConvertAll(one => new DescribeExchangeResponse.PartitionReport
            {
                Index = one.PartitionIndex,
                ErrorCode = one.ErrorCode,
                Report = one.Exchange.ToArray(),
            });
        var isIgnored = reports.Exists(one => one is { ErrorCode: ErrorCode.None, Report.IsEmpty: true });
        return RpcClient.ResultOf(isIgnored ? null : new DescribeExchangeResponse { Partitions = reports });
    }

    /// <summary>Reads the result of RestoreMetadata. A controller that ignores the records allocates producer ids instead.</summary>
    public static RpcResult<IMessage> ReadResponse(AllocateProducerIdsResponse fields) =>
        fields.ErrorCode != ErrorCode.None
            ? new Fault(fields.ErrorCode, null)
            : RpcClient.ResultOf(fields.ProducerIdLen > 0 ? null : new EmptyMessage());

    private static bool IsRegistry(RpcId id) => id is RpcId.CallRegistry or RpcId.DeleteFromRegistry or RpcId.ForwardToRegistry;
}
