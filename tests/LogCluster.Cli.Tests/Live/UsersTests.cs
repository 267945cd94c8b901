using System.Text;
using LogCluster.Cli.Tests.Support;
using LogCluster.Rules;

namespace LogCluster.Cli.Tests.Live;

/// <summary><c>logctl users</c>, <c>tenants</c> and <c>quotas</c>, and that no output shows a secret.</summary>
public sealed class UsersTests
{
    private const string Secret = "do-not-tell";

    private static readonly string[] Authorizer = [$"authorizer.class.name={AccessPolicy.ClassName}", "super.users=User:ANONYMOUS"];

    [Fact]
    public async Task Apply_makes_the_ACLs_of_its_users_equal_to_the_file()
    {
        await using var node = await BrokerProcess.StartAsync(Authorizer);
        using var directory = new TemporaryDirectory();
        var logctl = new Logctl(node.Bootstrap);
        (await logctl.RunAsync("acls add other read topic/t")).Succeeded();
        (await logctl.RunAsync(Apply(directory, "read"))).Succeeded();
        (await logctl.RunAsync(Apply(directory, "write"))).Succeeded();
        Assert.Equal("shop,password set", (await logctl.RunAsync(Apply(directory, "write"))).Succeeded().Lines[1]);
        Assert.Equal(
            ["User:other,allow,read,topic/t,literal,*", "User:shop,allow,write,topic/shop.*,prefixed,*"],
            (await logctl.RunAsync("acls list -o csv")).Lines[1..]
        );
        var misspelt = directory.Write(
            "wrong.json",
            """[{"name":"shop","acls":[{"resource":"cluster","operations":["all"],"denny":true}]}]"""
        );
        (await logctl.RunAsync($"users apply {misspelt}")).Failed(1, ".denny: The field is unknown");
    }

    [Theory]
    [InlineData("allow")]
    [InlineData("deny")]
    public async Task Apply_opens_no_topic_to_everyone_but_passes_one_to_another_user(string permission)
    {
        await using var node = await BrokerProcess.StartAsync([.. Authorizer, "allow.everyone.if.no.acl.found=true"]);
        using var directory = new TemporaryDirectory();
        var logctl = new Logctl(node.Bootstrap);
        var acls = $$"""[{"resource":"topic/t","operations":["read"],"deny":{{(permission == "deny" ? "true" : "false")}}}]""";
        var file = directory.Write("users.json", $$"""[{"name":"old","acls":{{acls}}}]""");
        (await logctl.RunAsync($"users apply {file}")).Succeeded();

        directory.Write("users.json", """[{"name":"new","acls":[{"resource":"topic/u","operations":["read"]}]},{"name":"old"}]""");
        foreach (var option in new[] { "", " --dry-run", " --force" })
            (await logctl.RunAsync($"users apply {file}{option}")).Failed(1, "would open a resource to everyone");
        Assert.Equal([$"User:old,{permission},read,topic/t,literal,*"], (await logctl.RunAsync("acls list -o csv")).Lines[1..]);

        directory.Write("users.json", $$"""[{"name":"old"},{"name":"new","acls":{{acls}}}]""");
        (await logctl.RunAsync($"users apply {file}")).Succeeded();
        Assert.Equal([$"User:new,{permission},read,topic/t,literal,*"], (await logctl.RunAsync("acls list -o csv")).Lines[1..]);
    }

    [Fact]
    public async Task Without_an_authorizer_users_are_made_and_ACLs_wait()
    {
        await using var node = await BrokerProcess.StartAsync();
        using var directory = new TemporaryDirectory();
        var logctl = new Logctl(node.Bootstrap);
        Assert.Contains(
            "Skipped the ACLs of shop",
            (await logctl.RunAsync(Apply(directory, "read"))).Succeeded().Errors,
            StringComparison.Ordinal
        );
        (await logctl.RunAsync("tenants create bank --generate")).Failed(1, "uthorizer");
        (await logctl.RunAsync("users create shop --generate")).Failed(1, "exists");
        (await logctl.RunAsync("users create alice --new-password-file -", Secret)).Succeeded();
        (await logctl.RunAsync("users delete alice --execute")).Succeeded();
        Assert.Equal(["shop,\"SCRAM-SHA-256,SCRAM-SHA-512\""], (await logctl.RunAsync("users list -o csv")).Lines[1..]);
    }

