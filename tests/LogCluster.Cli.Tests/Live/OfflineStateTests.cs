using System.Diagnostics;
using System.Text.Json;
using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Live;

/// <summary>
/// Every command and page that only reads runs while partition 1 of each internal topic is offline. It shows what it can without waiting
/// for its timeout, and names what it could not reach.
/// </summary>
public sealed class OfflineStateTests
{
    private const string NoGroups = "the groups in __consumer_offsets-1 are offline";
    private const string NoTransactions = "the transactions in __transaction_state-1 are offline";
    private const string NoQueue = "part of the state of share group";

    private static readonly string Readers = NameOn(0, "readers");
    private static readonly string Workers = NameOn(0, "workers");
    private static readonly string Copier = NameOn(0, "copier");
    private static readonly string Letters = NameOn(1, "redrive.dlq.orders")["redrive.".Length..];

    /// <summary>Each with the texts that it must print.</summary>
    private static readonly string[][] Commands =
    [
        ["topics list --internal", "orders"],
        ["topics describe", "orders"],
        ["topics analyze", "orders"],
        ["topics delete orders", Readers, "__consumer_offsets-1"],
        ["topics delete jobs", $"{Workers} "],
        ["topics trim orders --to 1", "orders"],
        ["partitions moves"],
        ["consume orders", "first"],
        ["search orders --text first", "Found 1"],
        ["trace orders:0:0", Readers, NoGroups],
        ["groups list", Readers, NoGroups],
        ["groups describe", Readers, NoGroups, NoQueue],
        ["groups diagnose", Readers, "has an unknown status: its state", NoGroups],
        ["offsets list", Readers, NoGroups, NoQueue],
        [$"offsets describe {Workers}", "jobs", NoQueue],
        ["offsets lag", Readers, NoGroups, NoQueue],
        [$"offsets peek {Readers}", "second"],
        [$"offsets peek {Workers}", NoQueue],
        [$"offsets history {Readers}", "orders"],
        [$"offsets history {Workers}"],
        [$"offsets export {Readers}", "orders"],
        ["deadletters list", Letters, "are shown as waiting"],
        [$"deadletters show {Letters}", "are shown as waiting"],
        ["exchanges describe", "orders.delayed"],
        ["exchanges pending orders.delayed", "later"],
        ["queues list", Readers, Workers, NoQueue],
        [$"queues describe {Workers}", "has an unknown status: its state", NoQueue],
        ["queues connections"],
        ["queues links"],
        ["queues subscriptions"],
        ["txn list", Copier, NoTransactions],
        [$"txn describe {Copier}", "orders"],
        ["txn find-hanging", "some partitions have no leader"],
        ["health", "__consumer_offsets"],
        ["cluster describe"],
        ["clients list"],
        ["cluster logdirs"],
        ["backup status", "no backup"],
        ["migrate check", NoGroups],
        ["quorum describe"],
        ["config describe topic/orders"],
        ["users list"],
        ["quotas list"],
        ["tenants list"],
        ["acls list"],
        ["acls check alice read topic/orders"],
        ["log verify --cluster"],
        ["debug bundle bundle.tar.gz"],
    ];

    private static readonly Dictionary<string, string[]> TextsOfPages = new(StringComparer.Ordinal)
    {
        ["/api/topics"] = ["orders", NoQueue],
        ["/api/topics/{topic}/deletion"] = [Readers, "__consumer_offsets-1"],
        ["/api/groups"] = [Readers, NoGroups, NoQueue],
        ["/api/group"] = ["jobs", NoQueue],
        ["/api/queues"] = [Readers, Workers, NoQueue],
        ["/api/transactions"] = [Copier, NoTransactions],
    };

    /// <summary>
    /// These need a connection, a backup, a schema registry, or the log of a queue, which the temporary one of this test lacks.
    /// </summary>
    private static readonly string[] UntriedPages =
    [
        "/api/clients/closing",
        "/api/connections/closing",
        "/api/queue/messages",
        "/api/queue/emptying",
        "/api/queue/redrive",
        "/api/restore",
        "/api/restore/resumption",
        "/api/users/change",
        "/api/schema",
        "/api/standby",
    ];

