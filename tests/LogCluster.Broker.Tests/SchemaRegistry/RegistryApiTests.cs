using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using static LogCluster.Broker.Tests.SchemaRegistry.RegistryCalls;

namespace LogCluster.Broker.Tests.SchemaRegistry;

[Trait("Category", "Slow")]
public sealed class RegistryApiTests
{
    private const string ToR = ",'references':[{'name':'R','subject':'a/r','version':1}]";

    [Fact]
    public void A_schema_has_one_id_and_each_call_finds_it() =>
        Run(async node =>
        {
            var guid = (await node.RegisterAsync(1, "a", "{ 'type': 'int' }"))["guid"];
            await node.RegisterAsync(1, "a", "'int'");
            await node.RegisterAsync(1, ":.:b", "'int'");
            await node.RegisterAsync(2, "a", "'long'", ",'metadata':{'properties':{'app':'2'}},'ruleSet':null");
            await node.ExpectAsync("['a','b']", "GET /subjects/");
            await node.ExpectAsync("['b']", "GET /subjects?subjectPrefix=:*:&offset=1&limit=1");
            await node.ExpectAsync("[1,2]", "GET /subjects/a/versions");
            await node.ExpectAsync("'long'", "GET /subjects/a/versions/latest/schema");
            await node.ExpectAsync("'version':2", "GET /subjects/a/metadata?key=app&value=2");
            await node.ExpectAsync("'version':1", "POST /subjects/a", Body("{'type':'int'}"));
            await node.ExpectAsync(@"'schema':'\'int\''", $"GET /schemas/guids/{guid}");
            await node.ExpectAsync("['a','b']", "GET /schemas/ids/1/subjects");
            await node.ExpectAsync("[{'subject':'a','version':2}]", "GET /schemas/ids/2/versions");
            await node.ExpectAsync("[{'subject':'a','version':2,", "GET /schemas?latestOnly=true");
            await node.ExpectAsync("['JSON','PROTOBUF','AVRO']", "GET /schemas/types");
            await node.ExpectAsync("{'alias':'a'}", "PUT /config/c", "{'alias':'a'}");
            await node.ExpectAsync("[1,2]", "GET /subjects/c/versions");
            await node.ExpectAsync(@"\'a\':1,\'b\':2", "POST /subjects/n/versions?normalize=true", Body("{'type':'int','b':2,'a':1}"));
        });

    [Fact]
    public void Each_mistake_has_the_code_of_Confluent() =>
        Run(async node =>
        {
            await node.RegisterAsync(1, "a", "'int'");
            await node.RefusesAsync(404, "GET /associations/resources/-/a");
            await node.RefusesAsync(40401, "GET /subjects/b/versions");
            await node.RefusesAsync(40402, "GET /subjects/a/versions/2");
            await node.RefusesAsync(40403, "GET /schemas/ids/2");
            await node.RefusesAsync(40403, "POST /subjects/a", Body("'long'"));
            await node.RefusesAsync(40408, "GET /config/a");
            await node.RefusesAsync(40409, "GET /mode/a");
            await node.RefusesAsync(400, "POST /subjects/a", "{");
            await node.RefusesAsync(400, "PUT /config", @"{'\ud800':1}");
            await node.RefusesAsync(413, "POST /subjects/a", new(' ', 3 << 20));
            await node.RefusesAsync(42201, "POST /subjects/a/versions", Body("'R'", ToR));
            await node.RefusesAsync(42202, "GET /subjects/a/versions/0");
            await node.RefusesAsync(42203, "PUT /config", "{'compatibility':'SOME'}");
            await node.RefusesAsync(42204, "PUT /mode", "{}");
            await node.RefusesAsync(42205, "GET /schemas/ids/1?subject=:.other:a");
            await node.RefusesAsync(42205, "GET /exporters");
            await node.RefusesAsync(42205, "POST /subjects/a/versions", Body("'int'", ",'ruleSet':{'domainRules':[{}]}"));
            await node.RefusesAsync(42208, "GET /subjects/%00/versions");
        });

