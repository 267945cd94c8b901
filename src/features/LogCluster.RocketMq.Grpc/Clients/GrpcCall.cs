using LogCluster.RocketMq.Clients;
using LogCluster.RocketMq.Grpc.Wire;
using Microsoft.AspNetCore.Http;

namespace LogCluster.RocketMq.Grpc.Clients;

/// <summary>An authenticated call in progress.</summary>
/// <param name="Request">The sender and the memory of the call, as the shared RocketMQ code requires them.</param>
/// <param name="Authority">The address that the client has connected to.</param>
internal sealed record GrpcCall(string Method, GrpcClient Client, Request Request, HostString Authority)
{
    /// <summary>Returns the Kafka name of a group, after checking READ on it.</summary>
    public string GroupOf(V2.Resource? group) => Request.RequireGroup(GroupAccess.CheckGroupCommit, Fields.GroupOf(group));
}
