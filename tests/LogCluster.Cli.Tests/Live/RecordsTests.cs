using System.Text;
using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Live;

public sealed class RecordsTests(LiveBroker live) : IClassFixture<LiveBroker>
{
    private Logctl Logctl => live.Logctl;

    [Fact]
    [Trait("Category", "Smoke")]
    public async Task Lines_are_written_and_read_as_records()
    {
        var topic = await live.NewTopicAsync();
        (await Logctl.RunAsync($"produce {topic}", "one\ntwo\nthree")).Succeeded();
        Assert.Equal(["one", "two", "three"], (await Logctl.RunAsync($"consume {topic}")).Succeeded().Lines);
    }

    /// <summary>The second line looks as if it had a schema id, so the rest of its batch is not printed straight from the batch.</summary>
    [Theory]
    [InlineData("", 0, 4)]
    [InlineData("--count 1", 0, 1)]
    [InlineData("--count 3 --follow", 0, 3)]
    [InlineData("--count 4 --follow", 0, 4)]
    [InlineData("--from 1 --to 3", 1, 3)]
    public async Task A_batch_with_plain_and_decodable_records_keeps_its_order_and_limits(string range, int from, int to)
    {
        string[] lines = ["a", "\0\0\0\0\u0001b", "c", "d"];
        var topic = await live.NewTopicAsync();
        (await Logctl.RunAsync($"produce {topic}", string.Join('\n', lines))).Succeeded();
        Assert.Equal(lines[from..to], (await Logctl.RunAsync($"consume {topic} {range}")).Succeeded().Lines);
    }

    [Fact]
    public async Task A_terminal_shows_progress_after_a_second()
    {
        var topic = await live.NewTopicAsync();
        // The pause begins when the producer has started.
        var input =
            $"(echo one; for i in $(seq 20); do {Logctl.Executable} consume {topic} | grep -q one && break; sleep 0.5; done; "
            + "sleep 3; echo two)";
        var shown = (await Logctl.RunOnTerminalAsync($"produce {topic}", input)).Succeeded();
        Assert.Contains("records written, ", shown.Output, StringComparison.Ordinal);
        Assert.Equal(["one", "two"], (await Logctl.RunAsync($"consume {topic}")).Succeeded().Lines);
    }

    [Fact]
    public async Task Keys_headers_and_tombstones_are_written()
    {
        var topic = await live.NewTopicAsync();
        (
            await Logctl.RunAsync(
                $"produce {topic} --key-separator \\t --key-optional --null - --header a=1 --header b= --timestamp 2024-01-02T03:04:05Z",
                "k\tv\nk\t-\nnone"
            )
        ).Succeeded();
        var records = (await Logctl.RunAsync($"consume {topic} -o jsonl")).Succeeded().Objects;
        Assert.Equal("k", records[0].GetProperty("key").GetString());
        Assert.Equal("v", records[0].GetProperty("value").GetString());
        Assert.Equal(System.Text.Json.JsonValueKind.Null, records[1].GetProperty("value").ValueKind);
        Assert.Equal(System.Text.Json.JsonValueKind.Null, records[2].GetProperty("key").ValueKind);
        Assert.Equal("""[["a","1"],["b",""]]""", records[0].GetProperty("headers").GetRawText());
        Assert.Equal(1704164645000, records[0].GetProperty("timestamp").GetInt64());
        Assert.Equal("CreateTime", records[0].GetProperty("timestampType").GetString());
        Assert.Equal("k\tv", (await Logctl.RunAsync($"consume {topic} --keys --count 1")).Succeeded().Lines.Single());
    }

    [Fact]
    public async Task A_line_without_the_key_separator_ends_the_command_and_all_before_it_is_written()
    {
        var topic = await live.NewTopicAsync();
        (await Logctl.RunAsync($"produce {topic} --key-separator :", "a:1\nb:2\nnone\nc:3")).Failed(
            1,
            "Line 3 has no key separator \":\". The 2 records before it were written. Add --key-optional"
        );
        Assert.Equal(["a\t1", "b\t2"], (await Logctl.RunAsync($"consume {topic} --keys")).Succeeded().Lines);
        (await Logctl.RunAsync($"produce {topic} --property parse.key=true --property ignore.error=true", "none")).Succeeded();
        Assert.Equal(3, (await Logctl.RunAsync($"consume {topic}")).Succeeded().Lines.Length);
    }