    [Theory]
    [InlineData("NONE", "Ab Abc a B")]
    [InlineData("BACKWARD", "Ab a B")]
    [InlineData("BACKWARD_TRANSITIVE", "a B")]
    [InlineData("FORWARD", "Ab Abc a B")]
    [InlineData("FORWARD_TRANSITIVE", "Ab Abc a")]
    [InlineData("FULL", "Ab a B")]
    [InlineData("FULL_TRANSITIVE", "a")]
    public void A_level_checks_its_direction_against_the_last_version_or_all(string level, string accepted) =>
        Run(async node =>
        {
            await node.RegisterAsync(1, "s", RecordOf("aD"));
            await node.RegisterAsync(2, "s", RecordOf("AB"));
            await node.ExpectAsync(level, "PUT /config/s", $"{{'compatibility':'{level}'}}");
            foreach (var fields in new[] { "Ab", "Abc", "a", "B" })
                await node.ExpectAsync(
                    accepted.Split(' ').Contains(fields) ? ":true" : ":false",
                    "POST /compatibility/subjects/s/versions",
                    Body(RecordOf(fields))
                );
            await node.ExpectAsync(level == "NONE" ? "'id':3" : "409", "POST /subjects/s/versions", Body("'int'"));
        });

    [Fact]
    public void Deletes_take_two_steps_respect_references_and_free_no_id() =>
        Run(async node =>
        {
            await node.RegisterAsync(1, "a%2Fr", RecordOf("a"));
            await node.RegisterAsync(2, "b", "['null','R']", ToR);
            await node.ExpectAsync("[2]", "GET /subjects/a%2Fr/versions/1/referencedby");
            await node.RefusesAsync(42206, "DELETE /subjects/a%2Fr");
            await node.RefusesAsync(40405, "DELETE /subjects/b?permanent=true");
            await node.RefusesAsync(40407, "DELETE /subjects/b/versions/1?permanent=true");
            await node.ExpectAsync("[1]", "DELETE /subjects/b");
            await node.RefusesAsync(40404, "DELETE /subjects/b");
            await node.RefusesAsync(40406, "DELETE /subjects/b/versions/1");
            await node.ExpectAsync("['a/r']", "GET /subjects");
            await node.ExpectAsync("'references'", "GET /schemas/ids/2");
            await node.RegisterAsync(2, "b", "['null','R']", ToR);
            await node.ExpectAsync("[2]", "GET /subjects/b/versions");
            Assert.Equal("2", await node.AskAsync("DELETE /subjects/b/versions/latest"));
            await node.ExpectAsync("[1]", "DELETE /subjects/a%2Fr");
            await node.RefusesAsync(42206, "DELETE /subjects/a%2Fr?permanent=true");
            await node.ExpectAsync("[1,2]", "DELETE /subjects/b?permanent=true");
            await node.RefusesAsync(40403, "GET /schemas/ids/2");
            await node.RegisterAsync(3, "b", "'int'");
            await node.ExpectAsync("IMPORT", "PUT /mode/c", "{'mode':'IMPORT'}");
            await node.RefusesAsync(42205, "POST /subjects/c/versions", Body("'long'", ",'id':2"));
            Assert.Equal(
                ErrorCode.InvalidRequest,
                (await node.CallAsync(new DeleteTopicsRequest { TopicNames = ["_schemas"] }, 5)).Responses[0].ErrorCode
            );
        });

    [Theory]
    [InlineData("")]
    [InlineData("?normalize=true")]
    public void A_permanently_deleted_id_is_imported_from_the_file_that_was_registered(string query) =>
        Run(async node =>
        {
            const string File = "{ 'fields': [], 'name': 'R', 'z': 1, 'a': 2, 'type': 'record' }";
            await node.ExpectAsync("'id':1", $"POST /subjects/a/versions{query}", Body(File));
            var registered = await node.AskAsync("GET /subjects/a/versions/1");
            await node.ExpectAsync("[1]", "DELETE /subjects/a");
            await node.ExpectAsync("[1]", "DELETE /subjects/a?permanent=true");
            await node.ExpectAsync("IMPORT", "PUT /mode/a", "{'mode':'IMPORT'}");
            await node.RefusesAsync(42205, "POST /subjects/a/versions", Body(RecordOf("x"), ",'id':1"));
            await node.RefusesAsync(42205, "POST /subjects/a/versions", Body("broken", ",'id':1"));
            await node.RegisterAsync(1, "a", File, ",'id':1");
            Assert.Equal(registered, await node.AskAsync("GET /subjects/a/versions/1"));
        });

