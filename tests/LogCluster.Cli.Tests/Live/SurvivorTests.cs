using System.Diagnostics;
using System.Text.Json;
using LogCluster.Admin;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Health;
using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Live;

/// <summary>Two of three nodes are dead. The last one has no controller, but still knows the cluster and leads a partition.</summary>
public sealed class SurvivorTests(SurvivingNode survivor) : IClassFixture<SurvivingNode>
{
    private const string Missing = "brokers 2 and 3 do not respond";

    private Logctl Logctl => survivor.Logctl;

    [Fact]
    public async Task Topics_are_shown_with_their_offline_partitions()
    {
        var listed = (await Logctl.RunAsync("topics list -o jsonl")).Failed(1, Missing).Objects.Single();
        Assert.Equal(2, listed.GetProperty("offline").GetInt32());
        var described = (await Logctl.RunAsync("topics describe -o jsonl")).Failed(1, Missing).Objects;
        Assert.Equal(
            [3, null, null],
            described.Select(partition =>
                partition.GetProperty("logEndOffset") is { ValueKind: JsonValueKind.Number } end ? end.GetInt32() : (int?)null
            )
        );
        Assert.All(described, partition => Assert.Equal(2, partition.GetProperty("offline").GetArrayLength()));
    }

    [Fact]
    public async Task Brokers_and_controllers_are_shown_with_those_that_do_not_respond()
    {
        var brokers = (await Logctl.RunAsync("cluster describe -o jsonl")).Failed(1, "the controllers have no majority").Objects;
        Assert.Equal([true, false, false], brokers.Select(broker => broker.GetProperty("responds").GetBoolean()));
        var controllers = (await Logctl.RunAsync("quorum describe -o jsonl")).Failed(1, "the controllers have no majority").Objects;
        Assert.Equal(
            ["1 no leader", "2 does not respond", "3 does not respond"],
            controllers.Select(controller => $"{controller.GetProperty("node")} {controller.GetProperty("role")}")
        );
    }

    /// <summary>The bootstrap address has a name of its own, so the node's advertised one needs another slow lookup.</summary>
    [Fact]
    public async Task A_slow_name_server_hides_no_controller_and_silence_brings_no_advice_to_recover()
    {
        var network = new AwkwardNetwork(lookUpTime: TimeSpan.FromSeconds(3.5));
        using var admin = new AdminClient(
            new ClusterAccess(network, TimeProvider.System, "test", [new("entry", survivor.Port)], Wait.DefaultTimeout)
        );
        var (_, problems) = await NodeChecks.ControllersAsync(admin);
        Assert.Equal(
            [new Finding.NoActiveController(Responding: 1, Total: 3), new Finding.MajorityUnreachable()],
            problems.Where(problem => problem is not Finding.ControllerSilent)
        );
    }

    [Fact]
    public async Task Health_names_every_part_that_is_missing()
    {
        var health = (await Logctl.RunAsync("health --disk-full 100 -o jsonl"))
            .EndedWith(1)
            .Objects.ToDictionary(check => check.GetProperty("area").GetString()!, check => check.GetProperty("details").ToString());
        Assert.Matches(@"Clients cannot write to 6 of 6 partitions, nor read \d of them", health["clients"]);
        Assert.Contains("there is no active controller: 1 of 3 respond", health["controllers"], StringComparison.Ordinal);
        Assert.Contains("the last resort is logcluster recover-quorum", health["controllers"], StringComparison.Ordinal);
        Assert.Contains("could not be checked: no leader for ", health["groups"], StringComparison.Ordinal);
        Assert.Contains("broker 2", health["brokers"], StringComparison.Ordinal);
        Assert.Contains("without a leader: orders-1, orders-2", health["leaders"], StringComparison.Ordinal);
        Assert.Contains(
            "below min.insync.replicas, so acks=all fails: orders-0, orders-1, orders-2",
            health["replicas"],
            StringComparison.Ordinal
        );
    }

    [Fact]
    public async Task A_debug_bundle_lists_the_nodes_that_do_not_respond()
    {
        using var directory = new TemporaryDirectory();
        var path = Path.Combine(directory.Path, "incident.tar.gz");
        (await Logctl.RunAsync($"debug bundle {path}")).Succeeded();
        var files = DebugBundleTests.Read(path);
        Assert.Contains("node 2: does not respond", files["missing.txt"], StringComparison.Ordinal);
        Assert.Contains("log.dirs", files["nodes/1/configuration.json"], StringComparison.Ordinal);
    }

