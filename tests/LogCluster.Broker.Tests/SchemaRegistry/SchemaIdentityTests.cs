using LogCluster.Broker.Tests.Support;
using LogCluster.Core.Security;
using static LogCluster.Broker.Tests.SchemaRegistry.RegistryCalls;

namespace LogCluster.Broker.Tests.SchemaRegistry;

/// <summary>Which schemas share an id, what an id returns, and who may read it.</summary>
public sealed class SchemaIdentityTests
{
    private const string Proto = ",'schemaType':'PROTOBUF'";
    private const string Linked = "package p; message A { optional A a = 1; }";

    [Fact]
    public void A_proto_file_is_stored_verbatim_and_its_comments_stay_private() =>
        Run(
            async node =>
            {
                await node.RegisterAsync(1, "a", $"{Linked} // secret", Proto);
                await node.RegisterAsync(1, "a", Linked, Proto);
                await node.RegisterAsync(1, "a-value", $" {Linked}", Proto);
                Assert.Equal($"{Linked} // secret", await node.AskAsync("GET /schemas/ids/1/schema"));
                await node.AddAclsAsync(AclRequests.Deny(AclOperation.All, Resource.Topic("a")));
                await node.RegisterAsync(2, "b", Linked, Proto);
                await node.RegisterAsync(2, "c", $" {Linked}", Proto);
            },
            AclRequests.Open
        );

    [Fact]
    public void Stored_schemas_keep_their_ids_even_if_protoc_rejects_them() =>
        Run(async node =>
        {
            const string Invalid = "syntax='proto3'; enum E { A = 1; }";
            await node.SeedAsync(
                Stored("a", 1, 1, @"syntax = 'proto2';\npackage p;\n\nmessage A {\n  optional .p.A a = 1;\n}\n", Proto),
                Stored("b", 1, 2, @"syntax = 'proto2';\n\nmessage B {\n  extensions 1;\n}\n", Proto),
                Stored("c", 1, 3, Invalid, $"{Proto},'deleted':true")
            );
            await node.RegisterAsync(1, "a", Linked, Proto);
            await node.RegisterAsync(1, "other", Linked, Proto);
            await node.RegisterAsync(2, "b", "message B { extensions 1; }", Proto);
            await node.RegisterAsync(3, "c", $" {Invalid}", Proto);
            await node.RefusesAsync(42201, "POST /subjects/new/versions", Body(Invalid, Proto));
        });

    [Fact]
    public void Only_a_lookup_ignores_the_Java_string_type() =>
        Run(async node =>
        {
            const string OfJava = "{'type':'string','avro.java.string':'String'}";
            await node.RegisterAsync(1, "s", "'string'");
            await node.ExpectAsync("'id':1", "POST /subjects/s", Body(OfJava));
            var guid = (await node.RegisterAsync(2, "s", OfJava))["guid"];
            await node.ExpectAsync("'id':1", "POST /subjects/s", Body("{'type':'string'}"));
            await node.ExpectAsync("[{'context':'.','id':2}]", $"GET /schemas/guids/{guid}/ids");
        });

    [Fact]
    public void A_subject_keeps_its_metadata_across_versions_and_its_level_until_the_permanent_delete() =>
        Run(async node =>
        {
            await node.RegisterAsync(1, "s", "'int'", ",'metadata':{'properties':{'a':'b','confluent:version':'1'}}");
            await node.ExpectAsync("{'a':'b','confluent:version':'2'}", "POST /subjects/s/versions", Body("'long'"));
            Assert.Null((await node.RegisterAsync(3, "s", "'double'", ",'metadata':{}"))["metadata"]);
            await node.ExpectAsync("FULL", "PUT /config/s", "{'compatibility':'FULL','compatibilityGroup':''}");
            await node.ExpectAsync("[1,2,3]", "DELETE /subjects/s");
            for (var version = 1; version <= 3; version++)
            {
                await node.ExpectAsync("FULL", "GET /config/s");
                await node.AskAsync($"DELETE /subjects/s/versions/{version}?permanent=true");
            }

            await node.RefusesAsync(40408, "GET /config/s");
        });

    [Fact]
    public void A_reader_follows_references_and_a_serializer_registers_a_shared_import_again() =>
        Run(
            async node =>
            {
                await node.RegisterAsync(1, "hidden", RecordOf("a"));
                await node.RegisterAsync(2, "hidden", RecordOf("aB"));
                await node.RegisterAsync(3, "hidden-key", "['R']", To("hidden", 1));
                await node.RegisterAsync(4, "shared", "['null','R']", To("hidden-key", 1));
                await node.AddAclsAsync(
                    AclRequests.Deny(AclOperation.All, Resource.Topic("hidden")),
                    AclRequests.Allow(AclOperation.Describe, Resource.Topic("shared"))
                );
                await node.ExpectAsync("'id':1", "GET /subjects/hidden/versions/1");
                await node.ExpectAsync("fields", "GET /schemas/ids/4?format=resolved");
                foreach (var rest in new[] { "", "/2", "/3", "/latest", "/1/referencedby" })
                    await node.RefusesAsync(40301, $"GET /subjects/hidden/versions{rest}");
                await node.RefusesAsync(40301, "POST /subjects/mine/versions", Body("['R']", To("hidden", 2)));
                await node.RegisterAsync(4, "shared", "['null','R']", To("hidden-key", 1));
                await node.RefusesAsync(40301, "POST /subjects/shared/versions", Body("'int'"));
                await node.RegisterAsync(5, "mine", "['int','R']", To("shared", 1));

                static string To(string subject, int version) =>
                    $",'references':[{{'name':'R','subject':'{subject}','version':{version}}}]";
            },
            AclRequests.Open
        );
}
