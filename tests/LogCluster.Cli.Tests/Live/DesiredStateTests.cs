using System.Text;
using System.Text.Json;
using LogCluster.Cli.Tests.Support;
using LogCluster.Rules;

namespace LogCluster.Cli.Tests.Live;

/// <summary><c>logctl export</c>, <c>diff</c> and <c>apply</c> on real nodes.</summary>
public sealed class DesiredStateTests : IDisposable
{
    private const string Shop = """
        topics:
          - {name: shop.orders, partitions: 2, config: {retention.ms: 7d, preallocate: False, min.cleanable.dirty.ratio: 0.50}}
        groups:
          - {name: shop.workers, config: {share.retry.backoff.ms: 1s}}
        users:
          - {name: shop.app, passwordEnv: SECRET, acls: [{resource: topic/shop.*, operations: [read]}]}
        quotas:
          - {user: shop.app, limits: {producer_byte_rate: 1MB}}
        exchanges: [{name: shop.events, type: x-delayed-message, arguments: {x-delayed-type: topic}}]
        queues: [{name: shop.jobs, arguments: {x-max-length: 100}}]
        bindings: [{source: shop.events, destination: shop.jobs, routingKey: "order.#"}]
        policies: [{name: shop.cap, pattern: ^shop, definition: {max-length: 50}}]
        """;

    private const string Nothing = "{topics: [], groups: [], users: [], quotas: [], exchanges: [], queues: [], bindings: [], policies: []}";

    private readonly TemporaryDirectory _directory = new();

    public void Dispose() => _directory.Dispose();

    [Theory]
    [InlineData(1, "yaml")]
    [InlineData(2, "json")]
    public async Task An_export_that_is_applied_to_an_empty_cluster_has_no_diff(int seed, string format)
    {
        await using var source = await StartAsync();
        await using var target = await StartAsync();
        var (from, to) = (Connect(source), Connect(target));
        var export = format == "json" ? "export -o json" : "export";
        // The second file changes and prunes what the first has created.
        foreach (var round in new[] { seed, seed + 100 })
        {
            var random = _directory.Write("random.json", RandomCluster.Create(round));
            await from.LinesAsync($"apply {random} --prune r --execute");
            await from.LinesAsync($"diff {random} --prune r");
        }

        var exported = (await from.RunAsync(export)).Succeeded().Output;
        var file = _directory.Write($"export.{format}", exported);
        foreach (var variable in exported.Split(['"', ' ', '\n']).Where(word => word.StartsWith("PASSWORD", StringComparison.Ordinal)))
            to.With(variable, "secret");
        (await to.RunAsync($"diff {file}")).EndedWith(1);
        await to.LinesAsync($"apply {file}");
        Assert.Empty(await to.LinesAsync($"diff {file} --all"));
        Assert.Empty(await from.LinesAsync($"diff {file} --all"));
        Assert.Equal(exported, (await to.RunAsync(export)).Succeeded().Output);
    }

    [Fact]
    public async Task Diff_shows_changes_by_hand_and_apply_reverts_them()
    {
        await using var node = await StartAsync();
        var (logctl, file) = (Connect(node), _directory.Write("shop.yaml", Shop));
        await logctl.LinesAsync($"apply {file}");
        await logctl.LinesAsync("config alter topic/shop.orders --set retention.ms=1d --set segment.ms=1h");
        await logctl.LinesAsync("config alter topic/shop.orders --set leader.replication.throttled.replicas=0:1");
        await logctl.LinesAsync("config alter group/shop.workers --unset share.retry.backoff.ms");
        await logctl.LinesAsync("acls add shop.app write topic/other");
        await logctl.LinesAsync("quotas set user/shop.app --consume 5");
        await logctl.LinesAsync("amqp policies set shop.cap --definition max-length=60");
        await logctl.LinesAsync("topics create unlisted");

        var drift = (await Connect(node).With("SECRET", "").RunAsync($"diff {file} -o csv")).EndedWith(1);
        string[] expected =
        [
            "topic/shop.orders,update,retention.ms,86400000,604800000",
            "topic/shop.orders,update,segment.ms,3600000,",
            "group/shop.workers,update,share.retry.backoff.ms,,1000",
            "policy/shop.cap,update,definition.max-length,60,50",
            "quota/user/shop.app,update,consumer_byte_rate,5,",
            "acl/shop.app,delete,rule,allow User:shop.app write topic/other,",
        ];
        Assert.Equal(expected, drift.Lines[1..]);

        using var console = await ServedConsole.StartAsync(logctl);
        var upload = new { name = "shop.yaml", content = Encoding.UTF8.GetBytes(Shop) };
        var preview = JsonElement.Parse(await console.CallAsync(HttpMethod.Post, "cluster-file/preview", upload));
        Assert.Equal(expected.Length, preview.GetProperty("changes").GetArrayLength());
        Assert.Equal((await logctl.RunAsync("export")).Output, (await console.GetAsync("cluster-file")).GetProperty("yaml").GetString());

        await logctl.LinesAsync($"apply {file}");
        Assert.Empty(await logctl.LinesAsync($"diff {file}"));
        Assert.Equal(["topic/unlisted,delete,records,0,"], (await logctl.RunAsync($"diff {file} --all -o csv")).EndedWith(1).Lines[1..]);
        Assert.Equal(
            ["0:1"],
            await logctl.ColumnsAsync("config describe topic/shop.orders --key leader.replication.throttled.replicas", "value")
        );
    }