    [Fact]
    public async Task An_interrupted_bundle_ends_at_once_and_leaves_no_file()
    {
        using var directory = new TemporaryDirectory();
        using var collecting = Logctl.Start($"debug bundle {Path.Combine(directory.Path, "incident.tar.gz")}");
        Assert.Equal($"Collecting from 1 of 3 brokers: {Missing}", await collecting.StandardError.ReadLineAsync());
        Signals.Send(collecting.Id, 2);
        Assert.Equal("Interrupted.\n", await collecting.StandardError.ReadToEndAsync());
        await collecting.WaitForExitAsync();
        Assert.Equal(1, collecting.ExitCode);
        Assert.Empty(Directory.GetFiles(directory.Path));
    }

    /// <summary>With exit code 1 a person would write it again.</summary>
    [Fact]
    public async Task An_acknowledged_record_is_a_success()
    {
        // Each needs a batch of its own. Batches without keys pass over the partitions without a leader.
        var line = new string('x', 300_000);
        var written = (await Logctl.RunAsync("produce orders --acks 1 --report -o jsonl", $"{line}\n{line}\n{line}")).Succeeded();
        Assert.Equal("0 3", written.Objects.Select(row => $"{row.GetProperty("partition")} {row.GetProperty("records")}").Single());
        Assert.StartsWith($"Note: {Missing}", written.Errors, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_group_without_a_coordinator_is_shown_as_a_replica_knows_it()
    {
        var described = (await Logctl.RunAsync($"groups describe {survivor.LostGroup} -o jsonl")).Failed(
            1,
            $"Group {survivor.LostGroup} has no coordinator: __consumer_offsets-"
        );
        Assert.Contains(
            $"has no leader, because {Missing}, and the controllers have no majority to elect another.",
            described.Errors,
            StringComparison.Ordinal
        );
        Assert.Equal(
            ("NoCoordinator", 2),
            (described.Objects[0].GetProperty("state").GetString(), described.Objects[0].GetProperty("committed").GetInt32())
        );
        foreach (var typed in new[] { "offsets list", "offsets describe" })
            Assert.Equal(
                2,
                (await Logctl.RunAsync($"{typed} {survivor.LostGroup} -o jsonl"))
                    .Failed(1, "has no coordinator")
                    .Objects[0]
                    .GetProperty("offset")
                    .GetInt32()
            );
        (await Logctl.RunAsync($"offsets reset {survivor.LostGroup} --all-topics --to latest --execute")).Failed(1, "has no coordinator");
    }

    [Fact]
    public async Task A_member_says_what_it_waits_for()
    {
        var errors = (await Logctl.RunAsync($"consume orders --group {survivor.LostGroup}"))
            .Failed(1, "has no coordinator")
            .Errors.Split('\n');
        Assert.StartsWith(
            $"Waiting for the coordinator of group {survivor.LostGroup}: __consumer_offsets-",
            errors[0],
            StringComparison.Ordinal
        );
        // It has a coordinator, but no assignment can be committed.
        (await Logctl.RunAsync($"consume orders --group {survivor.KeptGroup}")).Failed(
            1,
            $"The coordinator of group {survivor.KeptGroup} cannot write to its log: __consumer_offsets-"
        );
    }

    [Fact]
    public async Task Records_of_the_survivor_can_be_read() =>
        Assert.Equal(["a", "b", "c"], (await Logctl.RunAsync("consume orders")).Failed(1, Missing).Lines);

    [Theory]
    [InlineData("cluster logdirs", "orders")]
    [InlineData("topics analyze", "orders")]
    [InlineData("offsets list", "readers-")]
    [InlineData("txn list", "")]
    public async Task Other_displays_have_what_the_survivor_knows(string typed, string known) =>
        Assert.Contains(known, (await Logctl.RunAsync($"{typed} -o jsonl")).Failed(1, Missing).Output, StringComparison.Ordinal);

    [Theory]
    [InlineData("groups list", Missing)]
    [InlineData("offsets lag", Missing)]
    [InlineData("cluster forget 2 --execute", "The controllers have no majority")]
    [InlineData("partitions moves", "The controllers have no majority")]
    [InlineData("topics create another", "The controllers have no majority")]
    [InlineData("produce orders --partition 1", "no majority")]
    [InlineData("produce orders --partition 0", "no majority")]
    public async Task One_sentence_says_what_is_missing(string typed, string because)
    {
        var errors = (await Logctl.RunAsync(typed, "x")).Failed(1, because).Errors;
        Assert.Single(errors.Split('\n', StringSplitOptions.RemoveEmptyEntries), line =>
            !line.StartsWith("Waiting for ", StringComparison.Ordinal)
        );
    }

    [Fact]
    [Trait("Category", "Timing")]
    public async Task A_producer_that_goes_on_is_told_of_the_missing_majority()
    {
        var clock = Stopwatch.StartNew();
        await survivor.Typing.StandardInput.WriteAsync("d\n");
        survivor.Typing.StandardInput.Close();
        // Another node may lead the partition if node 1 was slow for a moment.
        Assert.Matches(
            "orders-0: (an in-sync replica|its leader) does not respond, and the controllers have no majority",
            await survivor.Typing.StandardError.ReadToEndAsync()
        );
        await survivor.Typing.WaitForExitAsync();
        Assert.Equal(1, survivor.Typing.ExitCode);
        // Not after the timeout of a request.
        Assert.InRange(clock.Elapsed, TimeSpan.Zero, TimeSpan.FromSeconds(50));
    }

    [Fact]
    public async Task Configuration_is_shown() => (await Logctl.RunAsync("config describe topic/orders --all")).Succeeded();
}

/// <summary>Three nodes with a topic that each of them leads a partition of; then nodes 2 and 3 are killed.</summary>
public sealed class SurvivingNode : IAsyncLifetime
{
    private BrokerCluster? _cluster;

    internal Logctl Logctl { get; private set; } = new();

    internal int Port => _cluster!.Nodes[0].Port;

    /// <summary>A group that one of the dead nodes coordinated, with a committed offset of 2.</summary>
    internal string LostGroup { get; private set; } = "";

    /// <summary>A group that the survivor coordinates.</summary>
    internal string KeptGroup { get; private set; } = "";

    /// <summary>A producer that began while all nodes were alive.</summary>
    internal Process Typing { get; private set; } = new();

    public async Task InitializeAsync()
    {
        _cluster = await BrokerCluster.StartAsync("offsets.topic.num.partitions=3");
        Logctl = new Logctl(_cluster.Bootstrap);
        (await Logctl.RunAsync("topics create orders --assignment 1:2:3,2:3:1,3:1:2")).Succeeded();
        // Enough groups that one of the other nodes coordinates some.
        foreach (var group in Enumerable.Range(0, 12))
            (await Logctl.RunAsync($"offsets commit readers-{group} --offset orders:0=0 --execute")).Succeeded();
        Typing = new Logctl($"{_cluster.Nodes[1].Bootstrap},{_cluster.Nodes[0].Bootstrap}").Start(
            "produce orders --partition 0 --timeout 60"
        );
        await Typing.StandardInput.WriteAsync("a\nb\nc\n");
        await Typing.StandardInput.FlushAsync();
        await Wait.ForAsync(() => Logctl.LinesAsync("consume orders"), lines => lines.Length == 3);
        var groups = (await Logctl.RunAsync("groups list -o jsonl"))
            .Succeeded()
            .Objects.ToLookup(group => group.GetProperty("coordinator").GetInt32() == 1, group => group.GetProperty("group").GetString()!);
        (KeptGroup, LostGroup) = (groups[true].First(), groups[false].First());
        (await Logctl.RunAsync($"offsets reset {LostGroup} --all-topics --to 2 --execute")).Succeeded();
        // The followers learn with their next fetch that the offset is committed, so a second commit proves that they know of the first.
        (await Logctl.RunAsync($"offsets commit {LostGroup} --offset orders:0=2 --execute")).Succeeded();
        // Together, so that the controllers have no time to fence one of them.
        await Task.WhenAll(_cluster.Nodes[1].KillAsync(), _cluster.Nodes[2].KillAsync());
    }

    public async Task DisposeAsync()
    {
        Typing.Dispose();
        await _cluster!.DisposeAsync();
    }
}
