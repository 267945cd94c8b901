using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Protocol;
using LogCluster.Rules;

namespace LogCluster.Broker.Tests.Support;

/// <summary>Settings and requests for tests with an authorizer.</summary>
internal static class AclRequests
{
    public static (string Key, string Value) Closed => ("authorizer.class.name", AccessPolicy.ClassName);

    /// <summary>A test without a login can begin here, and close resources by ACLs.</summary>
    public static (string Key, string Value)[] Open => [Closed, ("allow.everyone.if.no.acl.found", "true")];

    public static Acl Allow(AclOperation operation, Resource resource, string user = "ANONYMOUS", string host = Acl.Wildcard) =>
        new(resource.Type, resource.Name, PatternType.Literal, $"User:{user}", host, operation, PermissionType.Allow);

    public static Acl Deny(AclOperation operation, Resource resource) =>
        Allow(operation, resource) with
        {
            Permission = PermissionType.Deny,
        };

    public static async Task AddAclsAsync(this TestConnection connection, params Acl[] acls)
    {
        var response = await connection.CallAsync(new CreateAclsRequest { Creations = [.. acls.Select(acl => acl.ToCreation())] }, 3);
        Assert.All(response.Results, result => Assert.Equal(ErrorCode.None, result.ErrorCode));
    }
}