    [Fact]
    public async Task Apply_reports_every_impossible_entry_and_changes_nothing()
    {
        const string Impossible = """
            topics:
              - {name: first}
              - {name: shop.orders, partitions: 1}
              - {name: wide, replicas: 2}
              - {name: odd, config: {retention.days: 1}}
              - {name: a.b}
              - {name: a_b}
            groups: [{name: g, config: {share.ordering: never}}]
            users: [{name: new, passwordEnv: UNSET}, {name: filed, passwordFile: absent.txt}]
            quotas: [{user: u, limits: {connection_creation_rate: 1}}]
            queues: [{name: fine}, {name: shop.jobs, arguments: {x-max-length: "100"}}]
            bindings: [{source: absent, destination: fine}]
            policies: [{name: p, pattern: "(", definition: {max-length: 1}}]
            """;
        await using var node = await StartAsync();
        var logctl = Connect(node);
        await logctl.LinesAsync($"apply {_directory.Write("shop.yaml", Shop)}");
        var before = await logctl.LinesAsync("export");
        var result = await logctl.RunAsync("apply - --execute", Impossible);
        string[] reasons =
        [
            "cannot have fewer",
            "Topic wide",
            "retention.days",
            "a.b, a_b",
            "group/g",
            "UNSET is not set",
            "absent.txt",
            "The quotas of user/u",
            "queue shop.jobs exists with another arguments.x-max-length",
            "binding absent to fine",
            "policy p",
            "Nothing was changed.",
        ];
        Assert.All(reasons, reason => result.Failed(1, reason));
        Assert.Equal(before, await logctl.LinesAsync("export"));
    }

    [Fact]
    public async Task Pruning_shows_the_data_requires_execute_and_stays_within_its_prefix_and_sections()
    {
        await using var node = await StartAsync();
        var logctl = Connect(node);
        await logctl.LinesAsync("apply -", Shop.Replace("shop", "bank", StringComparison.Ordinal));
        var others = await logctl.LinesAsync("export");
        await logctl.LinesAsync("apply -", Shop);
        await logctl.LinesAsync("produce shop.orders", "a\nb\nc");
        await logctl.LinesAsync("queues publish shop.jobs", "a\nb");
        await logctl.UntilAsync("bank.jobs 0; shop.jobs 2", "queues list", "queue", "ready");
        var before = await logctl.LinesAsync("export");

        await logctl.LinesAsync("apply - --execute", Nothing);
        (await logctl.RunAsync("apply - --prune '' --execute", Nothing)).Failed(2, "requires a name prefix");
        (await logctl.RunAsync("apply - --prune shop.", Nothing))
            .Failed(1, "up to 3 records")
            .Failed(1, "shop.jobs with 2 messages")
            .Failed(1, "delayed messages of shop.events")
            .Failed(1, "Pruning deletes 8 resources")
            .Failed(1, "Use --execute");
        (
            await logctl.RunAsync(
                "apply - --prune shop. --execute",
                "{queues: [], bindings: [{source: amq.topic, destination: shop.jobs}]}"
            )
        ).Failed(1, "Pruning would delete the queue shop.jobs");
        (
            await logctl.RunAsync(
                "apply - --prune shop. --execute",
                "{users: [], quotas: [{user: shop.app, limits: {request_percentage: 1}}]}"
            )
        ).Failed(1, "Pruning would delete the user shop.app");
        Assert.Equal(before, await logctl.LinesAsync("export"));

        // The topic of the queue has the prefix too, but belongs to the queue.
        Assert.Equal(
            ["topic/shop.orders"],
            await logctl.ColumnsAsync($"apply {_directory.Write("t.yaml", "topics: []")} --prune shop. --execute", "resource")
        );
        await logctl.LinesAsync("apply - --prune shop. --execute", Nothing);
        Assert.Equal(others, await logctl.LinesAsync("export"));
    }

