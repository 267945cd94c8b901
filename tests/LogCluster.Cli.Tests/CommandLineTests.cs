using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests;

public sealed class CommandLineTests
{
    [Fact]
    public async Task Help_has_examples_and_exit_codes()
    {
        var help = (await new Logctl().RunAsync("topics create --help")).Succeeded().Output;
        Assert.Contains("Examples:\n  logctl topics create orders", help, StringComparison.Ordinal);
        Assert.Contains("Exit codes: 0 success; 1 failure", help, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("help", "Consumer groups:")]
    [InlineData("help topics", "logctl topics create")]
    [InlineData("topics help", "logctl topics create")]
    [InlineData("help topics create", "--partitions")]
    [InlineData("topics --create --help", "--partitions")]
    [InlineData("version", "0.")]
    public async Task Help_and_version_are_commands_too(string typed, string expected) =>
        Assert.Contains(expected, (await new Logctl().RunAsync(typed)).Succeeded().Output, StringComparison.Ordinal);

    [Fact]
    public async Task Options_precede_the_environment_which_precedes_the_current_context()
    {
        using var directory = new TemporaryDirectory();
        var context = directory.Write("context", "# where we work\nbootstrap = 127.0.0.1:3\n");
        (await new Logctl("127.0.0.1:2").RunAsync("--bootstrap 127.0.0.1:1 topics list")).Failed(1, "127.0.0.1:1");
        (await new Logctl("127.0.0.1:2").RunAsync($"--context {context} topics list")).Failed(1, "127.0.0.1:3");
        (await new Logctl().RunAsync($"--context {context} topics list")).Failed(1, "127.0.0.1:3");
        (await new Logctl().With("LOGCLUSTER_CONTEXT", context).RunAsync("topics list")).Failed(1, "127.0.0.1:3");
    }

    [Fact]
    public async Task Contexts_name_clusters()
    {
        using var directory = new TemporaryDirectory();
        var logctl = new Logctl().With("XDG_CONFIG_HOME", directory.Path).With("LOGCLUSTER_CONTEXT", "");
        (await logctl.RunAsync("topics list --context prod")).Failed(2, "there are no contexts yet");
        (await logctl.RunAsync("context set prod 127.0.0.1:1,127.0.0.1:2")).Succeeded();
        (await logctl.RunAsync("context set local 127.0.0.1:3")).Succeeded();
        (await logctl.RunAsync("context set odd 127.0.0.1:port")).Failed(2, "is not HOST:PORT");
        (await logctl.RunAsync("context set a/b 127.0.0.1:3")).Failed(2, "is not a valid context name");
        (await logctl.RunAsync("topics list")).Failed(1, "127.0.0.1:2");
        (await logctl.RunAsync("topics list --context local")).Failed(1, "127.0.0.1:3");
        (await logctl.RunAsync("context use local")).Succeeded();
        (await logctl.RunAsync("topics list")).Failed(1, "127.0.0.1:3");
        Assert.Equal(
            ["local True", "prod False"],
            (await logctl.RunAsync("context list -o jsonl"))
                .Succeeded()
                .Objects.Select(row => $"{row.GetProperty("name")} {row.GetProperty("current")}")
        );
        (await logctl.RunAsync("context use lokal")).Failed(2, "Did you mean local?");
        (await logctl.RunAsync("context delete local --execute")).Succeeded();
        (await logctl.RunAsync("topics list")).Failed(1, "No context is selected");
    }

    [Theory]
    [InlineData("--bootstrap host:port topics list", "host:port is not HOST:PORT")]
    [InlineData("--bootstrap , topics list", "contains no broker")]
    [InlineData("--context /nonexistent/file topics list", "no such file")]
    [InlineData("frobnicate", "frobnicate")]
    [InlineData("orders --help", "logctl has no command orders.")]
    [InlineData("toppics --help", "Did you mean topics?")]
    [InlineData("help toppics", "Did you mean topics?")]
    [InlineData("queues unhold jobs", "Did you mean resume?")]
    [InlineData("queues get jobs", "Did you mean peek?")]
    [InlineData("queues create", "specify the queue.")]
    [InlineData("topics create t --partitions abc", "--partitions abc: use a whole number, such as 3.")]
    [InlineData("topics create t --replicas 99999", "--replicas 99999: that is too large; use a whole number, such as 3.")]
    [InlineData("topics create t --partitions", "--partitions requires a value, such as 3.")]
    [InlineData("topics create t --if-absent=maybe", "--if-absent takes no value.")]
    [InlineData("topics list --timeout soon", "--timeout soon: use a duration from 1s to 1h, such as 5s.")]
    [InlineData("health --disk-full 95%", "--disk-full 95%: use a number, such as 95.")]
    [InlineData("health --before-stop node2", "--before-stop node2: use a whole number, such as 3.")]
    [InlineData("consume t --partition first", "--partition first: use a whole number, such as 3.")]
    [InlineData("bench produce t --size 1KB", "--size 1KB: use a whole number, such as 1000.")]
    [InlineData("quorum add four 3Db5QLSqSZieL3rJBUUegA CONTROLLER://node4:9093", "node four: use a whole number, such as 3.")]
    [InlineData("topics list --watch often", "has no option --watch")]
    [InlineData("cluster describe --watch often", "--watch often: use a duration from 1s to 24h, such as 5s.")]
    [InlineData("health --wait soon", "--wait soon: use a duration such as 90s or 5m.")]
    [InlineData("rebalance --throttle fast", "--throttle fast: use a size such as 50MB.")]
    [InlineData("produce t --acks some", "--acks some: valid values are all, 1 and 0.")]
    [InlineData("groups list --state Stabel", "--state Stabel: use Stable, Empty,")]
    [InlineData("partitions elect-leader --unclean --execute", "--unclean may lose records: specify the partitions, or use --all.")]
    [InlineData("topics --delete --topic t --dry-run=true", "Use --dry-run or --execute, not both.")]
    [InlineData("topics create t -p 3", "has no option -p.")]
    [InlineData("partitions elect-leader orders --all", "Specify the partitions or use --all, but not both.")]
    [InlineData("partitions elect-leader --election-type best", "--election-type best: use preferred or unclean.")]
    [InlineData("completion fish", "use bash or zsh")]
    [InlineData("offsets reset g --to 2h", "Specify the partitions: --topic orders")]
    [InlineData("offsets reset g --topic orders", "a duration before now (2h30m)")]
    [InlineData("offsets reset g --topic orders --to yesterday", "--to yesterday: use earliest, latest,")]
    public async Task Mistakes_are_found_before_any_request(string typed, string because) =>
        (await new Logctl().RunAsync(typed)).Failed(2, because);

    [Fact]
    public async Task An_unknown_line_in_a_context_file_is_reported()
    {
        using var directory = new TemporaryDirectory();
        (await new Logctl().RunAsync($"--context {directory.Write("context", "server=1")} topics list")).Failed(
            1,
            "unknown line \"server=1\""
        );
    }
}
