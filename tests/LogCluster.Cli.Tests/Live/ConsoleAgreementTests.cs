using System.Text;
using System.Text.Json;
using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Live;

/// <summary><c>logctl</c> and the console show the same figures, plans, warnings and refusals for one real node.</summary>
public sealed class ConsoleAgreementTests(LiveBroker live) : IClassFixture<LiveBroker>, IAsyncLifetime
{
    private ServedConsole _console = null!;

    private Logctl Logctl => live.Logctl;

    public async Task InitializeAsync() => _console = await ServedConsole.StartAsync(Logctl);

    public Task DisposeAsync()
    {
        _console.Dispose();
        return Task.CompletedTask;
    }

    [Fact]
    public async Task A_read_only_console_shows_a_topic_but_does_not_delete_it()
    {
        await Logctl.LinesAsync("topics create guarded");
        using var console = await ServedConsole.StartAsync(Logctl, "console --read-only");
        Assert.Equal("This console is read-only.", await console.RefusalAsync(HttpMethod.Delete, "topics/guarded"));
        Assert.Equal(1, (await console.ViewAsync("topics/guarded")).GetProperty("partitions").GetArrayLength());
    }

    [Fact]
    public async Task Three_half_messages_in_doubt_count_once()
    {
        await Logctl.LinesAsync("topics create paid checks");
        await Logctl.LinesAsync(
            "exchanges create halves --bind paid --config exchange.check.topic=checks "
                + "--config exchange.check.interval.ms=1000 --config exchange.check.attempts=1000"
        );
        await Logctl.LinesAsync("produce halves --delay 1h", "later\nlater still");
        for (var id = 1; id <= 3; id++)
            await Logctl.LinesAsync($"produce halves --header x-action=prepare --header x-message-id={id}", "half");
        await Logctl.UntilAsync("2 0 3 0", "exchanges describe halves", "delayed", "prepared", "inDoubt", "due");

        // Each check-back moves a message in the order, and is itself pending for a moment. So look between two of them.
        const int Messages = 5;
        string[] pending = ["offset", "state", "id"];
        var listed = await Wait.ForAsync(() => Logctl.ColumnsAsync("exchanges pending halves", pending), rows => rows.Length == Messages);
        var status = await Wait.ForAsync(
            async () => (await _console.ViewAsync("exchanges/halves")).GetProperty("status"),
            shown => shown.GetProperty("pending").GetArrayLength() == Messages
        );

        Assert.Equal("2 0 3 0", Columns(status, "delayed", "prepared", "inDoubt", "undelivered"));
        Assert.Equal(listed.Order(StringComparer.Ordinal), Rows(status.GetProperty("pending"), pending).Order(StringComparer.Ordinal));
    }

    [Fact]
    public async Task A_lagging_group_and_its_topic_have_the_same_figures()
    {
        var name = await NewGroupAsync();
        await Logctl.LinesAsync($"topics trim {name}:0 --to 3 --execute");

        var page = await _console.ViewAsync($"group?name={name}");

        Assert.Equal(["0 4 10 6", "1  0 0"], await Logctl.ColumnsAsync($"offsets lag {name}", "partition", "committed", "end", "lag"));
        Assert.Equal(["0 4 10 6", "1  0 0"], Rows(page.GetProperty("partitions"), "partition", "committed", "endOffset", "lag"));
        var total = (await Logctl.RunAsync($"offsets lag {name} --total -o jsonl")).Objects.Single();
        var group = page.GetProperty("group");
        Assert.Equal(Columns(total, "lag"), Columns(group, "lag"));
        Assert.Equal(total.GetProperty("lagSeconds").GetDouble(), group.GetProperty("lagSeconds").GetDouble(), tolerance: 120);
        Assert.Equal(
            await Logctl.ColumnsAsync($"groups diagnose {name}", "verdict", "sentence"),
            Rows(await _console.ViewAsync("groups"), "condition", "verdict")
                .Where(row => row.Contains($" {name} ", StringComparison.Ordinal))
        );
        var topic = (await _console.ViewAsync($"topics?search={name}")).GetProperty("rows")[0];
        string[] counts = ["partitions", "underReplicated", "offline"];
        Assert.Equal(Assert.Single(await Logctl.ColumnsAsync($"topics list {name}", counts)), Columns(topic, counts));
        Assert.Equal("7 6", Columns(topic, "records", "lag"));
        Assert.Equal(["7"], await Logctl.ColumnsAsync($"topics delete {name}", "records"));
    }

