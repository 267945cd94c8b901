using LogCluster.Chaos.Checks;
using LogCluster.Chaos.Histories;

namespace LogCluster.Chaos.Tests;

/// <summary>Each rule accepts a sound history, and reports exactly its own violation when one event of that history is different.</summary>
public sealed class CheckerTests
{
    /// <summary>Two records of an idempotent producer that a reader and a group have read, on two replicas.</summary>
    private const string Sound = """
        {"event":"trial","scenario":"written","product":"by hand","seed":1,"startMs":0,"silenceMsMax":1000,"convergenceMsMax":2000}
        {"event":"producer","client":"p","acks":-1,"isIdempotent":true}
        {"event":"reader","reader":"r","partitions":["t-0"]}
        {"event":"reader","reader":"g","partitions":["t-0"]}
        {"event":"produce","client":"p","partition":"t-0","value":"p.1/0","startMs":10,"endMs":20,"outcome":"ok","offset":0}
        {"event":"produce","client":"p","partition":"t-0","value":"p.1/1","startMs":30,"endMs":40,"outcome":"ok","offset":1}
        {"event":"read","client":"r","partition":"t-0","offset":0,"value":"p.1/0","atMs":25}
        {"event":"read","client":"r","partition":"t-0","offset":1,"value":"p.1/1","atMs":45}
        {"event":"read","client":"m1","group":"g","partition":"t-0","offset":0,"value":"p.1/0","atMs":50,"assignedMs":5}
        {"event":"commit","group":"g","partition":"t-0","offset":1,"startMs":60,"endMs":70,"outcome":"ok"}
        {"event":"read","client":"m2","group":"g","partition":"t-0","offset":1,"value":"p.1/1","atMs":90,"assignedMs":80}
        {"event":"commit","group":"g","partition":"t-0","offset":2,"startMs":100,"endMs":110,"outcome":"ok"}
        {"event":"committed","group":"g","partition":"t-0","offset":2,"startMs":120,"endMs":130}
        {"event":"fault","name":"kill -9","target":"node 1","startMs":140,"endMs":150}
        {"event":"inSync","atMs":1000}
        {"event":"clientsStopped","atMs":1000}
        {"event":"stored","partition":"t-0","offset":0,"value":"p.1/0"}
        {"event":"stored","partition":"t-0","offset":1,"value":"p.1/1"}
        {"event":"logEnd","partition":"t-0","offset":2}
        {"event":"replica","node":1,"partition":"t-0","checksum":"aa"}
        {"event":"replica","node":2,"partition":"t-0","checksum":"aa"}
        {"event":"verified","node":1,"exitCode":0,"output":""}
        """;

    /// <summary>A transaction of two records in another partition.</summary>
    private const string Transaction = """

        {"event":"produce","client":"p","partition":"x-0","value":"p.1/2","startMs":200,"endMs":210,"outcome":"ok","transaction":"t1"}
        {"event":"produce","client":"p","partition":"x-0","value":"p.1/3","startMs":200,"endMs":210,"outcome":"ok","transaction":"t1"}
        {"event":"transaction","client":"p","transaction":"t1","startMs":220,"endMs":230,"outcome":"ok"}
        {"event":"stored","partition":"x-0","offset":0,"value":"p.1/2"}
        {"event":"stored","partition":"x-0","offset":1,"value":"p.1/3"}
        """;

    [Fact]
    public void A_sound_history_has_no_violation() => Assert.Empty(Check(Sound + Transaction));

    [Theory]
    [InlineData(95, 115)]
    [InlineData(75, 95, "committed offset went back")]
    [InlineData(115, 135, "committed offset went back")]
    public void A_switchover_may_lose_only_the_commits_during_it(long startMs, long endMs, params string[] expected)
    {
        var (switchover, lower) = (new SwitchedOver(startMs, endMs), new CommittedOffset("g", "t-0", 1, 200, 210));
        Assert.Equal(expected, Check($"{Sound}\n{switchover.ToLine()}\n{lower.ToLine()}"));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(false, 100, 101)]
    [InlineData(false, 99)]
    [InlineData(true, 100)]
    public void A_lost_repeated_early_or_cancelled_message_is_reported(bool isCancelled, params int[] arrivalsMs)
    {
        var (sent, end) = (
            new Scheduled("v", 100, !isCancelled, isCancelled),
            new ExchangeDrained([.. arrivalsMs.Select(atMs => new Arrival("v", atMs))])
        );
        Assert.Equal(["broken exchange"], Check($"{Sound}\n{sent.ToLine()}\n{end.ToLine()}"));
    }

