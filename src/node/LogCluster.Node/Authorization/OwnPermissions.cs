using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;

namespace LogCluster.Node.Authorization;

/// <summary>Serves <see cref="RpcCalls.DescribePermissions"/>. The caller attempts no operation, so no denial is audited.</summary>
public static class OwnPermissions
{
    /// <summary>Lists the caller's allowed operations. Fails with INVALID_REQUEST for an unsupported resource type.</summary>
    public static RpcResult<PermissionsResponse> Describe(Access access, PermissionsRequest request)
    {
        var type = (ResourceType)request.ResourceType;
        if (type is not (ResourceType.Topic or ResourceType.Group or ResourceType.Cluster or ResourceType.TransactionalId))
            return new Fault(ErrorCode.InvalidRequest, $"the resource type {request.ResourceType} is not supported");
        var allowed = Enum.GetValues<AclOperation>().Where(operation => operation > AclOperation.All && Allows(operation));
        return new PermissionsResponse { Operations = [.. allowed.Select(operation => (int)operation)] };

        bool Allows(AclOperation operation) =>
            (request.Name.Length == 0 ? access.AllowsAny(operation, type) : access.Allows(operation, new(type, request.Name)))
            || (
                type == ResourceType.Topic
                && operation is AclOperation.Create or AclOperation.Delete
                && access.Allows(operation, Resource.Cluster)
            );
    }
}
