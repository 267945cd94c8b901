using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Protocol;
using static LogCluster.Broker.Tests.SchemaRegistry.RegistryCalls;

namespace LogCluster.Broker.Tests.SchemaRegistry;

/// <summary>Things that clients and other registries do, and that have broken a registry before.</summary>
public sealed class ClientHabitTests
{
    [Fact]
    public void A_version_is_found_with_its_references_inline_and_with_empty_metadata() =>
        Run(async node =>
        {
            await node.RegisterAsync(1, "r", RecordOf("a"));
            await node.RegisterAsync(2, "s", "['null','R']", ",'references':[{'name':'R','subject':'r','version':1}]");
            await node.ExpectAsync("'id':2", "POST /subjects/s", Body($"['null',{RecordOf("a")}]"));
            await node.RefusesAsync(40403, "POST /subjects/s", Body($"['null',{RecordOf("b")}]"));
            await node.RegisterAsync(3, "m", "'int'", ",'metadata':{'properties':{'a':'b'}}");
            await node.RegisterAsync(3, "m", "'int'", ",'metadata':{'tags':null,'properties':{'a':'b'},'sensitive':[]}");
        });

    [Fact]
    public void The_topic_keeps_its_one_partition_and_its_policy() =>
        Run(async node =>
        {
            await node.RegisterAsync(1, "s", "'int'");
            var grown = await node.CallAsync(
                new CreatePartitionsRequest
                {
                    Topics =
                    [
                        new()
                        {
                            Name = "_schemas",
                            Count = 3,
                            Assignments = null,
                        },
                    ],
                },
                3
            );
            Assert.Equal(ErrorCode.InvalidRequest, Assert.Single(grown.Results).ErrorCode);
            foreach (var (key, value) in new[] { ("cleanup.policy", "delete"), ("retention.ms", "1"), ("cleanup.policy", "compact") })
            {
                var request = new AlterConfigsRequest
                {
                    Resources =
                    [
                        new()
                        {
                            ResourceType = 2,
                            ResourceName = "_schemas",
                            Configs = [new() { Name = key, Value = value }],
                        },
                    ],
                };
                Assert.Equal(
                    value == "compact" ? ErrorCode.None : ErrorCode.InvalidRequest,
                    (await node.CallAsync(request, 2)).Responses[0].ErrorCode
                );
            }
        });

    [Fact]
    public void A_wrong_default_passes_on_request() =>
        Run(async node =>
        {
            var flawed = RecordOf("A").Replace(":0", ":null", StringComparison.Ordinal);
            await node.RefusesAsync(42201, "POST /subjects/s/versions", Body(flawed));
            await node.ExpectAsync("false", "PUT /config", "{'validateNewSchemas':false}");
            await node.RegisterAsync(1, "s", flawed);
        });

    [Fact]
    public void The_loser_of_a_race_in_Redpanda_gives_its_id_no_other_meaning() =>
        Run(async node =>
        {
            const string Key = "{'keytype':'SCHEMA','subject':'s','version':1,'magic':1,'seq':0,'node':";
            await node.SeedAsync((Key + "1}", Body("'int'", ",'id':1")), (Key + "2}", Body("'long'", ",'id':1")));
            await node.ExpectAsync("int", "GET /schemas/ids/1/schema");
        });

    [Fact]
    public void A_tenant_pays_for_its_bytes_and_leaves_memory_for_others()
    {
        using var cluster = TestCluster.Unstarted(1, [On, ("offsets.topic.replication.factor", "1"), .. AclRequests.Open]);
        cluster.Limits = cluster.Limits with { MemoryBytes = 128 << 20 };
        cluster.Start(1);
        cluster.Run(1, async node =>
        {
            await node.CallAsync(AclRequests.QuotaOfUser("ANONYMOUS", "producer_byte_rate", 100_000), version: 1);
            await node.AddAclsAsync(
                AclRequests.Allow(AclOperation.All, Resource.Cluster),
                AclRequests.Deny(AclOperation.AlterConfigs, Resource.Cluster)
            );
            var (reply, count, startedAt) = ("", 0, cluster.World.Now);
            while (!reply.Contains("error_code", StringComparison.Ordinal))
                reply = await node.AskAsync(
                    "POST /subjects/greedy/versions",
                    Body($"{{'type':'int','doc':'{count++}{new string('x', 400_000)}'}}")
                );
            Assert.Contains("left for other users", reply, StringComparison.Ordinal);
            Assert.True(cluster.World.Now - startedAt > TimeSpan.FromSeconds(3 * count));

            // From now on this client counts as another tenant.
            await node.AddAclsAsync(AclRequests.Deny(AclOperation.All, Resource.Topic("greedy")));
            await node.RegisterAsync(count, "modest", "'int'");
        });
    }
}