    [Theory]
    [InlineData("lost write", "\"endMs\":40,\"outcome\":\"ok\",\"offset\":1", "\"endMs\":40,\"outcome\":\"ok\",\"offset\":7")]
    [InlineData(
        "read above the high watermark",
        "\"offset\":1,\"value\":\"p.1/1\",\"atMs\":45",
        "\"offset\":1,\"value\":\"p.1/9\",\"atMs\":45"
    )]
    [InlineData(
        "committed offset went back",
        "{\"event\":\"committed\",\"group\":\"g\",\"partition\":\"t-0\",\"offset\":2",
        "{\"event\":\"committed\",\"group\":\"g\",\"partition\":\"t-0\",\"offset\":1"
    )]
    [InlineData("committed offset went back", "\"atMs\":90,\"assignedMs\":80", "\"atMs\":90,\"assignedMs\":115")]
    [InlineData("unavailability", "\"startMs\":30,\"endMs\":40", "\"startMs\":30,\"endMs\":1900")]
    [InlineData("non-convergence", "{\"event\":\"inSync\",\"atMs\":1000}", "{\"event\":\"inSync\",\"atMs\":9000}")]
    [InlineData(
        "non-convergence",
        "{\"event\":\"inSync\",\"atMs\":1000}",
        "{\"event\":\"interrupted\",\"atMs\":1000,\"reason\":\"node 1 did not become ready\"}"
    )]
    [InlineData(
        "non-convergence",
        "\"node\":2,\"partition\":\"t-0\",\"checksum\":\"aa\"",
        "\"node\":2,\"partition\":\"t-0\",\"checksum\":\"bb\""
    )]
    [InlineData(
        "non-convergence",
        "{\"event\":\"logEnd\",\"partition\":\"t-0\",\"offset\":2}",
        "{\"event\":\"logEnd\",\"partition\":\"t-0\",\"offset\":3}"
    )]
    [InlineData("non-convergence", "\"exitCode\":0,\"output\":\"\"", "\"exitCode\":1,\"output\":\"a snapshot is missing\"")]
    [InlineData(
        "node ended",
        "{\"event\":\"clientsStopped\"",
        "{\"event\":\"nodeEnded\",\"node\":1,\"atMs\":160,\"exitCode\":1}\n{\"event\":\"clientsStopped\""
    )]
    [InlineData(
        "client ended",
        "{\"event\":\"clientsStopped\"",
        "{\"event\":\"clientEnded\",\"client\":\"r\",\"atMs\":160,\"reason\":\"an error\"}\n{\"event\":\"clientsStopped\""
    )]
    [InlineData(
        "unexpected failure",
        "{\"event\":\"clientsStopped\"",
        "{\"event\":\"failure\",\"node\":1,\"atMs\":160,\"line\":\"Unexpected failure\"}\n{\"event\":\"clientsStopped\""
    )]
    [InlineData("aborted read", "\"endMs\":40,\"outcome\":\"ok\",\"offset\":1", "\"endMs\":40,\"outcome\":\"failed\"")]
    public void One_different_event_is_one_violation(string rule, string before, string after)
    {
        Assert.Contains(before, Sound, StringComparison.Ordinal);
        Assert.Equal([rule], Check(Sound.Replace(before, after, StringComparison.Ordinal)));
    }

    [Fact]
    public void A_missing_record_is_lost() =>
        Assert.Equal(
            ["lost write", "read above the high watermark", "non-convergence"],
            Check(Without(Sound, "{\"event\":\"stored\",\"partition\":\"t-0\",\"offset\":1"))
        );

    [Theory]
    [InlineData("a", "a")]
    [InlineData("a", "b", "lost write")]
    public void Compaction_may_remove_a_record_only_after_a_later_one_with_its_key(string first, string second, params string[] violated)
    {
        var compacted = $$"""

            {"event":"produce","client":"p","partition":"c-0","value":"p.1/2","startMs":50,"endMs":60,"outcome":"ok","offset":0,"key":"{{first}}"}
            {"event":"produce","client":"p","partition":"c-0","value":"p.1/3","startMs":70,"endMs":80,"outcome":"ok","offset":1,"key":"{{second}}"}
            {"event":"stored","partition":"c-0","offset":1,"value":"p.1/3"}
            {"event":"logEnd","partition":"c-0","offset":2}
            """;
        Assert.Equal(violated, Check(Sound + compacted));
    }