    [Fact]
    public async Task A_new_tenant_inherits_no_schema_subjects()
    {
        await using var node = await BrokerProcess.StartAsync([.. Authorizer, "schema.registry.listener=127.0.0.1:0"]);
        var logctl = new Logctl(node.Bootstrap);
        await logctl.LinesAsync("schemas register shop.Old - --type json", "{}");
        await logctl.LinesAsync("schemas delete shop.Old --execute");
        (await logctl.RunAsync("tenants create shop --generate")).Failed(1, "the schema subject shop.Old");
    }

    [Fact]
    public async Task A_tenant_gets_a_prefix_that_is_free_and_leaves_nothing_behind()
    {
        await using var node = await BrokerProcess.StartAsync(Authorizer);
        var logctl = new Logctl(node.Bootstrap);
        (await logctl.RunAsync("tenants create shop --generate --produce 2MB --max-groups 5 --max-offsets none")).Succeeded();
        (await logctl.RunAsync("tenants create shop.eu --generate")).Failed(2, "prefixes cannot overlap");
        (await logctl.RunAsync("acls add eve read group/ba*")).Succeeded();
        (await logctl.RunAsync("tenants create bank --generate")).Failed(1, "is already in use");
        (await logctl.RunAsync("quotas set user/* client-id/app --mutations 0.5")).Succeeded();
        Assert.Matches(
            @"^shop,shop\.,\W*group_limit=5\W+partition_limit=1000\W+producer_byte_rate=2000000\W+producer_limit=200000\W+transactional_id",
            Assert.Single((await logctl.RunAsync("tenants list -o csv")).Lines[1..])
        );
        (await logctl.RunAsync("quotas set user/* --max-groups 5")).Failed(1, "is for a tenant");
        (await logctl.RunAsync("tenants delete shop --execute")).Succeeded();
        Assert.Equal(["user/* client-id/app,controller_mutation_rate,0.5"], (await logctl.RunAsync("quotas list -o csv")).Lines[1..]);
        Assert.Empty((await logctl.RunAsync("acls list --of shop -o jsonl")).Succeeded().Lines);
    }

    [Fact]
    public async Task Dumps_bundles_and_the_printed_configuration_hide_secrets()
    {
        var keys = File.ReadLines(Path.Combine(Repository.Root, "src/node/LogCluster.Metadata/Configuration/ConfigTable.tsv"))
            .Select(line => line.Split('\t'))
            .Where(row => row is [_, _, "PASSWORD", _, _, _, "per-broker", ..])
            .Select(row => row[1]);
        string[] settings = [.. keys.Select(key => $"listener.name.other.{key}={Secret}")];
        await using var node = await BrokerProcess.StartAsync([
            .. Authorizer,
            .. settings,
            $"delegation.token.secret.key={Secret}",
            $"logcluster.http.listener=127.0.0.1:{Ports.Free()}",
        ]);
        using var directory = new TemporaryDirectory();
        var (logctl, bundle) = (new Logctl(node.Bootstrap), Path.Combine(directory.Path, "bundle.tar.gz"));
        (await logctl.RunAsync(Apply(directory, "read"))).Succeeded();
        (await logctl.RunAsync($"config alter broker/1 --set {string.Join(" --set ", settings)}")).Succeeded();
        (await logctl.RunAsync($"debug bundle {bundle}")).Succeeded();
        await node.TerminateAsync();
        var dump = $"log dump {node.DataDirectory}/__cluster_metadata-0";
        var json = (await logctl.RunAsync($"{dump} -o jsonl --decode --base64")).Succeeded();
        var hidden = Convert.ToBase64String(Encoding.UTF8.GetBytes("[hidden]"));
        Assert.Equal(settings.Length + 2, json.Lines.Count(line => line.Contains(hidden, StringComparison.Ordinal)));
        Assert.Contains("\"salt\":\"\",\"storedKey\":\"\",\"serverKey\":\"\"", json.Output, StringComparison.Ordinal);
        string[] outputs =
        [
            json.Output,
            (await logctl.RunAsync($"{dump} --records")).Succeeded().Output,
            await node.RunOfflineAsync("config"),
            .. node.Lines,
            .. DebugBundleTests.Read(bundle).Values,
        ];
        Assert.All(outputs, output => Assert.DoesNotContain(Secret, output, StringComparison.Ordinal));
    }

    private static string Apply(TemporaryDirectory directory, string operation)
    {
        directory.Write("shop", $"{Secret}\n");
        var acl = $$"""{"resource":"topic/shop.","prefix":true,"operations":["{{operation}}"],"deny":false,"host":"*"}""";
        var file = directory.Write("users.json", $$"""[{"name":"shop","passwordFile":"shop","acls":[{{acl}}]}]""");
        return $"users apply {file} --wait 1m -o csv";
    }
}
