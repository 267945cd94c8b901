using LogCluster.Core;
using static LogCluster.Protocol.RestorePoint;

namespace LogCluster.Protocol.Rpc;

/// <summary>
/// The part of <see cref="LegacyFields"/> for backup steps. In 0.10.0 they all share one message, and a partly filled
/// <see cref="RestorePoint"/> is both argument and result.
/// </summary>
internal static class LegacyBackupSteps
{
    /// <summary>The calls by <see cref="BackupStep.Kind"/>.</summary>
    private static readonly RpcId[] Kinds =
    [
        RpcId.ReadGroupOffsets,
        RpcId.ReadShareStates,
        RpcId.AwaitMarkers,
        RpcId.CaptureStateOffsets,
        RpcId.CaptureEndOffsets,
        RpcId.UploadPack,
        RpcId.UpdateBackedUpOffsets,
        RpcId.AppendRestoredBatches,
        RpcId.FinishLog,
        RpcId.RestoreGroupOffsets,
        RpcId.RestoreShareState,
        RpcId.CreateShareGroup,
        RpcId.SkipProducerIds,
        RpcId.RestoreSchemas,
    ];

    public static bool Contains(RpcId id) => Array.IndexOf(Kinds, id) >= 0;

    public static RpcId? FindCall(byte kind) => kind < Kinds.Length ? Kinds[kind] : null;

    public static byte[] WriteRequest(RpcId id, IMessage request, long metadataOffset)
    {
        BackupStep step = request switch
        {
            ShardRequest shard => new() { Shard = shard.Shard },
            UploadPackRequest copy => new()
            {
                Address = copy.Address,
                BackupId = copy.BackupId,
                Pack = copy.Pack,
                BytesMax = copy.BytesMax,
            },
            RestoreLogRequest log => new()
            {
                Address = log.Address,
                BackupId = log.BackupId,
                TargetId = log.TargetId,
            },
            RestoreSchemasRequest schemas => new()
            {
                SchemasOffset = schemas.Offset,
                Schemas = schemas.Records.ConvertAll(one => new BackupStep.SchemaRecord { Key = one.Key, Value = one.Value }),
            },
            _ => new(),
        };
        (step.Kind, step.MetadataOffset) = ((sbyte)Array.IndexOf(Kinds, id), metadataOffset);
        step.Excerpt = VersionPrefix.Encode(PointOf(request));
        return VersionPrefix.Encode(step);
    }

    public static (IMessage? Request, long MetadataOffset) ReadRequest(RpcId id, ReadOnlyMemory<byte> bytes)
    {
        if (VersionPrefix.Decode<BackupStep>(bytes) is not { } step || VersionPrefix.Decode<RestorePoint>(step.Excerpt) is not { } point)
            return default;
        IMessage? request = id switch
        {
            RpcId.ReadGroupOffsets or RpcId.ReadShareStates or RpcId.AwaitMarkers => new ShardRequest { Shard = step.Shard },
            RpcId.CaptureStateOffsets or RpcId.CaptureEndOffsets => new CaptureOffsetsRequest
            {
                Topics = point.Topics.ConvertAll(one => new CaptureOffsetsRequest.TopicMarks
                {
                    Name = one.Name,
                    Id = one.Id,
                    Partitions = one.Partitions,
                }),
            },
            RpcId.UploadPack when point.Topics is [var topic] => new UploadPackRequest
            {
                Address = step.Address,
                BackupId = step.BackupId,
                Pack = step.Pack,
                BytesMax = step.BytesMax,
                Topic = topic.Name,
                TopicId = topic.Id,
                Partitions = topic.Partitions,
            },
            RpcId.UpdateBackedUpOffsets => new BackedUpOffsetsRequest
            {
                Logs =
                [
                    .. from topic in point.Topics
                    from saved in topic.Partitions
                    select new BackedUpOffsetsRequest.CopiedLog
                    {
                        TopicId = topic.Id,
                        Partition = saved.Index,
                        CopiedOffset = saved.CopiedOffset,
                    },
                ],
            },
            RpcId.AppendRestoredBatches or RpcId.FinishLog when point.Topics is [{ Partitions: [var partition] } topic] =>
                new RestoreLogRequest
                {
                    Address = step.Address,
                    BackupId = step.BackupId,
                    SourceId = topic.Id,
                    TargetId = step.TargetId,
                    Partition = partition,
                    Extents = topic.Extents,
                },
            RpcId.RestoreGroupOffsets => new SavedOffsetList { Positions = point.Positions },
            RpcId.RestoreShareState when point.Shares is [var share] => new RestoreShareStateRequest { Share = share },
            RpcId.CreateShareGroup => new SavedShareList { Shares = point.Shares },
            RpcId.SkipProducerIds => new SkipProducerIdsRequest { FirstIdMin = point.NextProducerId },
            RpcId.RestoreSchemas => new RestoreSchemasRequest
            {
                Offset = step.SchemasOffset,
                Records = step.Schemas.ConvertAll(one => new RestoreSchemasRequest.SchemaRecord { Key = one.Key, Value = one.Value }),
            },
            _ => null,
        };
        return (request, step.MetadataOffset);
    }

