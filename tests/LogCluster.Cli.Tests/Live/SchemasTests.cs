using System.Text;
using LogCluster.Admin.Registry;
using LogCluster.Cli.Tests.Support;
using LogCluster.Rules;

namespace LogCluster.Cli.Tests.Live;

/// <summary>Adds to the commands that docs/develop/schemas.md shows.</summary>
public sealed class SchemasTests
{
    private const string Item = """{"type":"record","name":"Item","fields":[{"name":"sku","type":"string"}]}""";

    [Fact]
    public async Task Records_are_decoded_with_another_registry_and_after_an_import_with_the_own()
    {
        var url = $"http://127.0.0.1:{Ports.Free()}";
        await using var other = await BrokerProcess.StartAsync($"schema.registry.listener={url}");
        await using var node = await BrokerProcess.StartAsync("schema.registry.listener=127.0.0.1:0");
        var (own, foreign) = (new Logctl(node.Bootstrap), new Logctl(node.Bootstrap).With("LOGCLUSTER_SCHEMA_REGISTRY", url));
        await foreign.LinesAsync("schemas register z/item - --type avro", Item);
        await foreign.LinesAsync("schemas register t-value - --type avro --reference Item=z/item:1", """["null","Item"]""");
        await foreign.LinesAsync("schemas register t-key - --type avro", "\"string\"");
        await foreign.LinesAsync("schemas level t-key --set FULL");
        await own.LinesAsync("topics create t --partitions 1");
        (await foreign.RunAsync("produce t -K = --key-schema latest --value-schema 2", "\"k\"={\"sku\":\"A7\"}\n\"k\"={}")).Failed(
            1,
            "Line 2 does not match its schema. $.sku is missing"
        );
        Assert.Equal(["\"k\"\t{\"sku\":\"A7\"}"], await foreign.LinesAsync("consume t --keys"));
        (await own.RunAsync("consume t")).Failed(0, "seems to have the schema 2");
        (await own.RunAsync("search t --json sku=A7")).Failed(0, "could not decode 1 value");
        Assert.Equal(["typo does not exist, so nothing was compared."], await own.LinesAsync("schemas check typo - --type avro", Item));

        await foreign.LinesAsync("schemas delete t-value --execute");
        Assert.Equal(3, (await own.ColumnsAsync($"schemas import {url} --execute", "id")).Length);
        Assert.Empty(await own.ColumnsAsync($"schemas import {url} --execute", "id"));
        Assert.Equal(await foreign.LinesAsync("schemas list"), await own.LinesAsync("schemas list"));
        var found = Assert.Single((await own.RunAsync("search t --key k --json sku=A7 -o jsonl")).Objects);
        Assert.Equal("A7", found.GetProperty("valueDecoded").GetProperty("sku").GetString());
        Assert.Equal([0, 0, 0, 0, 2, 2, 4, .. "A7"u8], found.GetProperty("value").GetProperty("base64").GetBytesFromBase64());
        Assert.Contains("""with schema 2: {"sku":"A7"}""", await own.ColumnsAsync("trace t:0:0", "details"));
        using (var console = await ServedConsole.StartAsync(foreign))
            Assert.Equal(
                "\"k\"",
                Encoding.UTF8.GetString(
                    (await console.GetAsync("topics/t/records/0/0")).GetProperty("keyContent").GetProperty("json").GetBytesFromBase64()
                )
            );

        await own.LinesAsync("schemas register here - --type json", "{}");
        await foreign.LinesAsync("schemas register there - --type protobuf", "message A {}");
        (await own.RunAsync($"schemas import {url} --execute")).Failed(1, "the id 4 of there identifies another schema here");
    }

