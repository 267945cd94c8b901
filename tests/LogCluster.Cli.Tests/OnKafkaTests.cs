using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests;

/// <summary>logctl works the same way with Apache Kafka.</summary>
public sealed class OnKafkaTests(KafkaNode kafka) : IClassFixture<KafkaNode>
{
    private Logctl Logctl => kafka.Logctl;

    [KafkaToolsFact]
    public Task A_group_member_commits_the_offsets_of_printed_records() =>
        AdministrationScenarios.A_group_member_commits_the_offsets_of_printed_records(Logctl, kafka.NewName("member"));

    [KafkaToolsFact]
    public Task Groups_are_listed_described_and_deleted() =>
        AdministrationScenarios.Groups_are_listed_described_and_deleted(Logctl, kafka.NewName("listed"));

    [KafkaToolsFact]
    public Task Groups_with_members_cannot_be_changed() =>
        AdministrationScenarios.Groups_with_members_cannot_be_changed(Logctl, kafka.NewName("busy"));

    [KafkaToolsFact]
    public Task Offsets_are_reset_to_every_kind_of_position() =>
        AdministrationScenarios.Offsets_are_reset_to_every_kind_of_position(Logctl, kafka.NewName("moved"));

    [KafkaToolsFact]
    public Task Exported_offsets_can_be_imported() =>
        AdministrationScenarios.Exported_offsets_can_be_imported(Logctl, kafka.NewName("exported"));

    [KafkaToolsFact]
    public Task Configuration_keys_are_changed_one_by_one() =>
        AdministrationScenarios.Configuration_keys_are_changed_one_by_one(Logctl, kafka.NewName("keys"));

    [KafkaToolsFact]
    public Task The_lag_of_200_groups_costs_a_few_requests() => Live.LagTests.CountRequestsAsync(kafka.Bootstrap, brokerCount: 1);

    [KafkaToolsFact]
    public Task Partitions_are_added() => AdministrationScenarios.Partitions_are_added(Logctl, kafka.NewName("grown"));

    [KafkaToolsFact]
    public Task A_transaction_is_described_with_what_waits_for_it_and_aborted() =>
        TransactionScenarios.A_transaction_is_described_with_what_waits_for_it_and_aborted(
            Logctl,
            kafka.Bootstrap,
            kafka.NewName("copier")
        );

    [KafkaToolsFact]
    public async Task Records_are_written_and_read()
    {
        var topic = kafka.NewName("records");
        await Logctl.CreateTopicsAsync(topic, "--partitions 3");
        (await Logctl.RunAsync($"produce {topic} --codec zstd --key-separator :", "a:1\nb:2\nc:3\n")).Succeeded();
        Assert.Equal(["1", "2", "3"], (await Logctl.RunAsync($"consume {topic}")).Succeeded().Lines.Order(StringComparer.Ordinal));
        Assert.Equal(["Kafka"], await Logctl.ColumnsAsync("cluster describe", "program"));
        (await Logctl.RunAsync($"topics delete {topic} --execute")).Succeeded();
    }

    [KafkaToolsFact]
    public Task A_rejected_record_is_found_and_sent_back_once() =>
        QueueScenarios.A_rejected_record_is_found_and_sent_back_once(Logctl, kafka.NewName("queue"));

    [KafkaToolsFact]
    public async Task Only_a_plug_in_stands_in_the_way_of_a_migration()
    {
        using var directory = new TemporaryDirectory();
        var logctl = new Logctl(kafka.Bootstrap).With(
            "PATH",
            $"{Path.GetDirectoryName(Executables.Server)}:{Environment.GetEnvironmentVariable("PATH")}"
        );
        Assert.EndsWith(
            "ignored settings: num.io.threads",
            (await logctl.LinesAsync($"migrate check {directory.Write("good.properties", "num.io.threads=4")}"))[^1],
            StringComparison.Ordinal
        );
        var refused = await logctl.RunAsync($"migrate check {directory.Write("bad.properties", "authorizer.class.name=com.example.Own")}");
        Assert.Contains("com.example.Own", refused.EndedWith(1).Lines[^1], StringComparison.Ordinal);
    }

    [KafkaToolsFact]
    public Task One_record_is_found_in_every_way() =>
        InspectionScenarios.One_record_is_found_in_every_way(Logctl, kafka.Bootstrap, kafka.NewName("stack"));

    [KafkaToolsFact]
    public Task Moves_of_a_group_are_remembered_and_undone() =>
        InspectionScenarios.Moves_of_a_group_are_remembered_and_undone(Logctl, kafka.NewName("undone"));

    [KafkaToolsFact]
    public Task A_skipped_record_is_traced_through_its_dead_letter() =>
        InspectionScenarios.A_skipped_record_is_traced_through_its_dead_letter(Logctl, kafka.NewName("traced"));

    [KafkaToolsFact]
    public Task A_member_that_hangs_is_named() =>
        InspectionScenarios.A_member_that_hangs_is_named(Logctl, kafka.Bootstrap, kafka.NewName("hung"));

    [KafkaToolsFact]
    public async Task A_hold_says_that_it_needs_LogCluster() =>
        (await Logctl.RunAsync("groups pause any")).Failed(1, "requires LogCluster");
}