    [Fact]
    public async Task Json_shows_text_as_text_and_other_bytes_in_base64()
    {
        var topic = await live.NewTopicAsync();
        (await Logctl.RunAsync($"produce {topic}", [.. "grün\n"u8, 0, 1, 255, (byte)'\n'])).Succeeded();
        async Task<string> ValuesAsync(string option) =>
            string.Join(
                ' ',
                (await Logctl.RunAsync($"consume {topic} -o jsonl {option}"))
                    .Succeeded()
                    .Objects.Select(record => record.GetProperty("value").GetRawText())
            );
        Assert.Equal(
            """
            "grün" {"base64":"AAH/"}
            """,
            await ValuesAsync("")
        );
        Assert.Equal(
            """
            "Z3LDvG4=" "AAH/"
            """,
            await ValuesAsync("--base64")
        );
        Assert.StartsWith("\"grün\" \"", await ValuesAsync("--strings"), StringComparison.Ordinal);
        (await Logctl.RunAsync($"consume {topic} --base64 --strings")).Failed(2, "not both");
    }

    [Fact]
    public async Task A_template_formats_records()
    {
        var topic = await live.NewTopicAsync();
        (
            await Logctl.RunAsync(
                $"produce {topic} --key-separator : --key-optional --header a=1 --timestamp 2024-01-02T03:04:05Z",
                "k:value\nnone"
            )
        ).Succeeded();
        Assert.Equal($"k value\n none\n", (await Logctl.RunAsync($"consume {topic} -f '%k %v\\n'")).Succeeded().Output);
        Assert.Equal(
            $"{topic}|0|0|1|5|a=1|1704164645000|2024-01-02T03:04:05.000Z|100%\t",
            (await Logctl.RunAsync($"consume {topic} -n 1 -f '%t|%p|%o|%K|%V|%h|%T|%D|100%%\\t'")).Succeeded().Output
        );
        (await Logctl.RunAsync($"consume {topic} -f %y")).Failed(2, "after % use one of");
    }

    [Fact]
    public async Task A_terminal_shows_where_a_record_was_written()
    {
        var topic = await live.NewTopicAsync();
        Assert.Contains(
            $"Wrote 1 record to {topic}-0 at offset 0.",
            (await Logctl.RunOnTerminalAsync($"produce {topic}", "echo one")).Succeeded().Output,
            StringComparison.Ordinal
        );
        Assert.Contains(
            $"Wrote 2 records to {topic}-0 at offsets 1 to 2.",
            (await Logctl.RunOnTerminalAsync($"produce {topic}", "printf 'a\\nb'")).Succeeded().Output,
            StringComparison.Ordinal
        );
        Assert.Empty((await Logctl.RunAsync($"produce {topic}", "piped")).Succeeded().Errors);
    }

    [Theory]
    [InlineData("none")]
    [InlineData("gzip")]
    [InlineData("snappy")]
    [InlineData("lz4")]
    [InlineData("zstd")]
    public async Task Many_batches_are_written_with_every_codec(string codec)
    {
        var topic = await live.NewTopicAsync(3);
        var lines = string.Concat(Enumerable.Range(0, 20_000).Select(i => $"a line that is long enough to make batches number {i}\n"));
        var report = (await Logctl.RunAsync($"produce {topic} --codec {codec} --report -o jsonl", lines)).Succeeded().Objects;
        Assert.Equal(20_000, report.Sum(row => row.GetProperty("records").GetInt64()));
        var read = (await Logctl.RunAsync($"consume {topic}")).Succeeded().Lines;
        Assert.Equal(
            lines.Split('\n', StringSplitOptions.RemoveEmptyEntries).Order(StringComparer.Ordinal),
            read.Order(StringComparer.Ordinal)
        );
    }

    [Fact]
    public async Task Whole_files_are_written_and_read_unchanged()
    {
        using var directory = new TemporaryDirectory();
        var first = directory.Write("first", "a\nb");
        var second = directory.Write("second", "c\nd");
        var topic = await live.NewTopicAsync();
        (await Logctl.RunAsync($"produce {topic} --file {first} --file {second} --whole")).Succeeded();
        Assert.Equal("a\nbc\nd", (await Logctl.RunAsync($"consume {topic} --format raw")).Succeeded().Output);
    }