    [Fact]
    public async Task An_import_copies_aliases_modes_and_normalize_and_passes_an_empty_subject()
    {
        var (oldUrl, newUrl) = ($"http://127.0.0.1:{Ports.Free()}", $"http://127.0.0.1:{Ports.Free()}");
        await using var other = await BrokerProcess.StartAsync($"schema.registry.listener={oldUrl}");
        await using var node = await BrokerProcess.StartAsync($"schema.registry.listener={newUrl}");
        using var http = new HttpClient(new HttpClientHandler { UseProxy = false });
        var source = new RegistryClient(async call =>
            call.Target == "/subjects?deleted=true" ? new(200, """["empty","shop.a"]"""u8.ToArray()) : await SendAsync(oldUrl, call)
        );
        await PutAsync("/config", """{"normalize":true}""");
        await PutAsync("/config/nickname", """{"alias":"shop.a","normalize":false}""");
        foreach (var type in new[] { "int", "long" })
        {
            await PutAsync("/mode/shop.a", """{"mode":"READWRITE"}""");
            await source.RegisterAsync("shop.a", new("AVRO", $"\"{type}\"", []));
            await PutAsync("/mode/shop.a", """{"mode":"READONLY"}""");
            var import = new SchemaImport(source, new(call => SendAsync(newUrl, call)));
            await import.ApplyAsync(await import.PlanAsync());
            Assert.Empty(import.Warnings);
            foreach (var path in new[] { "/config", "/config/nickname", "/mode", "/mode/shop.a", "/subjects/nickname/versions/latest" })
                Assert.Equal(await http.GetStringAsync(oldUrl + path), await http.GetStringAsync(newUrl + path));
        }

        Assert.Contains((await new Logctl(node.Bootstrap).RunAsync("health")).Lines, line => line.Contains("registry serves 1 subject"));

        async Task PutAsync(string path, string body) =>
            Assert.Equal(200, (await SendAsync(oldUrl, new("PUT", path, Encoding.UTF8.GetBytes(body)))).Status);

        async Task<RegistryReply> SendAsync(string url, RegistryCall call)
        {
            using var request = new HttpRequestMessage(new(call.Method), url + call.Target)
            {
                Content = new ReadOnlyMemoryContent(call.Body),
            };
            using var response = await http.SendAsync(request);
            return new((int)response.StatusCode, await response.Content.ReadAsByteArrayAsync());
        }
    }

    [Fact]
    public async Task Without_a_registry_the_commands_say_how_to_get_one()
    {
        await using var node = await BrokerProcess.StartAsync();
        var logctl = new Logctl(node.Bootstrap);
        (await logctl.RunAsync("schemas list")).Failed(1, "--schema-registry");
        (await logctl.RunAsync("schemas list --schema-registry http://a:secret@127.0.0.1:1")).Failed(
            1,
            "at http://127.0.0.1:1 does not respond"
        );
        (await logctl.RunAsync("schemas list --schema-registry registry")).Failed(2, "HOST:PORT");
    }

    [Fact]
    public async Task Health_reports_a_broker_without_the_registry()
    {
        await using var cluster = await BrokerCluster.StartAsync(2, id => id == 1 ? ["schema.registry.listener=127.0.0.1:0"] : []);
        var logctl = new Logctl(cluster.Bootstrap);
        await logctl.LinesAsync("topics create _schemas --partitions 1 --replicas 2 --config cleanup.policy=compact");
        await ExpectFindingAsync(logctl, "Broker 2 has no schema.registry.listener");
    }

    [Fact]
    public async Task Health_reports_a_topic_that_the_registry_cannot_take_over()
    {
        await using var node = await BrokerProcess.StartAsync("schema.registry.listener=127.0.0.1:0");
        var logctl = new Logctl(node.Bootstrap);
        await logctl.LinesAsync("topics create _schemas --partitions 1 --config cleanup.policy=compact");
        await logctl.LinesAsync(
            "produce _schemas -K =",
            """{"keytype":"SCHEMA","subject":":.other:a","version":1,"magic":1}={"id":1,"schema":"\"int\""}"""
        );
        await ExpectFindingAsync(logctl, "The schema registry rejects requests");
    }

    private static Task ExpectFindingAsync(Logctl logctl, string finding) =>
        Wait.UntilAsync(async () => string.Join(' ', (await logctl.RunAsync("health")).Lines).Contains(finding, StringComparison.Ordinal));
}
