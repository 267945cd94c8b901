using System.Text.Json;
using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Live;

/// <summary>The console API previews everyday actions without changing anything, and rejects invalid ones.</summary>
public sealed class ConsoleActionTests(ConsoleActionTests.Node node) : IClassFixture<ConsoleActionTests.Node>
{
    private Logctl Logctl => node.Logctl;

    private ServedConsole Api => node.Api;

    [Fact]
    public async Task Partitions_are_added_only_to_the_previewed_topic_and_never_removed()
    {
        await Logctl.LinesAsync("topics create grown --partitions 2");
        var id = (await Api.ViewAsync("topics/grown")).GetProperty("id");
        await Api.GetAsync("topics/grown/partitions?count=9");
        await RejectsAsync("2 partition", HttpMethod.Get, "topics/grown/partitions?count=1");
        await RejectsAsync("grown", HttpMethod.Post, "topics/grown/partitions?count=8&id=other");
        await Api.CallAsync(HttpMethod.Post, $"topics/grown/partitions?count=3&id={id}");
        await Logctl.UntilAsync("3", "topics list grown", "partitions");
    }

    [Fact]
    public async Task A_consumer_group_is_deleted_but_the_group_of_a_queue_is_not()
    {
        await Logctl.LinesAsync("topics create read");
        await Logctl.LinesAsync("offsets reset reader --topic read --to latest --execute");
        Assert.Equal(1, (await Api.GetAsync("group/deletion?name=reader")).GetProperty("moves").GetArrayLength());
        await Api.CallAsync(HttpMethod.Delete, "group?name=reader");
        await RejectsAsync("reader", HttpMethod.Delete, "group?name=reader");

        await Logctl.LinesAsync("queues create workers --topic read");
        await RejectsAsync("Delete the queue instead", HttpMethod.Delete, "group?name=workers");
    }

    [Fact]
    public async Task Only_valid_and_compatible_schemas_are_registered_and_subjects_are_paged()
    {
        await Api.CallAsync(HttpMethod.Post, "schema/preview?name=previewed", Avro("int"));
        await RejectsAsync("typo", HttpMethod.Post, "schema/preview?name=invalid", Avro("typo"));
        for (var index = 0; index <= 50; index++)
            await Api.CallAsync(HttpMethod.Post, $"schema?name=s{index:00}", Avro("int"));
        await RejectsAsync("compatible", HttpMethod.Post, "schema?name=s00", Avro("string"));

        var last = Assert.Single((await Api.ViewAsync("schemas?sort=-name&page=1")).GetProperty("subjects").EnumerateArray());
        Assert.Equal("s00 1", $"{last.GetProperty("name")} {last.GetProperty("version")}");

        static object Avro(string type) => new { type = "AVRO", text = $"\"{type}\"" };
    }

    [Fact]
    public async Task A_restore_uses_the_previewed_restore_point_and_overwrites_nothing()
    {
        await Logctl.LinesAsync("topics create saved");
        await Logctl.LinesAsync("produce saved", "before");
        await Logctl.LinesAsync($"backup start {node.Backups.FullName}");
        await Logctl.LinesAsync("backup now");
        var plan = await Api.GetAsync("restore?topic=saved&newName=copy");
        await Logctl.LinesAsync("produce saved", "after");
        await Logctl.LinesAsync("backup now");

        var restore = $"restore?topic=saved&backupId={plan.GetProperty("backupId")}&timeMs={plan.GetProperty("timeMs")}";
        await RejectsAsync("exists", HttpMethod.Post, restore);
        await RejectsAsync("not a time", HttpMethod.Get, "restore?topic=saved&at=soon");
        await RejectsAsync("not paused", HttpMethod.Post, "restore/resumption?topic=saved");
        await Api.CallAsync(HttpMethod.Post, $"{restore}&newName=copy");
        Assert.Equal(["before"], await Logctl.LinesAsync("consume copy"));
    }

    [Fact]
    public async Task The_rates_of_an_exchange_topic_count_each_copy()
    {
        await Logctl.LinesAsync("topics create left right");
        await Logctl.LinesAsync("exchanges create both --type fanout --bind left --bind right");
        await Wait.ForAsync(ReadAsync, row => RateOf(row, "inRate") is 0);
        await Wait.ForAsync(
            async () =>
            {
                await Logctl.LinesAsync("produce both", "message");
                return await ReadAsync();
            },
            row => RateOf(row, "inRate") is > 0 and var rate && RateOf(row, "outRate") > rate
        );

        async Task<JsonElement> ReadAsync() => (await Api.ViewAsync("exchanges"))[0];

        static double? RateOf(JsonElement row, string name) => row.GetProperty(name).Deserialize<double?>();
    }

    private async Task RejectsAsync(string reason, HttpMethod method, string path, object? body = null) =>
        Assert.Contains(reason, await Api.RefusalAsync(method, path, body), StringComparison.Ordinal);

    /// <summary>A node with a schema registry, and its console.</summary>
    public sealed class Node : IAsyncLifetime
    {
        private BrokerProcess _broker = null!;

        internal DirectoryInfo Backups { get; } = Directory.CreateTempSubdirectory("console-backups-");

        internal Logctl Logctl => new(_broker.Bootstrap);

        internal ServedConsole Api { get; private set; } = null!;

        public async Task InitializeAsync()
        {
            _broker = await BrokerProcess.StartAsync("schema.registry.listener=127.0.0.1:0");
            Api = await ServedConsole.StartAsync(Logctl);
        }

        public async Task DisposeAsync()
        {
            Api.Dispose();
            await _broker.DisposeAsync();
            Backups.Delete(recursive: true);
        }
    }
}
