using LogCluster.Coordinators.ShareStates;
using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.KafkaApi.Requests;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Queues;

/// <summary>The APIs with which brokers reach a share coordinator (KIP-932).</summary>
public static class ShareStateApis
{
    public static IReadOnlyList<IApiHandler> Of(IShareStates states) =>
        [
            new InitializeShareGroupStateHandler(states),
            new ReadShareGroupStateHandler(states),
            new WriteShareGroupStateHandler(states),
            new ReadShareGroupStateSummaryHandler(states),
            new DeleteShareGroupStateHandler(states),
        ];
}

/// <summary>
/// The base handler for share group state APIs, which only cluster nodes may call. Requests on one connection run concurrently, because
/// each share partition sends its own requests.
/// </summary>
public abstract class ShareStateHandler<TRequest, TResponse>(IShareStates states) : ApiHandler<TRequest, TResponse>
    where TRequest : class, IRequest<TRequest, TResponse>
    where TResponse : class, IMessage<TResponse>
{
    public override bool IsPipelined => true;

    /// <summary>
    /// Requires CLUSTER_ACTION. The denial response is built synchronously, which is safe because <see cref="Denied"/> always completes
    /// immediately.
    /// </summary>
    protected override Admission Authorize(TRequest request, RequestContext context) =>
        RequireNode(context, fault => RespondAsync(request, new Denied(fault.Code)).Result);

    protected override async ValueTask<TResponse?> HandleAsync(TRequest request, RequestContext context) =>
        await RespondAsync(request, states);

    protected abstract Task<TResponse> RespondAsync(TRequest request, IShareStates target);

    private sealed class Denied(ErrorCode error) : IShareStates
    {
        public Task<ErrorCode> InitializeAsync(ShareKey key, int stateEpoch, long startOffset) => Task.FromResult(error);

        public Task<ErrorCode> SkipAsync(ShareKey key, int stateEpoch, long offset) => Task.FromResult(error);

        public Task<(ErrorCode Error, ShareState State)> ReadAsync(ShareKey key, int leaderEpoch) => SummarizeAsync(key);

        public Task<ErrorCode> WriteAsync(ShareKey key, ShareState change) => Task.FromResult(error);

        public Task<(ErrorCode Error, ShareState State)> SummarizeAsync(ShareKey key, bool wantsOutline = false) =>
            Task.FromResult((error, ShareState.None));

        public Task<ErrorCode> DeleteAsync(ShareKey key) => Task.FromResult(error);
    }
}

/// <summary>Handles InitializeShareGroupState 0, with which the group coordinator creates or resets share partition states.</summary>
public sealed class InitializeShareGroupStateHandler(IShareStates states)
    : ShareStateHandler<InitializeShareGroupStateRequest, InitializeShareGroupStateResponse>(states)
{
    protected override async Task<InitializeShareGroupStateResponse> RespondAsync(
        InitializeShareGroupStateRequest request,
        IShareStates target
    )
    {
        var topics = request.Topics.Select(async topic => new InitializeShareGroupStateResponse.InitializeStateResult
        {
            TopicId = topic.TopicId,
            Partitions = await topic
                .Partitions.Select(data => RunAsync(target, new(request.GroupId, new(topic.TopicId, data.Partition)), data))
                .InOrderAsync(),
        });
        return new() { Results = await topics.InOrderAsync() };
    }

    private static async Task<InitializeShareGroupStateResponse.PartitionResult> RunAsync(
        IShareStates target,
        ShareKey key,
        InitializeShareGroupStateRequest.PartitionData data
    ) =>
        new()
        {
            Partition = data.Partition,
            ErrorCode =
                data.SkippedOffset >= 0
                    ? await target.SkipAsync(key, data.StateEpoch, data.SkippedOffset)
                    : await target.InitializeAsync(key, data.StateEpoch, data.StartOffset),
        };
}

/// <summary>Handles ReadShareGroupState 0, with which a new partition leader loads share partition states.</summary>
public sealed class ReadShareGroupStateHandler(IShareStates states)
    : ShareStateHandler<ReadShareGroupStateRequest, ReadShareGroupStateResponse>(states)
{
    protected override async Task<ReadShareGroupStateResponse> RespondAsync(ReadShareGroupStateRequest request, IShareStates target)
    {
        var topics = request.Topics.Select(async topic => new ReadShareGroupStateResponse.ReadStateResult
        {
            TopicId = topic.TopicId,
            Partitions = await topic
                .Partitions.Select(data => RunAsync(target, new(request.GroupId, new(topic.TopicId, data.Partition)), data))
                .InOrderAsync(),
        });
        return new() { Results = await topics.InOrderAsync() };
    }

    private static async Task<ReadShareGroupStateResponse.PartitionResult> RunAsync(
        IShareStates target,
        ShareKey key,
        ReadShareGroupStateRequest.PartitionData data
    )
    {
        var (error, state) = await target.ReadAsync(key, data.LeaderEpoch);
        return new()
        {
            Partition = data.Partition,
            ErrorCode = error,
            StateEpoch = state.StateEpoch,
            StartOffset = state.StartOffset,
            Notes = VersionPrefix.Encode(state.Notes),
            StateBatches = [.. state.Ranges.Select(range => range.ToBatch())],
        };
    }
}

