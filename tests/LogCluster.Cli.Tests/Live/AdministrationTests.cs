using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Live;

public sealed class AdministrationTests(LiveBroker live) : IClassFixture<LiveBroker>
{
    private Logctl Logctl => live.Logctl;

    [Fact]
    public Task A_group_member_commits_the_offsets_of_printed_records() =>
        AdministrationScenarios.A_group_member_commits_the_offsets_of_printed_records(Logctl, live.NewName("member"));

    [Fact]
    public Task Groups_are_listed_described_and_deleted() =>
        AdministrationScenarios.Groups_are_listed_described_and_deleted(Logctl, live.NewName("listed"));

    [Fact]
    public Task Groups_with_members_cannot_be_changed() =>
        AdministrationScenarios.Groups_with_members_cannot_be_changed(Logctl, live.NewName("busy"));

    [Fact]
    public Task Offsets_are_reset_to_every_kind_of_position() =>
        AdministrationScenarios.Offsets_are_reset_to_every_kind_of_position(Logctl, live.NewName("moved"));

    [Fact]
    public Task Exported_offsets_can_be_imported() =>
        AdministrationScenarios.Exported_offsets_can_be_imported(Logctl, live.NewName("exported"));

    [Fact]
    public Task Configuration_keys_are_changed_one_by_one() =>
        AdministrationScenarios.Configuration_keys_are_changed_one_by_one(Logctl, live.NewName("keys"));

    [Fact]
    public Task Partitions_are_added() => AdministrationScenarios.Partitions_are_added(Logctl, live.NewName("grown"));
}