    [Fact]
    public async Task A_queue_and_its_dead_letters_have_the_same_figures()
    {
        await Logctl.LinesAsync("topics create mails dlq.mails --partitions 1 --config errors.deadletterqueue.group.enable=true");
        await Logctl.LinesAsync("config alter group/mailers --set errors.deadletterqueue.topic.name=dlq.mails");
        await Logctl.LinesAsync("produce mails", "1\n2\n3\n4\n5");
        await Logctl.LinesAsync("consume mails --share-group mailers -n 2 --ack reject");
        await Logctl.UntilAsync("mails mailers 2 0", "deadletters list dlq.mails", "origin", "group", "records", "redriven");
        await Logctl.UntilAsync("2 3 0 0 2", "groups describe mailers", "start", "available", "acquired", "waiting", "dead");

        var partitions = (await _console.ViewAsync("group?name=mailers")).GetProperty("partitions");

        Assert.Equal(["2 3 0 0 2"], Rows(partitions, "committed", "lag", "acquired", "waiting", "dead"));
        Assert.Equal(
            ["mails mailers 2 0"],
            Rows(await _console.GetAsync("dead-letters/dlq.mails"), "origin", "group", "count", "redriven")
        );
        var (rows, preview) = await BothWarnAsync(
            "Every group that reads mails",
            "deadletters redrive dlq.mails",
            "dead-letters/dlq.mails/redrive"
        );
        Assert.Equal(rows.Select(row => Columns(row, "origin", "records")), Rows(preview.GetProperty("deadLetters"), "origin", "waiting"));
        await Logctl.LinesAsync("produce dlq.mails", "without an origin");
        await BothRefuseAsync(
            "The origin of 1 record of dlq.mails is unknown",
            "deadletters redrive dlq.mails --execute",
            HttpMethod.Post,
            "dead-letters/dlq.mails/redrive"
        );
    }