/// <summary>Handles WriteShareGroupState 0-1, with which a partition leader stores delivery state changes.</summary>
public sealed class WriteShareGroupStateHandler(IShareStates states)
    : ShareStateHandler<WriteShareGroupStateRequest, WriteShareGroupStateResponse>(states)
{
    protected override async Task<WriteShareGroupStateResponse> RespondAsync(WriteShareGroupStateRequest request, IShareStates target)
    {
        var topics = request.Topics.Select(async topic => new WriteShareGroupStateResponse.WriteStateResult
        {
            TopicId = topic.TopicId,
            Partitions = await topic
                .Partitions.Select(data => RunAsync(target, new(request.GroupId, new(topic.TopicId, data.Partition)), data))
                .InOrderAsync(),
        });
        return new() { Results = await topics.InOrderAsync() };
    }

    private static async Task<WriteShareGroupStateResponse.PartitionResult> RunAsync(
        IShareStates target,
        ShareKey key,
        WriteShareGroupStateRequest.PartitionData data
    )
    {
        var change = new ShareState(data.StateEpoch, data.LeaderEpoch, data.StartOffset, data.DeliveryCompleteCount)
        {
            Notes = VersionPrefix.Decode<QueueNotes>(data.Notes.ToArray()),
            Ranges = data.StateBatches.ConvertAll(StateRange.From),
        };
        return new() { Partition = data.Partition, ErrorCode = await target.WriteAsync(key, change) };
    }
}

/// <summary>Handles ReadShareGroupStateSummary 0-1, with which the group coordinator reads share partition start offsets.</summary>
public sealed class ReadShareGroupStateSummaryHandler(IShareStates states)
    : ShareStateHandler<ReadShareGroupStateSummaryRequest, ReadShareGroupStateSummaryResponse>(states)
{
    protected override async Task<ReadShareGroupStateSummaryResponse> RespondAsync(
        ReadShareGroupStateSummaryRequest request,
        IShareStates target
    )
    {
        var topics = request.Topics.Select(async topic => new ReadShareGroupStateSummaryResponse.ReadStateSummaryResult
        {
            TopicId = topic.TopicId,
            Partitions = await topic
                .Partitions.Select(data =>
                    RunAsync(target, new(request.GroupId, new(topic.TopicId, data.Partition)), request.WantsOutlines)
                )
                .InOrderAsync(),
        });
        return new() { Results = await topics.InOrderAsync() };
    }

    private static async Task<ReadShareGroupStateSummaryResponse.PartitionResult> RunAsync(
        IShareStates target,
        ShareKey key,
        bool wantsOutline
    )
    {
        var (error, state) = await target.SummarizeAsync(key, wantsOutline);
        return new()
        {
            Partition = key.Partition.Partition,
            ErrorCode = error,
            StateEpoch = state.StateEpoch,
            LeaderEpoch = state.LeaderEpoch,
            StartOffset = state.StartOffset,
            DeliveryCompleteCount = state.DoneCount,
            Notes = VersionPrefix.Encode(state.Notes),
        };
    }
}

/// <summary>Handles DeleteShareGroupState 0, with which the group coordinator deletes share partition states.</summary>
public sealed class DeleteShareGroupStateHandler(IShareStates states)
    : ShareStateHandler<DeleteShareGroupStateRequest, DeleteShareGroupStateResponse>(states)
{
    protected override async Task<DeleteShareGroupStateResponse> RespondAsync(DeleteShareGroupStateRequest request, IShareStates target)
    {
        var topics = request.Topics.Select(async topic => new DeleteShareGroupStateResponse.DeleteStateResult
        {
            TopicId = topic.TopicId,
            Partitions = await topic
                .Partitions.Select(data => RunAsync(target, new(request.GroupId, new(topic.TopicId, data.Partition)), data))
                .InOrderAsync(),
        });
        return new() { Results = await topics.InOrderAsync() };
    }

    private static async Task<DeleteShareGroupStateResponse.PartitionResult> RunAsync(
        IShareStates target,
        ShareKey key,
        DeleteShareGroupStateRequest.PartitionData data
    ) => new() { Partition = data.Partition, ErrorCode = await target.DeleteAsync(key) };
}