    [Fact]
    public void The_mode_decides_who_gives_the_ids() =>
        Run(async node =>
        {
            await node.RefusesAsync(42205, "POST /subjects/a/versions", Body("'int'", ",'id':7"));
            await node.ExpectAsync("IMPORT", "PUT /mode", "{'mode':'IMPORT'}");
            await node.RegisterAsync(7, "a", "'int'", ",'id':7,'version':3");
            await node.RefusesAsync(42205, "POST /subjects/b/versions", Body("'long'", ",'id':7"));
            await node.RefusesAsync(42205, "POST /subjects/a/versions", Body("'long'", ",'id':8,'version':3"));
            await node.RefusesAsync(42205, "POST /subjects/a/versions", Body("'long'"));
            await node.ExpectAsync("READONLY", "PUT /mode", "{'mode':'READONLY'}");
            await node.RegisterAsync(7, "a", "'int'");
            await node.RefusesAsync(42205, "DELETE /subjects/a");
            await node.RefusesAsync(42205, "PUT /mode", "{'mode':'IMPORT'}");
            await node.ExpectAsync("READONLY", "DELETE /mode");
            Assert.Equal(4, (int)(await node.RegisterAsync(8, "a", "'long'"))["version"]!);
        });

    [Fact]
    public void A_tenant_reaches_only_the_subjects_of_its_topics() =>
        Run(
            async node =>
            {
                await node.RegisterAsync(1, "a%2Fr", RecordOf("a"));
                await node.RegisterAsync(2, "theirs-value", "'int'");
                await node.RegisterAsync(3, "read-key", "'long'");
                await node.AddAclsAsync(
                    AclRequests.Deny(AclOperation.All, Resource.Topic("a/r")),
                    AclRequests.Deny(AclOperation.All, Resource.Topic("theirs")),
                    AclRequests.Allow(AclOperation.Read, Resource.Topic("read")),
                    AclRequests.Deny(AclOperation.All, Resource.Cluster)
                );
                await node.ExpectAsync("['read-key']", "GET /subjects");
                await node.ExpectAsync("long", "GET /schemas/ids/3");
                await node.RefusesAsync(40403, "GET /schemas/ids/2");
                await node.RefusesAsync(40301, "GET /subjects/theirs-value/versions");
                await node.RefusesAsync(40301, "POST /subjects/read-key/versions", Body("'double'"));
                await node.RefusesAsync(40301, "DELETE /subjects/read-key");
                await node.RefusesAsync(40301, "POST /subjects/mine/versions", Body("['null','R']", ToR));
                await node.RefusesAsync(40301, "PUT /config/mine", "{'alias':'theirs-value'}");
                await node.RefusesAsync(40301, "PUT /config", "{'compatibility':'NONE'}");
                await node.RegisterAsync(2, "mine", "'int'");
                await node.ExpectAsync("['mine']", "GET /schemas/ids/2/subjects");
                await node.ExpectAsync("IMPORT", "PUT /mode/new", "{'mode':'IMPORT'}");
                await node.RefusesAsync(40301, "POST /subjects/new/versions", Body("'null'", ",'id':2147483647"));
                var forwarded = new HttpCall
                {
                    Method = "GET",
                    Target = "/schemas/ids/1",
                    OnBehalfOf = "User:root at ::1",
                };
                Assert.Equal(403, (await new TestRpc(node).CallAsync(RpcCalls.ForwardToRegistry, forwarded)).ToRegistryReply().Status);
                Assert.Equal(
                    ErrorCode.TopicAuthorizationFailed,
                    (await node.CallAsync(Requests.Produce(9, "_schemas", default, Batches.Keyed(0, "k", "v")), 9)).Only().ErrorCode
                );
            },
            [.. AclRequests.Open, ("super.users", "User:root")]
        );