    [Fact]
    [Trait("Category", "Timing")]
    public async Task Commands_and_pages_show_what_they_can_and_name_what_is_offline()
    {
        await using var cluster = await AmqpNodes.StartAsync(
            3,
            "transaction.state.log.min.isr=1",
            "share.coordinator.state.topic.min.isr=1",
            "min.insync.replicas=1",
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users=User:ANONYMOUS"
        );
        using var directory = new TemporaryDirectory();
        var logctl = new Logctl(cluster.Nodes[0].Bootstrap).In(directory.Path);
        await FillAsync(logctl);
        await DeclareQueueAsync(cluster.ApiPorts[0]);
        using var open = new OpenTransaction(cluster.Nodes[0].Bootstrap, Copier, "orders", NameOn(0, "copies"));
        await cluster.Nodes[2].TerminateAsync();
        await logctl.UntilAsync("1", "topics list __consumer_offsets", "offline");

        var faults = new List<string>();
        foreach (var command in Commands)
        {
            await CheckAsync(command[0], command[1..], async () =>
            {
                var result = await logctl.RunAsync(command[0]);
                Assert.InRange(result.ExitCode, 0, 1);
                return result.Output + result.Errors;
            });
        }

        using var console = await ServedConsole.StartAsync(logctl);
        var startedMs = (await console.ViewAsync("transactions"))[0].GetProperty("startedMs").GetInt64();
        var described = JsonElement.Parse(
            await File.ReadAllTextAsync(Path.Combine(Repository.Root, "src/programs/LogCluster.WebConsole/openapi.json"))
        );
        foreach (var page in described.GetProperty("paths").EnumerateObject().Where(IsTried))
            await CheckAsync(page.Name, TextsOfPages.GetValueOrDefault(page.Name, []), () =>
                console.CallAsync(HttpMethod.Get, AddressOf(page.Name, startedMs))
            );
        Assert.True(faults.Count == 0, string.Join('\n', faults));

        static bool IsTried(JsonProperty path) =>
            path.Value.TryGetProperty("get", out _) && !UntriedPages.Contains(path.Name, StringComparer.Ordinal);

        async Task CheckAsync(string name, string[] texts, Func<Task<string>> read)
        {
            var clock = Stopwatch.StartNew();
            var shown = await read();
            if (clock.Elapsed.TotalSeconds > 25 || !texts.All(text => shown.Contains(text, StringComparison.Ordinal)))
                faults.Add($"{name} after {clock.Elapsed.TotalSeconds:F0} s: {shown}");
        }
    }

    private static async Task FillAsync(Logctl logctl)
    {
        await logctl.LinesAsync("topics create __consumer_offsets __transaction_state __share_group_state --assignment 1,3");
        await logctl.LinesAsync($"topics create orders {Letters} --assignment 1");
        await logctl.LinesAsync(
            "topics create orders.delayed --assignment 1 --config exchange.type=fanout --config exchange.bindings=orders"
        );
        // Of so many partitions, some have their state in the offline partition.
        await logctl.LinesAsync($"topics create jobs --assignment {string.Join(',', Enumerable.Repeat(1, 20))}");
        foreach (var topic in (string[])["orders", "jobs", Letters])
            await logctl.LinesAsync($"produce {topic}", "first\nsecond");
        await logctl.LinesAsync("produce orders --delay 1h --header x-message-id=later", "third");
        await logctl.LinesAsync($"offsets commit {Readers} --offset orders:0=0 --execute");
        await logctl.LinesAsync($"offsets commit {Readers} --offset orders:0=1 --execute");
        await logctl.LinesAsync($"consume jobs --share-group {Workers} --from earliest --count 1");
        await logctl.LinesAsync("users create alice --generate");
    }

    private static async Task DeclareQueueAsync(int managementPort)
    {
        using var http = new HttpClient(new SocketsHttpHandler { UseProxy = false });
        http.DefaultRequestHeaders.Authorization = new("Basic", Convert.ToBase64String("guest:guest"u8));
        using var response = await http.PutAsJsonAsync(
            $"http://127.0.0.1:{managementPort}/api/queues/%2F/{Readers}",
            new { durable = false, auto_delete = true }
        );
        Assert.True(response.IsSuccessStatusCode, await response.Content.ReadAsStringAsync());
    }

    /// <summary>A page ignores the parameters of others.</summary>
    private static string AddressOf(string page, long startedMs)
    {
        var area = page.Split('/')[2];
        var path = page["/api/".Length..]
            .Replace("{topic}", area == "dead-letters" ? Letters : "orders", StringComparison.Ordinal)
            .Replace("{partition}/{offset}", "0/0", StringComparison.Ordinal)
            .Replace("{broker}", "1", StringComparison.Ordinal)
            .Replace("{kind}", "vhosts", StringComparison.Ordinal)
            .Replace("{name}", "orders.delayed", StringComparison.Ordinal);
        var name =
            area == "users" ? "alice"
            : page == "/api/group" ? Workers
            : Readers;
        var key = area == "group" ? "share.retry.backoff.ms" : "retention.ms";
        return $"{path}?name={name}&id={(area == "transactions" ? Copier : "later")}&startedMs={startedMs}"
            + $"&partition=0&topic=orders&target=orders&to=0&isHeld=true&key={key}&value=1000&vhost=%2F&count=2&scope=Topic";
    }

    private static string NameOn(int partition, string stem) =>
        Enumerable.Range(0, 2).Select(number => $"{stem}{number}").First(name => KeyPartitioner.PartitionOf(name, 2) == partition);
}
