using LogCluster.Core.Security;
using LogCluster.Rules;

namespace LogCluster.Core.Tests;

/// <summary>The index of ACLs, against a scan of all rules.</summary>
public sealed class AccessPolicyTests
{
    private static readonly string[] Patterns = ["a", "ab", "abc", "b", "*"];
    private static readonly string[] Names = ["z", .. Patterns, .. Patterns.Select(name => name + "z")];
    private static readonly AclOperation[] Operations = [AclOperation.All, AclOperation.Read, AclOperation.Describe];
    private static readonly Caller Alice = new(Principal.User("alice"), "::1");

    [Fact]
    public void The_index_decides_as_a_scan_does()
    {
        var random = new Random(1);
        for (var round = 0; round < 3_000; round++)
        {
            var acls = Enumerable
                .Range(0, random.Next(12))
                .Select(_ => new Acl(
                    Pick(ResourceType.Topic, ResourceType.Group),
                    Pick(Patterns),
                    Pick(PatternType.Literal, PatternType.Prefixed),
                    Pick("User:alice", "User:bob", "User:*"),
                    Pick("*", "::1", "0:0:0:0:0:0:0:1", "::2", "::/64", "::5/120", "1::/16", "0.0.0.0/0"),
                    Pick(Operations),
                    Pick(PermissionType.Allow, PermissionType.Allow, PermissionType.Deny)
                ))
                .ToList();
            var (set, policy, operation) = (
                new AclSet(acls),
                new AccessPolicy(new HashSet<Principal>(), Pick(true, false)),
                Pick(Operations[1..])
            );
            var expected = Names.Select(name => Scan(acls, policy, operation, name)).ToList();
            Assert.Equal(expected, Names.Select(name => policy.Decide(set, Alice, operation, Resource.Topic(name)).IsAllowed));
            Assert.Equal(expected.Contains(true), policy.AllowsAny(set, Alice, operation, ResourceType.Topic));
            Assert.Equal(!expected.Contains(false), policy.AllowsAll(set, Alice, operation, ResourceType.Topic));
        }

        T Pick<T>(params T[] values) => values[random.Next(values.Length)];
    }

    private static bool Scan(List<Acl> acls, AccessPolicy policy, AclOperation operation, string name)
    {
        var covering = acls.FindAll(new AclFilter(ResourceType.Topic, name, PatternType.Match).Matches);
        var own = covering.FindAll(acl =>
            acl.Principal != "User:bob" && acl.Host is not ("::2" or "1::/16" or "0.0.0.0/0") && acl.Covers(operation)
        );
        return covering.Count == 0
            ? policy.AllowsWithoutAcl
            : own.Count > 0 && own.TrueForAll(acl => acl.Permission == PermissionType.Allow);
    }
}