    [Fact]
    public void The_registry_names_its_cluster_and_logs_rejected_registrations()
    {
        using var broker = new TestBroker(On);
        broker.Run(async node =>
        {
            await node.ExpectAsync($"'kafka-cluster':'{broker.Node.ClusterId}'", "GET /v1/metadata/id");
            await node.ExpectAsync(
                $"{{'version':'{typeof(BrokerNode).Assembly.GetName().Version!.ToString(3)}','commitId':",
                "GET /v1/metadata/version"
            );
            await node.RefusesAsync(40401, "POST /subjects/a", Body("'int'"));
            await node.RefusesAsync(42201, "POST /subjects/a/versions", Body("'Missing'"));
        });
        Assert.Single(broker.Log, entry => entry.EventId == EventIds.SchemaRejected);
    }

    [Fact]
    public void Names_records_lists_and_ids_are_limited() =>
        Run(async node =>
        {
            await node.RefusesAsync(42208, $"GET /subjects/{new string('a', 1_001)}/versions");
            await node.RefusesAsync(413, $"GET /subjects?{new string('a', 17_000)}");
            await node.RefusesAsync(42209, "POST /subjects/a/versions", Body(OfLength(1_000_000)));
            for (var i = 0; i < 9; i++)
                await node.RegisterAsync(1, $"s{i}", OfLength(990_000));
            await node.ExpectAsync("too long", "GET /schemas");
            await node.ExpectAsync("'s8'", "GET /schemas?offset=8");
            await node.ExpectAsync("IMPORT", "PUT /mode/last", "{'mode':'IMPORT'}");
            await node.RegisterAsync(int.MaxValue, "last", "'int'", $",'id':{int.MaxValue}");
            await node.ExpectAsync("All ids are used", "POST /subjects/a/versions", Body("'long'"));

            static string OfLength(int length) => $"{{'type':'int','doc':'{new string('x', length)}'}}";
        });

    [Fact]
    public void A_full_registry_refuses_schemas_until_some_are_deleted()
    {
        using var cluster = TestCluster.Unstarted(1, On, ("offsets.topic.replication.factor", "1"));
        cluster.Limits = cluster.Limits with { MemoryBytes = 48 << 20 };
        cluster.Start(1);
        cluster.Run(1, async node =>
        {
            var large = $"{{'type':'int','doc':'{new string('x', 800_000)}'}}";
            await node.RegisterAsync(1, "a", large);
            await node.RegisterAsync(1, "b", large);
            await node.ExpectAsync("memory limit is reached", "POST /subjects/c/versions", Body(large));
            await node.ExpectAsync("[1]", "DELETE /subjects/a");
            await node.ExpectAsync("[1]", "DELETE /subjects/a?permanent=true");
            await node.RegisterAsync(1, "c", large);
        });
    }

    [Fact]
    public void Only_a_change_creates_the_topic_and_never_with_fewer_replicas_than_configured()
    {
        using var cluster = TestCluster.Unstarted(3, On, ("offsets.topic.replication.factor", "3"));
        cluster.Run(() => Task.WhenAll(cluster.Begin(1), cluster.Begin(2)));
        cluster.Run(1, node => node.ExpectAsync("offsets.topic.replication.factor", "POST /subjects/a/versions", Body("'int'")));
        cluster.Start(3);
        cluster.Run(1, node => node.ExpectAsync("[]", "GET /subjects"));
        Assert.Null(cluster.Image.FindTopic("_schemas"));
        cluster.Run(1, node => node.RegisterAsync(1, "a", "'int'"));
        cluster.Kill(2);
        cluster.Kill(3);
        cluster.Run(1, node => node.ExpectAsync("int", "GET /schemas/ids/1"));
    }
}