    public static byte[] WriteResponse(RpcResult<IMessage> result) =>
        VersionPrefix.Encode<BackupStepResult>(
            result.IsSuccess
                ? new() { Excerpt = VersionPrefix.Encode(PointOf(result.Response)) }
                : new() { Problem = result.Error.Message ?? $"{result.Code}", IsDamage = result.Code == ErrorCode.InvalidRequest }
        );

    public static RpcResult<IMessage> ReadResponse(RpcId id, ReadOnlyMemory<byte> bytes)
    {
        var result = VersionPrefix.Decode<BackupStepResult>(bytes);
        if (result is { Problem.Length: > 0 })
            return new Fault(result.IsDamage ? ErrorCode.InvalidRequest : ErrorCode.KafkaStorageError, result.Problem);
        if (result is null || VersionPrefix.Decode<RestorePoint>(result.Excerpt) is not { } point)
            return RpcClient.Unsupported;
        IMessage response = id switch
        {
            RpcId.ReadGroupOffsets => new SavedOffsetList { Positions = point.Positions },
            RpcId.ReadShareStates => new SavedShareList { Shares = point.Shares },
            RpcId.AwaitMarkers => new AwaitMarkersResponse
            {
                Topics = point.Topics.ConvertAll(one => new AwaitMarkersResponse.UnmarkedTopic { Name = one.Name, Problem = one.Problem }),
            },
            RpcId.CaptureStateOffsets or RpcId.CaptureEndOffsets => new CaptureOffsetsResponse
            {
                Topics = point.Topics.ConvertAll(one => new CaptureOffsetsResponse.TopicResult
                {
                    Problem = one.Problem,
                    Partitions = one.Partitions,
                }),
            },
            RpcId.UploadPack => new UploadPackResponse
            {
                TopicId = point.Topics[0].Id,
                Partitions = point.Topics[0].Partitions,
                Extents = point.Topics[0].Extents,
            },
            RpcId.AppendRestoredBatches or RpcId.FinishLog => new RestoreLogResponse
            {
                LogEndOffset = point.Topics[0].Partitions[0].CopiedOffset,
            },
            _ => new EmptyMessage(),
        };
        return new(response);
    }

    /// <summary>Returns the partly filled restore point for a request or a response.</summary>
    private static RestorePoint PointOf(IMessage message) =>
        message switch
        {
            SavedOffsetList offsets => new() { Positions = offsets.Positions },
            SavedShareList shares => new() { Shares = shares.Shares },
            RestoreShareStateRequest state => new() { Shares = [state.Share] },
            SkipProducerIdsRequest skip => new() { NextProducerId = skip.FirstIdMin },
            _ => new() { Topics = TopicsOf(message) },
        };

    private static List<SavedTopic> TopicsOf(IMessage message) =>
        message switch
        {
            AwaitMarkersResponse markers => markers.Topics.ConvertAll(one => new SavedTopic { Name = one.Name, Problem = one.Problem }),
            CaptureOffsetsRequest marks => marks.Topics.ConvertAll(one => new SavedTopic
            {
                Name = one.Name,
                Id = one.Id,
                Partitions = one.Partitions,
            }),
            CaptureOffsetsResponse marks => marks.Topics.ConvertAll(one => new SavedTopic
            {
                Problem = one.Problem,
                Partitions = one.Partitions,
            }),
            UploadPackRequest copy =>
            [
                new()
                {
                    Name = copy.Topic,
                    Id = copy.TopicId,
                    Partitions = copy.Partitions,
                },
            ],
            UploadPackResponse copy =>
            [
                new()
                {
                    Id = copy.TopicId,
                    Partitions = copy.Partitions,
                    Extents = copy.Extents,
                },
            ],
            BackedUpOffsetsRequest release =>
            [
                .. from log in release.Logs
                group new SavedPartition { Index = log.Partition, CopiedOffset = log.CopiedOffset } by log.TopicId into topic
                select new SavedTopic { Id = topic.Key, Partitions = [.. topic] },
            ],
            RestoreLogRequest log =>
            [
                new()
                {
                    Id = log.SourceId,
                    Partitions = [log.Partition],
                    Extents = log.Extents,
                },
            ],
            RestoreLogResponse log => [new() { Partitions = [new() { CopiedOffset = log.LogEndOffset }] }],
            _ => [],
        };
}
