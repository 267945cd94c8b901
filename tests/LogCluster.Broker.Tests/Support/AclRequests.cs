using System.Text;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Protocol;
using LogCluster.Rules;

namespace LogCluster.Broker.Tests.Support;

/// <summary>Settings and requests for tests with an authorizer.</summary>
internal static class AclRequests
{
    public static (string Key, string Value) Closed => ("authorizer.class.name", AccessPolicy.ClassName);

    /// <summary>A test without authentication can begin here, and close resources by ACLs.</summary>
    public static (string Key, string Value)[] Open => [Closed, ("allow.everyone.if.no.acl.found", "true")];

    /// <summary>The super user admin, and the user shop. Both have the password p.</summary>
    public static (string Key, string Value)[] WithLogins =>
        [
            Closed,
            ("super.users", "User:admin"),
            ("listeners", "SASL_PLAINTEXT://:9092,PLAINTEXT://:9094"),
            ("sasl.enabled.mechanisms", "PLAIN"),
            (
                "listener.name.sasl_plaintext.plain.sasl.jaas.config",
                "org.apache.kafka.common.security.plain.PlainLoginModule required user_admin=\"p\" user_shop=\"p\";"
            ),
        ];

    public static async Task LogInAsync(this TestConnection connection, string user)
    {
        await connection.CallAsync(new SaslHandshakeRequest { Mechanism = "PLAIN" }, 1);
        await connection.CallAsync(new SaslAuthenticateRequest { AuthBytes = Encoding.UTF8.GetBytes($"\0{user}\0p") }, 2);
    }

    public static void Grant(this MessageBroker node, params Acl[] acls) =>
        Assert.All(node.Call(new CreateAclsRequest { Creations = [.. acls.Select(acl => acl.ToCreation())] }, 3).Results, result =>
            Assert.Equal(ErrorCode.None, result.ErrorCode)
        );

    public static void Revoke(this MessageBroker node, Acl acl)
    {
        var filter = new AclFilter(Type: acl.Type, Name: acl.Name, Principal: acl.Principal, Operation: acl.Operation);
        Assert.Single(node.Call(new DeleteAclsRequest { Filters = [filter.ToDeletion()] }, 3).FilterResults[0].MatchingAcls);
    }

    public static AlterClientQuotasRequest QuotaOfUser(string user, string key, double rate) =>
        new()
        {
            Entries =
            [
                new()
                {
                    Entity = [new() { EntityType = QuotaEntity.UserType, EntityName = user }],
                    Ops = [new() { Key = key, Value = rate }],
                },
            ],
        };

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
