using System.Diagnostics;
using System.Text;
using LogCluster.Admin;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Diagnosis;
using LogCluster.Cli.Tests.Support;
using LogCluster.Networking;
using LogCluster.Protocol;
using LogCluster.Rules;

namespace LogCluster.Cli.Tests.Live;

/// <summary>The coordinator sends its status of a group.</summary>
public sealed class GroupStatusTests
{
    [Fact]
    public async Task The_page_of_a_group_costs_four_requests_and_hides_denied_topics()
    {
        await using var node = await BrokerProcess.StartAsync(
            $"authorizer.class.name={AccessPolicy.ClassName}",
            "allow.everyone.if.no.acl.found=true",
            "offsets.topic.num.partitions=1"
        );
        var logctl = new Logctl(node.Bootstrap);
        await logctl.LinesAsync("topics create orders salaries --partitions 1");
        await logctl.LinesAsync("produce orders", "1\n2\n3");
        await logctl.LinesAsync("produce salaries", "1\n2");
        await logctl.LinesAsync("offsets commit billing --offset orders:0=1 --offset salaries:0=0 --execute");
        var network = new CountingNetwork();
        var address = new Uri($"kafka://{node.Bootstrap}");
        using var admin = new AdminClient(
            new ClusterAccess(network, TimeProvider.System, "test", [new PeerAddress(address.Host, address.Port)], TimeSpan.FromMinutes(1))
        );
        // This opens the connections.
        await DiagnoseAsync();

        var before = network.RequestCount;
        var diagnosed = await DiagnoseAsync();

        Assert.InRange(network.RequestCount - before, 1, 4);
        Assert.Equal(["orders-0 2", "salaries-0 2"], diagnosed.Lags.Select(lag => $"{lag.Partition} {lag.Records}"));

        await logctl.LinesAsync("acls add alice describe topic/salaries");
        await logctl.UntilAsync("orders 2", "groups diagnose billing --partitions", "topic", "lag");
        var sent = VersionPrefix.Encode(await admin.Notes.FetchAsync("billing", withStatus: true));
        Assert.Contains("orders", Encoding.Latin1.GetString(sent), StringComparison.Ordinal);
        Assert.DoesNotContain("salaries", Encoding.Latin1.GetString(sent), StringComparison.Ordinal);

        async Task<DiagnosedGroup> DiagnoseAsync()
        {
            var groups = await admin.Groups.DescribeManyAsync(["billing"], CancellationToken.None);
            return Assert.Single(await new GroupDiagnosis(admin, CancellationToken.None).RunAsync(groups, observation: null));
        }
    }

    [Fact]
    public async Task A_request_gets_verdicts_on_a_bounded_number_of_partitions_and_the_client_asks_for_the_rest()
    {
        await using var node = await BrokerProcess.StartAsync("offsets.topic.num.partitions=1");
        await new Logctl(node.Bootstrap).LinesAsync("topics create wide --partitions 500");
        var network = new CountingNetwork();
        using var admin = new AdminClient(
            new ClusterAccess(network, TimeProvider.System, "test", [new("127.0.0.1", node.Port)], Wait.DefaultTimeout)
        );
        for (var group = 0; group < 25; group++)
            await admin.Commits.CommitAsync($"g{group}", new Dictionary<TopicPartition, long> { [new("wide", 0)] = 0 });
        var groups = await admin.Groups.DescribeManyAsync([], CancellationToken.None);

        var before = network.RequestCount;
        await admin.Notes.WithStatusesAsync(groups[..10]);
        var forOneRound = network.RequestCount - before;
        var notes = await admin.Notes.WithStatusesAsync(groups);

        Assert.Equal(Enumerable.Repeat(500, 25), notes.Select(one => one!.Status!.Partitions.Count));
        Assert.InRange(network.RequestCount - before - forOneRound, forOneRound + 2, forOneRound * 3);
        Assert.Equal(500, (await admin.Notes.WithStatusesAsync(groups[..11]))[^1]!.Status!.Partitions.Count);
    }