    [Theory]
    [InlineData(2)]
    [InlineData(1, "lost write")]
    public void A_compacted_record_without_an_offset_must_fit_between_its_neighbors(int at, params string[] violated)
    {
        var compacted = $$"""

            {"event":"produce","client":"p","partition":"c-0","value":"p.1/2","startMs":50,"endMs":60,"outcome":"ok","offset":0,"key":"a"}
            {"event":"produce","client":"p","partition":"c-0","value":"p.1/3","startMs":60,"endMs":80,"outcome":"ok","key":"a"}
            {"event":"produce","client":"p","partition":"c-0","value":"p.1/4","startMs":70,"endMs":80,"outcome":"ok","offset":{{at}},"key":"a"}
            {"event":"stored","partition":"c-0","offset":{{at}},"value":"p.1/4"}
            {"event":"logEnd","partition":"c-0","offset":{{at + 1}}}
            """;
        Assert.Equal(violated, Check(Sound + compacted));
    }

    [Fact]
    public void A_record_at_two_offsets_is_a_duplicate() => Assert.Equal(["duplicate"], Check(WithThird("p.1/1")));

    [Fact]
    public void An_earlier_record_after_a_later_one_is_reordering()
    {
        var swapped = Sound.Replace("p.1/0", "p.1/5", StringComparison.Ordinal);
        Assert.Equal(["reordering"], Check(swapped));
    }

    [Fact]
    public void Records_of_a_producer_that_is_not_idempotent_may_be_doubled() =>
        Assert.Empty(Check(WithThird("p.1/0").Replace("\"isIdempotent\":true", "\"isIdempotent\":false", StringComparison.Ordinal)));

    [Fact]
    public void A_record_with_an_unknown_outcome_may_exist_or_not()
    {
        const string Unknown = """

            {"event":"produce","client":"p","partition":"t-0","value":"p.1/2","startMs":50,"endMs":60,"outcome":"unknown"}
            """;
        Assert.Empty(Check(Sound + Unknown));
        Assert.Empty(Check(WithThird("p.1/2") + Unknown));
    }

    [Fact]
    public void A_hole_in_a_log_is_a_gap() =>
        Assert.Equal(
            ["gap"],
            Check(
                WithThird("p.1/2")
                    .Replace("\"offset\":2,\"value\"", "\"offset\":3,\"value\"", StringComparison.Ordinal)
                    .Replace(
                        "\"logEnd\",\"partition\":\"t-0\",\"offset\":3",
                        "\"logEnd\",\"partition\":\"t-0\",\"offset\":4",
                        StringComparison.Ordinal
                    )
            )
        );

    [Fact]
    public void A_record_that_a_reader_skips_is_a_gap()
    {
        var skipped =
            Without(WithThird("p.1/2"), "{\"event\":\"read\",\"client\":\"r\",\"partition\":\"t-0\",\"offset\":1")
            + """

                {"event":"read","client":"r","partition":"t-0","offset":2,"value":"p.1/2","atMs":95}
                """;
        Assert.Equal(["gap"], Check(skipped));
    }

    [Fact]
    public void The_first_records_that_a_group_skips_are_a_gap() =>
        Assert.Equal(["gap"], Check(Without(Sound, "{\"event\":\"read\",\"client\":\"m1\"")));

    [Fact]
    public void A_reader_that_never_gets_a_record_is_unavailability()
    {
        var without = Sound.Split('\n').Where(line => !line.StartsWith("{\"event\":\"read\",\"client\":\"r\"", StringComparison.Ordinal));
        Assert.Equal(
            ["unavailability"],
            Check(
                string.Join('\n', without)
                    .Replace(
                        "{\"event\":\"clientsStopped\",\"atMs\":1000}",
                        "{\"event\":\"clientsStopped\",\"atMs\":5000}",
                        StringComparison.Ordinal
                    )
            )
        );
    }

    [Fact]
    public void An_interrupted_trial_has_no_records_to_compare_with()
    {
        var interrupted =
            Sound[..Sound.IndexOf("{\"event\":\"stored\"", StringComparison.Ordinal)]
            + """
                {"event":"interrupted","atMs":1000,"reason":"node 1 did not become ready"}
                """;
        Assert.Equal(["non-convergence"], Check(interrupted));
    }

    [Fact]
    public void A_commit_of_another_offset_does_not_explain_a_lower_offset()
    {
        var returned = Sound.Replace(
            "\"committed\",\"group\":\"g\",\"partition\":\"t-0\",\"offset\":2",
            "\"committed\",\"group\":\"g\",\"partition\":\"t-0\",\"offset\":1",
            StringComparison.Ordinal
        );
        Assert.Equal(
            ["committed offset went back"],
            Check(
                returned
                    + """

                    {"event":"commit","group":"g","partition":"t-0","offset":0,"startMs":75,"endMs":76,"outcome":"unknown"}
                    """
            )
        );
    }