    [Theory]
    [InlineData("retention.ms=-1", "retention.ms: 1d")]
    [InlineData("cleanup.policy=compact", "cleanup.policy: delete")]
    public async Task An_omitted_setting_never_deletes_records(string setting, string stated)
    {
        await using var node = await StartAsync("log.retention.check.interval.ms=3600000");
        var logctl = Connect(node);
        await logctl.LinesAsync($"topics create audit --config {setting}");
        await logctl.LinesAsync("produce audit --key k --timestamp 2023-11-14", "old");
        (await logctl.RunAsync("apply - --execute", "topics: [{name: audit}]")).Failed(1, $"has {setting}, and removing");
        (await logctl.RunAsync($"topics apply {_directory.Write("t.json", """[{"name": "audit"}]""")} --execute")).Failed(1, setting);
        var file = $"topics: [{{name: audit, config: {{{stated}}}}}]";
        (await logctl.RunAsync("apply -", file)).Failed(1, "topic/audit: retention.ms can delete records");
        await logctl.LinesAsync("apply - --execute", file);
    }

    [Fact]
    public async Task A_failure_in_the_middle_is_reported_and_a_repetition_completes_the_file()
    {
        await using var node = await StartAsync();
        var logctl = Connect(node);
        await logctl.LinesAsync("amqp vhosts set small --max-queues 1");
        // The node validates each queue against the existing ones, so only the second declaration meets the limit.
        const string File =
            "{topics: [{name: t}], queues: [{name: a, vhost: small}, {name: b, vhost: small}], users: [{name: u, passwordEnv: SECRET}]}";
        var failed = (await logctl.RunAsync("apply - -o csv", File)).Failed(1, "only partly applied");
        Assert.Equal(["topic/t,create,,,"], failed.Lines[1..]);
        await logctl.LinesAsync("amqp vhosts set small --max-queues 2");
        Assert.DoesNotContain("topic/t", (await logctl.RunAsync("apply -", File)).Succeeded().Output, StringComparison.Ordinal);
        await logctl.LinesAsync("diff -", File);
    }

    [Fact]
    public async Task A_user_that_may_only_describe_can_diff_but_applies_no_part()
    {
        await using var node = await BrokerProcess.StartAsync(
            $"authorizer.class.name={AccessPolicy.ClassName}",
            "allow.everyone.if.no.acl.found=true"
        );
        var logctl = Connect(node);
        await logctl.LinesAsync("topics create old");
        const string Acls = """
            users:
              - name: ANONYMOUS
                acls:
                  - {resource: cluster, operations: [describe, describe-configs]}
                  - {resource: topic/old, operations: [describe, describe-configs]}
                  - {resource: topic/new, operations: [create, describe]}
            """;
        await logctl.LinesAsync("apply -", Acls);
        const string File = "{topics: [{name: new}], users: [{name: u, passwordEnv: SECRET}]}";
        Assert.Equal(4, (await logctl.RunAsync("diff - --prune old", File)).EndedWith(1).Lines.Length);
        (await logctl.RunAsync("apply - --prune old --execute", File))
            .Failed(1, "requires the alter permission on the cluster")
            .Failed(1, "Deleting topic old requires the delete permission");
        Assert.Equal(["old"], await logctl.ColumnsAsync("topics list", "topic"));
    }

    [Fact]
    public async Task What_a_cluster_cannot_store_is_an_error()
    {
        await using var node = await BrokerProcess.StartAsync();
        var logctl = Connect(node);
        (await logctl.RunAsync("apply -", Shop)).Failed(1, "has no authorizer").Failed(1, "does not serve AMQP");
        await logctl.LinesAsync("diff - --all", (await logctl.RunAsync("export")).Succeeded().Output);
    }

    private static Task<BrokerProcess> StartAsync(params string[] settings) =>
        BrokerProcess.StartAsync([
            $"authorizer.class.name={AccessPolicy.ClassName}",
            "super.users=User:ANONYMOUS",
            $"amqp.listeners=PLAINTEXT://127.0.0.1:{Ports.Free()}",
            .. settings,
        ]);

    private static Logctl Connect(BrokerProcess node) => new Logctl(node.Bootstrap).With("SECRET", "secret");
}