    [Fact]
    public async Task A_reset_and_its_undo_have_the_same_plans()
    {
        var name = await NewGroupAsync();
        var reset = $"group/reset?name={name}&topic={name}";

        var (rows, preview) = await BothWarnAsync(
            "skips 6 records",
            $"offsets reset {name} --topic {name} --to latest",
            $"{reset}&to=latest"
        );

        Assert.Equal(rows.Select(row => Columns(row, "partition", "current", "new")), Moves(preview));
        await BothRefuseAsync("is outside of", $"offsets reset {name} --topic {name} --to 11", HttpMethod.Get, $"{reset}&to=11");
        await _console.CallAsync(HttpMethod.Post, $"group/reset?name={name}", new { moves = preview.GetProperty("moves") });
        (rows, preview) = await BothWarnAsync("reads 6 records again", $"offsets undo {name}", $"group/undo?name={name}");
        Assert.Equal(["0 10 4", "1 0 "], Moves(preview));
        Assert.Equal(rows.Select(row => Columns(row, "partition", "current", "new")), Moves(preview));
        await Logctl.LinesAsync($"offsets reset {name} --all-topics --shift -1 --execute");
        var stale = await _console.RefusalAsync(HttpMethod.Post, $"group/undo?name={name}&timeMs={preview.GetProperty("timeMs")}");
        Assert.Contains("since your preview", stale, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_running_group_blocks_a_reset_in_both()
    {
        var name = await NewGroupAsync();
        await using var member = new RunningMember(live.Broker.Bootstrap, name, name, _ => { }, "enable.auto.commit=false");
        await Logctl.UntilAsync("Stable", $"groups describe {name} --members", "state");
        var typed = $"offsets reset {name} --topic {name} --to earliest";

        var (_, preview) = await BothWarnAsync("or pause the group", typed, $"group/reset?name={name}&topic={name}&to=earliest");

        Assert.False(preview.GetProperty("isReady").GetBoolean());
        var body = new { moves = preview.GetProperty("moves") };
        await BothRefuseAsync("only its members can change", $"{typed} --execute", HttpMethod.Post, $"group/reset?name={name}", body);
    }

    [Fact]
    public async Task A_fan_out_blocks_a_release_in_both()
    {
        var name = await NewGroupAsync();
        await Logctl.LinesAsync($"groups pause {name}");
        // The exchange that copies the backlog is the only state of a fan-out.
        await Logctl.LinesAsync($"topics create {name}.backlog.{name}.copier");

        await BothRefuseAsync("paused for a fan-out", $"groups resume {name}", HttpMethod.Delete, $"group/hold?name={name}");
    }

    [Fact]
    public async Task Logctl_finishes_a_fan_out_of_the_console_which_hands_nothing_back_early()
    {
        var name = await NewGroupAsync();
        var (typed, query, target) = ($"backlog fan-out {name} {name}", $"?name={name}&topic={name}", $"{name}.backlog.{name}");
        await _console.CallAsync(HttpMethod.Post, $"group/fan-out{query}&partitions=3");

        await Wait.ForAsync(
            () => Logctl.RunAsync($"groups diagnose {name}"),
            result => result.Output.Contains(typed, StringComparison.Ordinal)
        );
        Assert.Equal($"Topic {target} is not drained.", await _console.RefusalAsync(HttpMethod.Post, $"group/fan-out/completion{query}"));
        Assert.Equal(["4", "0"], await Logctl.ColumnsAsync($"offsets list {name}", "offset"));

        await Logctl.LinesAsync($"consume {target} --group {target} --follow --count 6");
        await Logctl.LinesAsync($"{typed} --execute");
        await Logctl.LinesAsync($"topics delete {target} --execute");
        await BothRefuseAsync("has no backlog", $"{typed} --partitions 3", HttpMethod.Post, $"group/fan-out{query}&partitions=3");
    }

    [Fact]
    public async Task Changes_that_delete_records_have_the_same_plans()
    {
        var name = await NewGroupAsync();
        await Logctl.LinesAsync($"exchanges create --for {name}");

        var (rows, preview) = await BothWarnAsync(
            "up to 10 records in 1 partition",
            $"topics trim {name} --to latest",
            $"topics/{name}/trim?to=latest"
        );

        Assert.Equal([Columns(rows[0], "partition", "logStartOffset", "newStartOffset")], Moves(preview));
        await BothRefuseAsync("is outside of", $"topics trim {name} --to 11", HttpMethod.Get, $"topics/{name}/trim?to=11");
        await BothWarnAsync(
            "older than that: 10 records",
            $"config alter topic/{name} --set retention.ms=60000 --validate-only",
            $"topics/{name}/config/change?key=retention.ms&value=60000"
        );
        (_, preview) = await BothWarnAsync($"Group {name} loses its offsets", $"topics delete {name}", $"topics/{name}/deletion");
        Assert.Contains($"exchanges pending {name}.delayed", $"{preview.GetProperty("warnings")}", StringComparison.Ordinal);
        Assert.Contains(
            "has another id",
            await _console.RefusalAsync(HttpMethod.Delete, $"topics/{name}?id=former"),
            StringComparison.Ordinal
        );
    }

    [Fact]
    public async Task A_cancellation_has_the_same_plan()
    {
        var topic = await live.NewTopicAsync();
        var exchange = $"{topic}.delayed";
        await Logctl.LinesAsync($"exchanges create --for {topic}");
        await Logctl.LinesAsync($"produce {topic} --delay 1h --header x-message-id=17", "later");
        await Logctl.UntilAsync("17", $"exchanges pending {exchange}", "id");

        await BothWarnAsync("the id 17", $"exchanges cancel {exchange} 17", $"exchanges/{exchange}/cancellation?id=17");
        await BothRefuseAsync(
            "no pending message",
            $"exchanges cancel {exchange} '' --execute",
            HttpMethod.Delete,
            $"exchanges/{exchange}/pending?id="
        );
    }

    [Fact]
    public async Task An_abort_has_the_same_plan()
    {
        var name = await live.NewTopicAsync();
        using var open = new OpenTransaction(live.Broker.Bootstrap, name, name, name);
        var query = $"?id={name}&startedMs={(await _console.ViewAsync("transactions"))[0].GetProperty("startedMs")}";

        await BothWarnAsync("is fenced", $"txn abort {name}", $"transactions/abort{query}");
        open.Commit();
        await Logctl.UntilAsync("CompleteCommit", "txn list", "state");
        await BothRefuseAsync("is not open", $"txn abort {name} --execute", HttpMethod.Delete, $"transactions{query}");
    }

    [Fact]
    public async Task Users_have_the_same_guards()
    {
        await Logctl.LinesAsync("users create alice --generate");
        await Logctl.UntilAsync("alice", "users list", "user");

        await BothRefuseAsync("exists", "users create alice --generate", HttpMethod.Post, "users", new { user = "alice", password = "x" });
        await BothRefuseAsync(
            "only ACLs",
            "users create User:bob --generate",
            HttpMethod.Post,
            "users",
            new { user = "User:bob", password = "x" }
        );
        await BothRefuseAsync("no user bob", "users delete bob --execute", HttpMethod.Delete, "users?name=bob");
        await BothWarnAsync("no longer authenticate", "users delete alice", "users/deletion?name=alice");
    }

    [Fact]
    public async Task The_deletion_of_one_ACL_takes_no_filter()
    {
        var filter = new
        {
            type = "Topic",
            name = "t",
            pattern = "Literal",
            principal = "User:a",
            host = "*",
            operation = "Any",
            permission = "Allow",
        };
        Assert.Contains(
            "Nothing was deleted",
            await _console.RefusalAsync(HttpMethod.Post, "acls/deletions", filter),
            StringComparison.Ordinal
        );
    }

    [Fact]
    public async Task A_skip_has_the_same_warnings_and_takes_only_the_record_of_its_preview()
    {
        var name = await NewGroupAsync();
        var path = $"group/skip?name={name}&topic={name}&partition=0";
        Assert.Equal(["0 4 5"], Moves((await BothWarnAsync("skips 1 record", $"offsets skip {name} {name}:0", path)).Preview));

        await _console.CallAsync(HttpMethod.Post, $"{path}&offset=4");

        Assert.Contains("is at offset 5", await _console.RefusalAsync(HttpMethod.Post, $"{path}&offset=4"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task An_export_has_the_lines_of_consume()
    {
        var name = await live.NewTopicAsync(partitions: 1);
        await Logctl.LinesAsync($"produce {name} --header a=b", string.Join('\n', Enumerable.Range(0, 2_000).Select(n => $"<é{n}>")));
        await Logctl.LinesAsync($"topics trim {name} --to 3 --execute");

        Assert.Equal(
            (await Logctl.RunAsync($"consume {name} -o jsonl")).Output,
            await _console.CallAsync(HttpMethod.Get, $"topics/{name}/export?from=0")
        );
        Assert.Equal("177", Columns(await _console.GetAsync($"topics/{name}/export?from=100&text=77&count=1"), "offset"));
    }

    [Theory]
    [InlineData("", 300)]
    [InlineData("77", 12_000)]
    public async Task Pages_backwards_have_each_match_once(string text, int count)
    {
        var name = await live.NewTopicAsync(partitions: 3);
        var values = Enumerable.Range(0, count).Select(n => $"{n}").ToList();
        await Logctl.LinesAsync($"produce {name} --key-separator :", string.Join('\n', values.Select(value => $"{value}:{value}")));
        var found = new List<string>();
        for (JsonElement? page = null; page?.GetProperty("leftCount").GetInt64() is not 0; )
        {
            var query = new
            {
                from = "latest",
                text,
                goesBack = true,
                cursor = page?.GetProperty("cursor"),
            };
            page = JsonElement.Parse(await _console.CallAsync(HttpMethod.Post, $"topics/{name}/search", query)).GetProperty("data");
            found.AddRange(
                Rows(page.Value.GetProperty("records"), "value").Select(one => Encoding.UTF8.GetString(Convert.FromBase64String(one)))
            );
        }

        Assert.Equal(
            values.Where(value => value.Contains(text, StringComparison.Ordinal)).Order(StringComparer.Ordinal),
            found.Order(StringComparer.Ordinal)
        );
    }

    [Fact]
    public async Task The_chart_of_a_topic_counts_records_at_their_timestamps()
    {
        var name = await NewGroupAsync();
        await Logctl.LinesAsync($"produce {name} -p 0 --timestamp {DateTimeOffset.UtcNow.AddHours(-2.5).ToUnixTimeMilliseconds()}", "a\nb");
        await Logctl.LinesAsync($"produce {name} -p 1", "c");

        var hours = (await _console.ViewAsync($"topics/{name}/traffic?minutes=1800")).EnumerateArray();

        Assert.Equal(
            [.. new double[27], 2, 0, 1],
            hours.Select(hour => Math.Round(hour.GetProperty("recordsPerSecond").GetDouble() * 3600))
        );
    }

    /// <summary>Creates a topic and a group of one name. Partition 0 has ten old records, of which the group has read four.</summary>
    private async Task<string> NewGroupAsync()
    {
        var name = await live.NewTopicAsync(partitions: 2);
        await Logctl.LinesAsync($"produce {name} -p 0 --timestamp 1700000000000", string.Join('\n', Enumerable.Range(0, 10)));
        await Logctl.LinesAsync($"offsets commit {name} --offset {name}:0=4 --execute");
        return name;
    }

    /// <summary>Checks that a dry run prints exactly the warnings of a preview, and returns the plans of both.</summary>
    private async Task<(JsonElement[] Rows, JsonElement Preview)> BothWarnAsync(string expected, string typed, string path)
    {
        var dryRun = (await Logctl.RunAsync($"{typed} -o jsonl")).Failed(0, expected);
        var preview = await _console.GetAsync(path);
        var printed = dryRun.Errors.Split('\n').Where(line => line.Split(' ')[0] is not ("" or "Nothing" or "Waiting" or "Would"));
        Assert.Equal(printed, preview.GetProperty("warnings").EnumerateArray().Select(warning => warning.GetString()!));
        return (dryRun.Objects, preview);
    }

    /// <summary>Checks that both refuse with the same sentence. logctl may add a command that helps.</summary>
    private async Task BothRefuseAsync(string expected, string typed, HttpMethod method, string path, object? body = null)
    {
        var sentence = await _console.RefusalAsync(method, path, body);
        Assert.Contains(expected, sentence, StringComparison.Ordinal);
        var result = await Logctl.RunAsync(typed);
        Assert.NotEqual(0, result.ExitCode);
        Assert.Contains(sentence, result.Errors, StringComparison.Ordinal);
    }

    private static string[] Moves(JsonElement preview) => Rows(preview.GetProperty("moves"), "partition", "from", "to");

    private static string[] Rows(JsonElement array, params string[] names) =>
        [.. array.EnumerateArray().Select(row => Columns(row, names))];

    private static string Columns(JsonElement row, params string[] names) => string.Join(' ', names.Select(name => row.GetProperty(name)));
}