    [KafkaStreamsFact]
    public Task A_slow_member_of_Java_is_stuck_only_at_a_record_that_hangs() => CheckSlowMemberAsync(ClientHabits.Java);

    [Fact]
    public Task Slow_members_of_librdkafka_and_kafkajs_are_stuck_only_at_a_record_that_hangs() =>
        Task.WhenAll(CheckSlowMemberAsync(ClientHabits.Librdkafka), CheckSlowMemberAsync(ClientHabits.KafkaJs));

    /// <summary>The last partition waits for its turn for longer than the window.</summary>
    private static async Task CheckSlowMemberAsync(string library)
    {
        await using var node = await BrokerProcess.StartAsync(
            "offsets.topic.num.partitions=1",
            "group.initial.rebalance.delay.ms=0",
            "logcluster.diagnosis.window.ms=6000"
        );
        var logctl = new Logctl(node.Bootstrap);
        await logctl.LinesAsync("topics create slow --partitions 4");
        for (var partition = 0; partition < 4; partition++)
            await logctl.LinesAsync($"produce slow -p {partition}", string.Join('\n', Enumerable.Repeat("sleep3", 1_000)));
        await logctl.LinesAsync("offsets reset slow --topic slow --to 0 --execute");
        using var admin = new AdminClient(
            new ClusterAccess(new CountingNetwork(), TimeProvider.System, "test", [new("127.0.0.1", node.Port)], Wait.DefaultTimeout)
        );
        await using var member = new ClientHabits(node.Bootstrap, "slow").StartMember(library, new());

        // A busy machine may really stop the member. So only a verdict right after a commit counts.
        var (committed, sinceLastLook) = (0L, Stopwatch.StartNew());
        await Wait.UntilAsync(
            async () =>
            {
                var (before, clock) = (committed, sinceLastLook);
                sinceLastLook = Stopwatch.StartNew();
                committed = await CommittedAsync();
                Assert.False(
                    committed > before && await ConditionAsync() == "Stuck" && clock.Elapsed.TotalSeconds < 3,
                    $"{library} at {committed}"
                );
                return committed == 4_000;
            },
            timeout: Wait.LongTimeout
        );
        // The hang spans several windows, so that a busy machine cannot miss it, but ends before the session timeout of kafkajs.
        await logctl.LinesAsync("produce slow -p 0", "sleep25000\nnext");
        await Wait.ForAsync(ConditionAsync, condition => condition == "Stuck");

        async Task<long> CommittedAsync() => (await admin.Commits.FetchAsync("slow")).Values.Sum(commit => commit.Offset);

        async Task<string> ConditionAsync() => (await admin.Notes.FetchAsync("slow", withStatus: true))!.Status!.Condition;
    }

    [Fact]
    public async Task A_verdict_does_not_use_the_records_of_a_deleted_topic()
    {
        await using var node = await BrokerProcess.StartAsync("offsets.topic.num.partitions=1");
        var logctl = new Logctl(node.Bootstrap);
        using var admin = new AdminClient(
            new ClusterAccess(new CountingNetwork(), TimeProvider.System, "test", [new("127.0.0.1", node.Port)], Wait.DefaultTimeout)
        );
        foreach (var days in new[] { 3, 0 })
        {
            await logctl.LinesAsync("topics create t --partitions 1");
            using (var producer = new Confluent.Kafka.ProducerBuilder<string, string>([new("bootstrap.servers", node.Bootstrap)]).Build())
                await producer.ProduceAsync("t", new() { Value = "x", Timestamp = new(DateTime.UtcNow.AddDays(-days)) });
            await logctl.LinesAsync("offsets commit g --offset t:0=0 --execute");
            var notes = await admin.Notes.FetchAsync("g", withStatus: true);
            Assert.Equal(days, (int)TimeSpan.FromSeconds(Assert.Single(notes!.Status!.Partitions).LagSeconds).TotalDays);
            await logctl.LinesAsync("topics delete t --execute");
        }
    }
}
