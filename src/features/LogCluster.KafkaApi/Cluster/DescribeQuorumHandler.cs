using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.KafkaApi.Requests;
using LogCluster.Node.Controllers;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Cluster;

/// <summary>Handles DescribeQuorum 0-2 (KIP-595, KIP-853): returns the state of the metadata quorum, as reported by its leader.</summary>
public sealed class DescribeQuorumHandler(ControllerClient controller) : ApiHandler<DescribeQuorumRequest, DescribeQuorumResponse>
{
    /// <summary>The first DescribeQuorum version that reports directory ids and node endpoints.</summary>
    private const short NodesVersion = 2;

    /// <summary>
    /// Requires DESCRIBE on the cluster. Only a node may announce a shutdown, because that delays the shutdown of other nodes.
    /// </summary>
    protected override Admission Authorize(DescribeQuorumRequest request, RequestContext context)
    {
        var announcesStop = request.Topics.Exists(topic =>
            topic.Partitions.Exists(partition => partition.StoppingNode != NodeId.None.Value)
        );
        return Require(
            context.Access.Check(AclOperation.Describe, Resource.Cluster)
                ?? (announcesStop ? context.Access.Check(AclOperation.ClusterAction, Resource.Cluster) : null),
            fault => new() { ErrorCode = fault.Code, ErrorMessage = fault.Message }
        );
    }

    protected override async ValueTask<DescribeQuorumResponse?> HandleAsync(DescribeQuorumRequest request, RequestContext context)
    {
        try
        {
            return InVersion(await controller.DescribeQuorumAsync(request, context.Call), context.Version);
        }
        catch (Exception e) when (e.IsControllerFault())
        {
            var fault = ControllerFaults.Of(e);
            return new DescribeQuorumResponse { ErrorCode = fault.Code, ErrorMessage = fault.Message };
        }
    }

    private static DescribeQuorumResponse InVersion(DescribeQuorumResponse response, short version)
    {
        if (version >= NodesVersion)
            return response;
        response.Nodes.Clear();
        foreach (
            var replica in response
                .Topics.SelectMany(topic => topic.Partitions)
                .SelectMany(partition => partition.CurrentVoters.Concat(partition.Observers))
        )
            replica.ReplicaDirectoryId = Uuid.Zero;
        return response;
    }
}
