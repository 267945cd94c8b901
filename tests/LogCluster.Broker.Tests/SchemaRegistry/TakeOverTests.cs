using System.Text;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Records;
using static LogCluster.Broker.Tests.SchemaRegistry.RegistryCalls;

namespace LogCluster.Broker.Tests.SchemaRegistry;

/// <summary>The topic of another registry, as compaction may have left it.</summary>
public sealed class TakeOverTests
{
    [Fact]
    public void Its_schemas_are_found_by_their_meaning_and_its_ids_stay_taken() =>
        Run(async node =>
        {
            const string BadDefault = "{'fields':[{'name':'a','type':'int','default':null}],'name':'R','type':'record'}";
            await node.SeedAsync(
                ("{'keytype':'DELETE_SUBJECT','subject':'gone','magic':0}", "{'subject':'gone','version':3}"),
                Stored("list", 1, 5, "{'items':'R','type':'array'}", ",'references':[{'name':'R','subject':'r','version':1}]"),
                ("garbage", "{"),
                ("{'keytype':'NOOP','magic':0}", null),
                ("{'keytype':'ASSOC'}", "{}"),
                Stored("r", 1, 4, BadDefault),
                Stored("rival", 1, 4, "'null'"),
                Stored("cleared", 1, 9, "'null'", ",'deleted':true"),
                ("{'keytype':'CLEAR_SUBJECT','subject':'cleared','magic':0}", "{}"),
                ("{'keytype':'CONFIG','subject':null,'magic':0}", "{'compatibilityLevel':'FULL'}")
            );
            await node.ExpectAsync("['list','r']", "GET /subjects?deleted=true");
            await node.ExpectAsync("FULL", "GET /config/r?defaultToGlobal=true");
            await node.RegisterAsync(4, "r", $" {BadDefault}");
            await node.RegisterAsync(5, "list", "{'type':'array','items':'R'}", ",'references':[{'name':'R','subject':'r','version':-1}]");
            await node.RegisterAsync(10, "new", "'int'");
        });

    [Fact]
    public void A_delete_keeps_unknown_fields_uses_each_key_and_outlives_its_schema()
    {
        const string OldKey = "{'subject':'a','version':1,'magic':0,'keytype':'SCHEMA'}";
        var (key, value) = Stored("a", 1, 7, "'int'", ",'theirs':1");
        List<(string Key, string? Value)> log = [];
        Run(async node =>
        {
            await node.SeedAsync((OldKey, value), (key, value));
            await node.AskAsync("DELETE /subjects/a/versions/1");
            await node.AskAsync("DELETE /subjects/a/versions/1?permanent=true");
            await node.RegisterAsync(8, "a", "'long'");
            foreach (
                var batch in new RecordBatchEnumerator(
                    (await node.CallAsync(Requests.Fetch(12, "_schemas", default, 2), 12)).Only().Records.Memory.Span
                )
            )
            {
                using var records = new RecordReader(batch);
                while (records.MoveNext())
                    log.Add((TextOf(records.Current.Key)!, TextOf(records.Current.Value)));
            }
        });
        Assert.EndsWith("'deleted':true,'theirs':1}", log[0].Value);
        Assert.Equal([(OldKey, null), (key, null)], log[2..4]);
        Assert.Equal(key, log[4].Key);
        Run(async node =>
        {
            await node.SeedAsync(log[1]);
            await node.RegisterAsync(8, "b", "'null'");
        });

        static string? TextOf(NullableBytes bytes) => bytes.IsNull ? null : Encoding.UTF8.GetString(bytes.Span).Replace('"', '\'');
    }

    [Theory]
    [InlineData("AVRO", "{'type':'array','items':'Unknown'}", "{'items':'Unknown','type':'array'}")]
    [InlineData("AVRO", "'int'", "{'type':'int'}")]
    [InlineData("PROTOBUF", "message A { optional Unknown a = 1; }", "message A{optional Unknown a=1;}")]
    public void One_id_may_have_two_spellings(string format, string one, string other) =>
        Run(async node =>
        {
            await node.SeedAsync(
                Stored("a", 1, 1, one, $",'schemaType':'{format}'"),
                Stored("b", 1, 1, other, $",'schemaType':'{format}'")
            );
            await node.ExpectAsync("['a','b']", "GET /schemas/ids/1/subjects");
        });

    [Fact]
    public void The_first_request_retires_a_deleted_highest_id_and_warns_of_the_missing_level()
    {
        using var broker = new TestBroker(On);
        broker.Run(async node =>
        {
            var (key, value) = Stored("gone", 1, 2, "'long'");
            await node.SeedAsync(Stored("a", 1, 1, "'int'"), (key, value), (key, null));
            await node.ExpectAsync("['a']", "GET /subjects");
            await broker.Delay(TimeSpan.FromSeconds(1));
            var added = (await node.CallAsync(Requests.Fetch(12, "_schemas", default, 3), 12)).Only().Records;
            Assert.StartsWith("{\"id\":2,\"digest\"", Assert.Single(Batches.ValuesOf(added)));
        });
        Assert.Single(broker.Log, entry => entry.EventId == EventIds.SchemaLevelMissing);
    }

    [Theory]
    [InlineData(":.other:a", "")]
    [InlineData("a", ",'ruleSet':{'domainRules':[{'type':'ENCRYPT'}]}")]
    public void Contexts_and_rules_are_not_taken_over(string subject, string more) =>
        Run(async node =>
        {
            await node.SeedAsync(Stored(subject, 1, 1, "'int'", more));
            await node.ExpectAsync("does not take that topic over", "GET /schemas/ids/1");
        });

    [Fact]
    public void A_topic_with_retention_is_refused()
    {
        using var cluster = TestCluster.Combined(1);
        cluster.Run(1, node => node.CreateTopicAsync("_schemas", 1, ("cleanup.policy", "compact,delete")));
        cluster.Stop(1);
        cluster.Overrides = _ => [On];
        cluster.Start(1);
        cluster.Run(1, node => node.ExpectAsync("cleanup.policy=compact", "POST /subjects/a/versions", Body("'int'")));
    }

    [Fact]
    public void Nothing_changes_while_the_other_registry_runs() =>
        Run(
            async node =>
            {
                await node.SeedAsync(Stored("a", 1, 1, "'int'"));
                await node.JoinAloneAsync("theirs");
                await node.RegisterAsync(1, "a", "'int'");
                await node.ExpectAsync("Another registry is still running", "POST /subjects/a/versions", Body("'long'"));
            },
            ("schema.registry.group.id", "theirs")
        );
}
