using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.KafkaApi.Requests;
using LogCluster.Node.Controllers;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Topics;

/// <summary>
/// Handles ElectLeaders 0-2 (KIP-183, KIP-460): triggers partition leader elections. A request for all partitions omits results for
/// partitions that needed no election. Version 0 has no top-level error.
/// </summary>
public sealed class ElectLeadersHandler(ControllerClient controller) : ApiHandler<ElectLeadersRequest, ElectLeadersResponse>
{
    private const short ErrorVersion = 1;

    protected override Admission Authorize(ElectLeadersRequest request, RequestContext context) =>
        Require(context.Access.Check(AclOperation.Alter, Resource.Cluster), fault => Fail(request, fault, context.Version));

    protected override IEnumerable<string> ChangesOf(ElectLeadersRequest request, ElectLeadersResponse response) =>
        from topic in response.ReplicaElectionResults
        let elected = topic.PartitionResult.FindAll(partition => partition.ErrorCode == ErrorCode.None)
        where elected.Count > 0
        select $"elected {(request.ElectionType == 0 ? "preferred" : "unclean")} leaders of topic/{topic.Topic}, "
            + $"partitions {string.Join(',', elected.Select(partition => partition.PartitionId))}";

    protected override async ValueTask<ElectLeadersResponse?> HandleAsync(ElectLeadersRequest request, RequestContext context)
    {
        try
        {
            return await controller.ElectLeadersAsync(request, context.Call);
        }
        catch (Exception e) when (e.IsControllerFault())
        {
            return Fail(request, ControllerFaults.Of(e), context.Version);
        }
    }

    private static ElectLeadersResponse Fail(ElectLeadersRequest request, Fault fault, short version) =>
        new()
        {
            ErrorCode = version >= ErrorVersion ? fault.Code : ErrorCode.None,
            ReplicaElectionResults = (request.TopicPartitions ?? []).ConvertAll(topic => new ElectLeadersResponse.ReplicaElectionResult
            {
                Topic = topic.Topic,
                PartitionResult = topic.Partitions.ConvertAll(partition => new ElectLeadersResponse.PartitionResult
                {
                    PartitionId = partition,
                    ErrorCode = fault.Code,
                    ErrorMessage = fault.Message,
                }),
            }),
        };
}
