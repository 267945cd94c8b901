using LogCluster.Admin.Health;
using LogCluster.Cli.Tests.Support;
using LogCluster.Harness.Clients;
using LogCluster.Wording;

namespace LogCluster.Cli.Tests.Live;

public sealed class ChecklistTests
{
    private const string Good =
        "listeners=in://:1,OUT://:2 controller.listener.names=C listener.security.protocol.map=IN:SSL,OUT:SASL_SSL,C:SSL "
        + "ssl.client.auth=required authorizer.class.name=any logcluster.http.listener=:9464";

    [Theory]
    [InlineData("default.replication.factor=3", "")]
    [InlineData("offsets.topic.replication.factor=2", "Defaults")]
    [InlineData("unclean.leader.election.enable=true", "Elections")]
    [InlineData("auto.create.topics.enable=true", "")]
    [InlineData("auto.create.topics.enable=true authorizer.class.name=", "AutoCreate Acls")]
    [InlineData("listener.name.in.ssl.client.auth=requested", "MutualTls")]
    [InlineData("listener.security.protocol.map=IN:SSL,OUT:SASL_PLAINTEXT,C:SSL", "Tls")]
    [InlineData("listener.security.protocol.map=IN:SSL,OUT:SASL_SSL,C:PLAINTEXT", "Tls Logins")]
    [InlineData("allow.everyone.if.no.acl.found=true", "Acls")]
    [InlineData("logcluster.http.listener=", "Metrics")]
    [InlineData("logcluster.http.listener= logcluster.otlp.endpoint=any", "")]
    public void A_setting_of_one_broker_fails_only_its_points(string settings, string failed) =>
        Assert.Equal(failed, FailedBy(ClusterWith(settings)));

    [Theory]
    [InlineData(",,", "")]
    [InlineData("a,b,", "Racks")]
    [InlineData(",,,", "Racks")]
    [InlineData("a,b,c,a", "")]
    public void Racks_are_missed_where_they_would_place_replicas(string racks, string failed)
    {
        var brokers = racks.Split(',').Select((rack, id) => Broker(id, Good, rack));
        Assert.Equal(failed, FailedBy(ClusterWith(Good) with { Brokers = [.. brokers] }));
    }

    [Fact]
    public void Topics_disks_and_the_quorum_are_judged()
    {
        Assert.Equal("Backup", FailedBy(ClusterWith(Good) with { Backup = new() }));
        Assert.Equal(
            "Backup",
            FailedBy(
                ClusterWith(Good) with
                {
                    Backup = new() { Address = "s3://backups", IsLate = true },
                }
            )
        );
        var good = ClusterWith(Good);
        Assert.Equal("Health Controllers", FailedBy(good with { UnhealthyAreas = ["disks"], VoterCount = 2 }));
        Assert.Equal("RackSpread", FailedBy(good with { Concentrated = [new("orders", 0)] }));
        Assert.Equal("MinIsr", FailedBy(good with { Topics = [new("strict", 3, 3, false)] }));
        Assert.Equal("Replicas MinIsr Elections", FailedBy(good with { Topics = [new("lax", 2, 1, true)] }));
        Assert.Equal(
            "Directories Disks",
            FailedBy(good with { Directories = [good.Directories[0] with { Path = "/tmp", FreeBytes = 19 }] })
        );
    }

    [Fact]
    public async Task A_cluster_from_security_init_passes_until_a_topic_is_unsafe_and_again_after_the_remedies()
    {
        using var directory = new TemporaryDirectory();
        var port = Ports.Free(SecurityFiles.PortOffsets);
        var logctl = new Logctl($"127.0.0.1:{port}").In(directory.Path);
        await logctl.LinesAsync($"security init . --hosts 127.0.0.1,127.0.0.2,127.0.0.3 --port {port}");
        using RunningNodes first = Start(1),
            second = Start(2),
            third = Start(3);
        await Task.WhenAll(new[] { first, second, third }.Select(node => node.ExpectAsync(" is ready on ")));
        logctl.With("LOGCLUSTER_COMMAND_CONFIG", "admin.properties");
        const string Check = "cluster check --skip addresses,directories --skip disks";
        await Wait.ForAsync(() => logctl.RunAsync(Check), result => result.ExitCode == 0);
        Assert.DoesNotContain("warning", (await logctl.RunAsync($"{Check},health,backup")).Succeeded().Output, StringComparison.Ordinal);

        await logctl.LinesAsync("topics create TOPIC --replicas 1 --config min.insync.replicas=1");
        var failed = await Wait.ForAsync(() => logctl.RunAsync($"{Check},health,backup -o jsonl"), result => result.ExitCode == 1);
        var remedies = failed.Objects.Select(row => row.GetProperty("remedy").GetString()).OfType<string>().ToList();
        Assert.Equal(3, remedies.Count);
        // The rehearsal only shows details, so it is no remedy to run.
        Assert.Equal(1, remedies.RemoveAll(remedy => remedy.Contains("logctl rehearse", StringComparison.Ordinal)));
        foreach (var remedy in remedies)
            await logctl.LinesAsync(remedy.Split("logctl ")[1]);
        await Wait.ForAsync(() => logctl.RunAsync(Check), result => result.ExitCode == 0);

        await logctl.LinesAsync("config alter broker --set min.insync.replicas=1");
        await Wait.ForAsync(
            () => logctl.RunAsync(Check),
            result => result.Output.Contains("replication defaults are too low", StringComparison.Ordinal)
        );
        await logctl.LinesAsync(ChecklistText.Of(ChecklistItem.Defaults, ["any"]).Remedy!.Split("logctl ")[1]);
        await Wait.ForAsync(() => logctl.RunAsync(Check), result => result.ExitCode == 0);
        (await logctl.RunAsync("cluster check --skip ssl")).Failed(2, "valid checks are health, ");

        Assert.Contains("leaves only 1 replica", (await logctl.RunAsync("partitions move TOPIC --to 1")).Errors);
        const string Stricter = "config alter topic/TOPIC --set min.insync.replicas=3 --dry-run";
        third.PressControlC();
        await Wait.ForAsync(
            () => logctl.RunAsync(Stricter),
            result => result.Errors.Contains("acks=all would fail", StringComparison.Ordinal)
        );

        RunningNodes Start(int id) => new(directory.Path, $"logcluster node-{id}/server.properties");
    }

    private static ClusterFacts ClusterWith(string settings) =>
        new(
            [],
            3,
            [Broker(1, Good), Broker(2, $"{settings} {Good}"), Broker(3, Good)],
            [new("orders", 3, 2, false)],
            [new(new(1), "/tmpl/data", ErrorCode.None, 100, 20, [])]
        )
        {
            Backup = new() { Address = "s3://backups" },
        };

    private static BrokerFacts Broker(int id, string settings, string rack = "zone") =>
        new(
            new(new(id), new($"node{id}", 9092), rack),
            settings
                .Split(' ')
                .Select(setting => setting.Split('='))
                .DistinctBy(pair => pair[0], StringComparer.Ordinal)
                .ToDictionary(pair => pair[0], string? (pair) => pair[1], StringComparer.Ordinal)
        );

    private static string FailedBy(ClusterFacts cluster) =>
        string.Join(
            ' ',
            Enum.GetValues<ChecklistItem>()
                .Where(point => ChecklistText.Of(point, ProductionChecklist.FaultsOf(point, cluster)).Remedy is not null)
        );
}