    [Theory]
    [InlineData("--from 3", "3 4 5 6 7 8 9")]
    [InlineData("--from 3 --to 5", "3 4")]
    [InlineData("--from -2", "8 9")]
    [InlineData("--from latest", "")]
    [InlineData("--from earliest --count 2", "0 1")]
    [InlineData("--from @1700000005000", "5 6 7 8 9")]
    [InlineData("--from 2023-11-14T22:13:25Z --to 2023-11-14T22:13:27Z", "5 6")]
    [InlineData("--from 1h", "")]
    public async Task Any_part_of_a_log_can_be_read(string range, string expected)
    {
        var topic = await live.TimedTopicAsync();
        Assert.Equal(expected, string.Join(' ', (await Logctl.RunAsync($"consume {topic} {range}")).Succeeded().Lines));
    }

    [Fact]
    public async Task Following_prints_new_records_until_ctrl_c()
    {
        var topic = await live.NewTopicAsync();
        using var following = Logctl.Start($"consume {topic} --follow");
        (await Logctl.RunAsync($"produce {topic}", "later")).Succeeded();
        using var limit = new CancellationTokenSource(TimeSpan.FromSeconds(60));
        Assert.Equal("later", await following.StandardOutput.ReadLineAsync(limit.Token));
        Signals.Send(following.Id, 2);
        await following.WaitForExitAsync(limit.Token);
        Assert.Equal(0, following.ExitCode);
    }

    [Fact]
    public async Task A_line_is_sent_before_the_next_one_is_typed()
    {
        var topic = await live.NewTopicAsync();
        using var typing = Logctl.Start($"produce {topic}");
        await typing.StandardInput.BaseStream.WriteAsync("typed\n"u8.ToArray());
        await typing.StandardInput.BaseStream.FlushAsync();
        var read = "";
        for (var i = 0; i < 60 && read.Length == 0; i++)
            read = (await Logctl.RunAsync($"consume {topic}")).Succeeded().Output;
        Assert.Equal("typed\n", read);
        typing.StandardInput.Close();
        await typing.WaitForExitAsync();
        Assert.Equal(0, typing.ExitCode);
    }

    [Theory]
    [InlineData("produce nowhere-at-all", 1, "UNKNOWN_TOPIC_OR_PARTITION")]
    [InlineData("consume nowhere-at-all", 1, "UNKNOWN_TOPIC_OR_PARTITION")]
    [InlineData("produce x --codec brotli", 2, "none, gzip, snappy, lz4, zstd")]
    [InlineData("produce x --acks 2", 2, "all, 1 and 0")]
    [InlineData("produce x --key a --key-separator b", 2, "not both")]
    [InlineData("produce x --key-separator \\q", 2, "must be followed by")]
    [InlineData("produce x --timestamp yesterday", 2, "is not a time")]
    [InlineData("consume x --from sometime", 2, "--from sometime")]
    [InlineData("consume x --follow --to 3", 2, "--follow has no end")]
    [InlineData("consume x --count 0", 2, "at least 1")]
    [InlineData("consume x --format xml", 2, "text, raw, json")]
    public async Task Mistakes_are_reported_in_one_sentence(string typed, int exitCode, string because) =>
        (await Logctl.RunAsync(typed, "a")).Failed(exitCode, because);

    [Fact]
    public async Task Unknown_partitions_and_offsets_are_reported()
    {
        var topic = await live.NewTopicAsync();
        (await Logctl.RunAsync($"produce {topic} --partition 7", "a")).Failed(1, "has no partition 7");
        (await Logctl.RunAsync($"consume {topic} --partition 7")).Failed(1, "has no partition 7");
        (await Logctl.RunAsync($"consume {topic} --from 5 --to 9")).Failed(1, "does not have offset 5");
        (await Logctl.RunAsync($"produce {topic}", Encoding.UTF8.GetBytes(new string('x', 2_000_000)))).Failed(1, "MESSAGE_TOO_LARGE");
    }
}