    [Fact]
    public void A_lower_commit_that_may_have_come_later_explains_a_lower_offset()
    {
        var returned = Sound.Replace(
            "\"committed\",\"group\":\"g\",\"partition\":\"t-0\",\"offset\":2",
            "\"committed\",\"group\":\"g\",\"partition\":\"t-0\",\"offset\":1",
            StringComparison.Ordinal
        );
        Assert.Empty(
            Check(
                returned
                    + """

                    {"event":"commit","group":"g","partition":"t-0","offset":1,"startMs":75,"endMs":76,"outcome":"unknown"}
                    """
            )
        );
    }

    [Fact]
    public void Time_in_which_a_fault_stops_the_service_is_not_unavailability()
    {
        var slow = Sound.Replace("\"startMs\":30,\"endMs\":40", "\"startMs\":30,\"endMs\":1900", StringComparison.Ordinal);
        Assert.Empty(
            Check(
                slow
                    + """

                    {"event":"fault","name":"kill -9","target":"all nodes","startMs":30,"endMs":1800,"stopsService":true}
                    {"event":"inSync","atMs":1900}
                    """
            )
        );
    }

    [Fact]
    public void A_record_that_a_group_never_gets_is_unavailability()
    {
        var unread = Without(Sound, "{\"event\":\"read\",\"client\":\"m2\"")
            .Replace(
                "{\"event\":\"clientsStopped\",\"atMs\":1000}",
                "{\"event\":\"clientsStopped\",\"atMs\":5000}",
                StringComparison.Ordinal
            );
        Assert.Equal(["unavailability"], Check(unread));
    }

    [Fact]
    public void A_transaction_with_some_of_its_records_is_torn()
    {
        var torn = Without(Transaction, "{\"event\":\"stored\",\"partition\":\"x-0\",\"offset\":1");
        Assert.Equal(["lost write", "torn transaction"], Check(Sound + torn));
        Assert.Equal(["torn transaction"], Check(Sound + Without(torn, "{\"event\":\"transaction\"")));
    }

    [Fact]
    public void Each_record_has_one_copy()
    {
        const string Copies = """

            {"event":"produce","client":"p","partition":"x-0","value":"p.1/2","startMs":200,"endMs":210,"outcome":"ok","transaction":"t1","source":"p.1/0"}
            {"event":"produce","client":"p","partition":"x-0","value":"p.1/3","startMs":200,"endMs":210,"outcome":"ok","transaction":"t1","source":"p.1/1"}
            {"event":"transaction","client":"p","transaction":"t1","startMs":220,"endMs":230,"outcome":"ok"}
            {"event":"stored","partition":"x-0","offset":0,"value":"p.1/2"}
            {"event":"stored","partition":"x-0","offset":1,"value":"p.1/3"}
            """;
        Assert.Empty(Check(Sound + Copies));
        Assert.Equal(
            ["copied twice or never"],
            Check(Sound + Copies.Replace("\"source\":\"p.1/1\"", "\"source\":\"p.1/0\"", StringComparison.Ordinal))
        );
        Assert.Equal(
            ["copied twice or never"],
            Check(Sound + Copies.Replace("\"source\":\"p.1/0\"", "\"source\":\"p.1/1\"", StringComparison.Ordinal))
        );
    }

    [Fact]
    public void Records_of_an_aborted_transaction_must_not_be_readable() =>
        Assert.Equal(
            ["aborted read"],
            Check(
                Sound
                    + Transaction.Replace(
                        "\"endMs\":230,\"outcome\":\"ok\"",
                        "\"endMs\":230,\"outcome\":\"failed\"",
                        StringComparison.Ordinal
                    )
            )
        );

    /// <summary>The rules that the history violates.</summary>
    private static IEnumerable<string> Check(string history) =>
        Checker
            .Check(new History(history.Split('\n', StringSplitOptions.RemoveEmptyEntries)))
            .Select(finding => finding.Rule)
            .Distinct(StringComparer.Ordinal);

    private static string Without(string history, string beginning)
    {
        var lines = history.Split('\n');
        var kept = lines.Where(line => !line.StartsWith(beginning, StringComparison.Ordinal)).ToList();
        Assert.Equal(lines.Length - 1, kept.Count);
        return string.Join('\n', kept);
    }

    /// <summary>The sound history with a third record in the log.</summary>
    private static string WithThird(string value) =>
        Sound.Replace(
            "\"logEnd\",\"partition\":\"t-0\",\"offset\":2",
            "\"logEnd\",\"partition\":\"t-0\",\"offset\":3",
            StringComparison.Ordinal
        )
        + $$"""

            {"event":"stored","partition":"t-0","offset":2,"value":"{{value}}"}
            """;
}
