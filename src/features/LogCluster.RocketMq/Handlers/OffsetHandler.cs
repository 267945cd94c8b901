using LogCluster.Metadata.Controllers;
using LogCluster.RocketMq.Clients;
using LogCluster.RocketMq.Groups;
using LogCluster.RocketMq.Partitions;
using LogCluster.RocketMq.Runtime;
using LogCluster.RocketMq.Topics;
using LogCluster.RocketMq.Wire;

namespace LogCluster.RocketMq.Handlers;

/// <summary>Handles committed offsets, and the offset lookups in one queue.</summary>
internal sealed class OffsetHandler(
    RocketMqContext node,
    TopicDirectory topics,
    QueueReader reader,
    LocalGroups groups,
    GroupCommands coordinator
)
{
    private readonly StartOffsets _starts = new(node, reader, coordinator);

    /// <summary>Handles request 14. Returns NOT_FOUND if the client should choose its start position.</summary>
    public async Task<Command> QueryAsync(Request request)
    {
        var (group, queue) = (request.Group(GroupAccess.CheckGroupDescription), topics.QueueOf(request, AclOperation.Describe));
        if (node.Image.IsHidden(queue.Topic))
            throw new RemotingException(ResponseCode.Unavailable, $"The topic {queue.Topic} is being restored.");
        if (groups.Find(group) is { } local)
        {
            local.Forget(request.Client, queue);
            await local.DemandReportAsync();
        }

        // A caller that turns this flag off asks for the stored commit, not for the offset at which the group continues.
        var wantsPosition = request.Command.Flag("setZeroIfNotFound", fallback: true);
        return await (wantsPosition ? _starts.FindAsync(request, group, queue) : coordinator.FindCommitAsync(group, queue)) is { } offset
            ? Respond(offset)
            : new(ResponseCode.NotFound) { Remark = "The group has no committed offset for this queue." };
    }

    /// <summary>Handles request 15.</summary>
    public async Task<Command> CommitAsync(Request request)
    {
        var (queue, offset) = (topics.QueueOf(request, AclOperation.Read), request.Command.Long("commitOffset"));
        var group = groups.Enter(request, Names.KafkaGroup(request.Command["consumerGroup"]));
        var result = group.Commit(
            request.Client,
            queue,
            offset >= 0 ? offset : throw RemotingException.Invalid("The field commitOffset must not be negative.")
        );
        await group.FlushAsync();
        RemotingException.ThrowIfFailed(result.ErrorCode, $"commit the offset of {queue}");
        return Command.Success();
    }

    /// <summary>Handles request 29: the first offset at or after a time or, for the upper boundary, the last one up to it.</summary>
    public async Task<Command> SearchAsync(Request request)
    {
        var isUpper = string.Equals(request.Command.Optional("boundaryType"), "UPPER", StringComparison.OrdinalIgnoreCase);
        var found = await LocateAsync(request, Math.Clamp(request.Command.Long("timestamp"), 0, long.MaxValue - 1) + (isUpper ? 1 : 0));
        return Respond(isUpper ? Math.Max(found.StartOffset, found.Offset - 1) : found.Offset);
    }

    /// <summary>Handles request 30.</summary>
    public async Task<Command> GetMaxAsync(Request request) => Respond((await LocateAsync(request)).EndOffset);

    /// <summary>Handles request 31.</summary>
    public async Task<Command> GetMinAsync(Request request) => Respond((await LocateAsync(request)).StartOffset);

    /// <summary>Handles request 32.</summary>
    public async Task<Command> GetEarliestTimeAsync(Request request) =>
        new(ResponseCode.Success) { ["timestamp"] = $"{(await LocateAsync(request, timestampMs: 0)).TimestampMs}" };

    private static Command Respond(long offset) => new(ResponseCode.Success) { ["offset"] = $"{offset}" };

    private Task<RecordLocation> LocateAsync(Request request, long timestampMs = -1) =>
        reader.LocateAsync(request, topics.QueueOf(request, AclOperation.Describe), timestampMs);
}
