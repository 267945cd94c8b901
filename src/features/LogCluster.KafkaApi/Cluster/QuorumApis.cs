using LogCluster.Core;
using LogCluster.KafkaApi.Requests;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Quorum;
using LogCluster.Protocol;
using LogCluster.Replication.Quorum;

namespace LogCluster.KafkaApi.Cluster;

/// <summary>The Raft APIs for leader election and replication. They serve only the metadata log partition.</summary>
public static class QuorumApis
{
    /// <summary>The first version of Vote, BeginQuorumEpoch and EndQuorumEpoch whose response has the leader's address (KIP-853).</summary>
    public const short NodeEndpointsVersion = 1;

    public static IReadOnlyList<IApiHandler> Of(RaftEndpoint quorum) =>
        [
            new VoteHandler(quorum),
            new BeginQuorumEpochHandler(quorum),
            new EndQuorumEpochHandler(quorum),
            new QuorumFetchHandler(quorum),
            new FetchSnapshotHandler(quorum),
        ];

    /// <summary>
    /// Returns the request's entry for the metadata log; null if the request specifies another partition or several partitions.
    /// </summary>
    public static TPartition? Only<TTopic, TPartition>(
        List<TTopic> topics,
        Func<TTopic, string> nameOf,
        Func<TTopic, List<TPartition>> partitionsOf
    )
        where TPartition : class =>
        topics.Count == 1 && nameOf(topics[0]) == TopicNames.Metadata && partitionsOf(topics[0]) is [var only] ? only : null;
}

/// <summary>Handles Vote 0-2 (KIP-595): grants or rejects a candidate's vote request. Version 2 adds pre-votes (KIP-996).</summary>
public sealed class VoteHandler(RaftEndpoint quorum) : ApiHandler<VoteRequest, VoteResponse>
{
    protected override Admission Authorize(VoteRequest request, RequestContext context) =>
        RequireNode(context, fault => new() { ErrorCode = fault.Code });

    protected override async ValueTask<VoteResponse?> HandleAsync(VoteRequest request, RequestContext context)
    {
        if (!quorum.Wire.IsOurs(request.ClusterId))
            return new VoteResponse { ErrorCode = ErrorCode.InconsistentClusterId };
        if (QuorumApis.Only(request.Topics, topic => topic.TopicName, topic => topic.Partitions) is not { } asked)
            return new VoteResponse { ErrorCode = ErrorCode.InvalidRequest };
        if (await quorum.AnswerAsync<RaftVoteResponse>(quorum.Wire.FromWire(asked, request.VoterId)) is not { } answer)
            return new VoteResponse { ErrorCode = ErrorCode.BrokerNotAvailable };
        var response = RaftWire.ToWire(answer);
        if (context.Version >= QuorumApis.NodeEndpointsVersion)
            response.NodeEndpoints = quorum.EndpointsOf(answer.Leader, context.Connection.Listener);
        return response;
    }
}

/// <summary>
/// Handles BeginQuorumEpoch 0-1 (KIP-595), in which a new quorum leader announces itself. Version 1 adds the leader's address (KIP-853).
/// </summary>
public sealed class BeginQuorumEpochHandler(RaftEndpoint quorum) : ApiHandler<BeginQuorumEpochRequest, BeginQuorumEpochResponse>
{
    protected override Admission Authorize(BeginQuorumEpochRequest request, RequestContext context) =>
        RequireNode(context, fault => new() { ErrorCode = fault.Code });

    protected override async ValueTask<BeginQuorumEpochResponse?> HandleAsync(BeginQuorumEpochRequest request, RequestContext context)
    {
        if (!quorum.Wire.IsOurs(request.ClusterId))
            return new BeginQuorumEpochResponse { ErrorCode = ErrorCode.InconsistentClusterId };
        if (QuorumApis.Only(request.Topics, topic => topic.TopicName, topic => topic.Partitions) is not { } announced)
            return new BeginQuorumEpochResponse { ErrorCode = ErrorCode.InvalidRequest };
        if (
            request.LeaderEndpoints.Find(one => one.Name.Equals(quorum.Peers.DialedListener, StringComparison.OrdinalIgnoreCase)) is
            { } dialed
        )
            quorum.Peers.Learn(new NodeId(announced.LeaderId), dialed.Host, dialed.Port);
        if (await quorum.AnswerAsync<BeginEpochResponse>(quorum.Wire.FromWire(announced, request.VoterId)) is not { } answer)
            return new BeginQuorumEpochResponse { ErrorCode = ErrorCode.BrokerNotAvailable };
        var response = RaftWire.ToWire(answer);
        if (context.Version >= QuorumApis.NodeEndpointsVersion)
            response.NodeEndpoints = quorum.EndpointsOf(answer.Leader, context.Connection.Listener);
        return response;
    }
}

/// <summary>EndQuorumEpoch 0-1 (KIP-595): a leader resigns and names its preferred successors.</summary>
public sealed class EndQuorumEpochHandler(RaftEndpoint quorum) : ApiHandler<EndQuorumEpochRequest, EndQuorumEpochResponse>
{
    protected override Admission Authorize(EndQuorumEpochRequest request, RequestContext context) =>
        RequireNode(context, fault => new() { ErrorCode = fault.Code });

    protected override async ValueTask<EndQuorumEpochResponse?> HandleAsync(EndQuorumEpochRequest request, RequestContext context)
    {
        if (!quorum.Wire.IsOurs(request.ClusterId))
            return new EndQuorumEpochResponse { ErrorCode = ErrorCode.InconsistentClusterId };
        if (QuorumApis.Only(request.Topics, topic => topic.TopicName, topic => topic.Partitions) is not { } resigned)
            return new EndQuorumEpochResponse { ErrorCode = ErrorCode.InvalidRequest };
        if (await quorum.AnswerAsync<EndEpochResponse>(quorum.Wire.FromWire(resigned)) is not { } answer)
            return new EndQuorumEpochResponse { ErrorCode = ErrorCode.BrokerNotAvailable };
        var response = RaftWire.ToWire(answer);
        if (context.Version >= QuorumApis.NodeEndpointsVersion)
            response.NodeEndpoints = quorum.EndpointsOf(answer.Leader, context.Connection.Listener);
        return response;
    }
}
