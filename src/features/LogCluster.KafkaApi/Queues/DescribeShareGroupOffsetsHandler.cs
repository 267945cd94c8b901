using LogCluster.Coordinators.ShareStates;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Core.Waiting;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.KafkaApi.Groups;
using LogCluster.KafkaApi.Requests;
using LogCluster.Node.Authorization;
using LogCluster.Node.Controllers;
using LogCluster.Node.Groups;
using LogCluster.Protocol;
using AskedGroup = LogCluster.Protocol.DescribeShareGroupOffsetsRequest.DescribeShareGroupOffsetsRequestGroup;
using GroupResult = LogCluster.Protocol.DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponseGroup;
using PartitionResult = LogCluster.Protocol.DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponsePartition;

namespace LogCluster.KafkaApi.Queues;

/// <summary>
/// Handles DescribeShareGroupOffsets 0-1: returns the start offsets of share groups. Version 1 adds their lag (KIP-1226).
/// </summary>
public sealed class DescribeShareGroupOffsetsHandler(
    Queueing queues,
    GroupProtocol protocol,
    EndOffsets endOffsets,
    MetadataCache metadata,
    TimeProvider time
) : ApiHandler<DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse>
{
    protected override Admission Authorize(DescribeShareGroupOffsetsRequest request, RequestContext context) => CheckedByHandler;

    protected override async ValueTask<DescribeShareGroupOffsetsResponse?> HandleAsync(
        DescribeShareGroupOffsetsRequest request,
        RequestContext context
    ) =>
        new()
        {
            Groups = await request
                .Groups.DistinctBy(group => group.GroupId, StringComparer.Ordinal)
                .Select(group => DescribeAsync(group, request.WantsOutlines, context.Access))
                .InOrderAsync(),
        };

    private async Task<GroupResult> DescribeAsync(AskedGroup group, bool wantsOutlines, Access access)
    {
        if ((protocol.CheckEnabled() ?? access.CheckGroupDescription(group.GroupId)) is { } fault)
            return new()
            {
                GroupId = group.GroupId,
                ErrorCode = fault.Code,
                ErrorMessage = fault.Message,
            };
        var asked = group.Topics?.SelectMany(topic => topic.Partitions, (topic, index) => new TopicPartition(topic.TopicName, index));
        var progress = await queues.StatesOfAsync(group.GroupId, asked, wantsOutlines);
        var (error, states) = progress;
        var ends = await endOffsets.FindAsync(states.Where(one => one.State.StartOffset >= 0).Select(one => one.Id));
        var counts = await endOffsets.CountAsync(
            states
                .Where(one => ends.GetValueOrDefault(one.Id)?.End > one.State.StartOffset)
                .Select(one => FirstStoredOf(one.Id, one.State)),
            position => ends[position.Partition].End,
            time
        );
        var result = new GroupResult { GroupId = group.GroupId, ErrorCode = error };
        foreach (var topic in states.GroupBy(one => one.Id.Topic, StringComparer.Ordinal))
        {
            if (asked is null && !access.Allows(AclOperation.Describe, Resource.Topic(topic.Key)))
                continue;
            var denial = access.Check(AclOperation.Describe, Resource.Topic(topic.Key));
            result.Topics.Add(
                new()
                {
                    TopicName = topic.Key,
                    TopicId = denial is null ? metadata.Current.FindTopic(topic.Key)?.Id ?? default : default,
                    Partitions = [.. topic.Select(one => ResultOf(one.Id, denial is null ? one.State : ShareState.None, denial))],
                }
            );
        }
        return result;

        LogPosition FirstStoredOf(TopicPartition id, ShareState state) => new(id, Math.Max(state.StartOffset, ends[id].Start));

        PartitionResult ResultOf(TopicPartition id, ShareState state, Fault? denial) =>
            new()
            {
                PartitionIndex = id.Partition,
                StartOffset = state.StartOffset,
                LeaderEpoch = state.LeaderEpoch,
                Notes = VersionPrefix.Encode(state.Notes),
                ErrorCode = denial?.Code ?? (progress.Offline.Contains(id) ? ErrorCode.CoordinatorNotAvailable : ErrorCode.None),
                ErrorMessage = denial?.Message,
                Lag =
                    state.DoneCount >= 0 && ends.TryGetValue(id, out var readable)
                        ? Math.Clamp(
                            readable.End - state.StartOffset - state.DoneCount,
                            0,
                            counts.GetValueOrDefault(FirstStoredOf(id, state), long.MaxValue)
                        )
                        : -1,
            };
    }
}
