using LogCluster.Admin.Configs;
using LogCluster.Admin.Health;
using LogCluster.Core;
using LogCluster.DeliveryEngine.Shipping;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Rules.Diagnosis;
using LogCluster.WebConsole.Api;
using LogCluster.Wording;

namespace LogCluster.Server.Tests;

/// <summary>The buttons and the sentences of the console's diagnoses.</summary>
public sealed class RemediesTests
{
    [Theory]
    [InlineData(Condition.Stuck, "Skip orders 2 billing; ShowRecords orders 2 5")]
    [InlineData(Condition.Crashing, "Skip orders 2 billing; ShowRecords orders 2 5")]
    [InlineData(Condition.WaitsForBucket, "ShowPartitions orders")]
    [InlineData(Condition.Held, "Release billing")]
    [InlineData(Condition.OpenTransaction, "Abort checkout")]
    [InlineData(Condition.Expiring, "Configure orders retention.ms -1; Configure orders retention.bytes -1")]
    [InlineData(Condition.BeyondEnd, "Reset orders 2 billing latest")]
    [InlineData(Condition.LostRecords, "Reset orders 2 billing earliest")]
    [InlineData(Condition.TooSlow, "FanOut orders billing; Reset orders billing latest; ShowRecords orders 2 5")]
    [InlineData(Condition.NoMembers, "ShowRecords orders 2 5; Reset orders billing latest")]
    [InlineData(Condition.Healthy, "")]
    public void A_verdict_fills_in_its_action(Condition condition, string expected) => Assert.Equal(expected, ButtonsOf(condition));

    [Fact]
    public void Only_a_rebalance_is_a_problem_without_a_button() =>
        Assert.Equal([Condition.Rebalancing], Enum.GetValues<Condition>().Where(one => one >= Condition.Held && ButtonsOf(one) is ""));

    [Fact]
    public void A_finding_fills_in_its_action()
    {
        Assert.Equal(
            "Move t 0; Move t 1; Move t 2",
            ButtonsOf(new Finding.UnderReplicated([new("t", 0), new("t", 1), new("t", 2), new("t", 3)]))
        );
        Assert.Equal("Move t 1, 2", ButtonsOf(new Finding.TooFewReplicas("t", 1, "key", [1, 2])));
        Assert.Equal("CancelMove t", ButtonsOf(new Finding.Moving([new("t", 0), new("t", 1)])));
        Assert.Equal("Configure t cleanup.policy compact", ButtonsOf(new Finding.NotCompacted("t", "delete")));
        Assert.Equal("Abort checkout", ButtonsOf(new Finding.TransactionLate("checkout", 900, 1)));
        Assert.Equal("CreateTopic t", ButtonsOf(new Finding.TopologyNotReady("g", ["t"])));
        Assert.Equal("TakeOver g; ShowGroup g", ButtonsOf(new Finding.Ownerless(ResourceName.Group("g"), ["t"])));
        Assert.Equal("ElectUnclean", ButtonsOf(new Finding.UncleanElectionPossible([3])));
        Assert.Equal("ShowPartitions t", ButtonsOf(new Finding.Leaderless([new("t", 0)])));
    }

    [Fact]
    public void The_code_of_a_wait_chooses_the_action()
    {
        (WaitReason Reason, string Buttons)[] cases =
        [
            (WaitReasons.Missing.ForTarget("t"), "CreateTopic t; "),
            (WaitReasons.TooLarge.ForTarget("t"), "Configure t max.message.bytes; "),
            (WaitReasons.RefusesRecord("it is too old").ForTarget("t"), "Configure x exchange.deadletter.topic; "),
            (WaitReasons.Keyless.ForTarget("t"), "Configure x exchange.deadletter.topic; "),
            (WaitReasons.TargetDenied("User:a may not write topic/t").ForTarget("t"), "Grant; "),
            (WaitReason.Other("answers NotEnoughReplicas for partition 0").ForTarget("t"), "ShowPartitions t; "),
            (WaitReasons.Unroutable, "Configure x exchange.bindings; Configure x exchange.deadletter.topic; "),
            (WaitReasons.DiskFull, "Configure x retention.ms; "),
            (WaitReasons.Undecided, "Configure x exchange.deadletter.topic; "),
            (WaitReasons.CronsDenied, "Grant; "),
            (WaitReasons.SourceDenied("User:a may not read topic/t"), "Grant; "),
            (WaitReason.Other("a reason of a later version"), ""),
        ];
        foreach (var (reason, buttons) in cases)
        {
            var report = new ExchangeReport();
            (reason with { Text = "reworded" }).AddTo(report);
            var received = WaitReason.AllOf(VersionPrefix.Decode<ExchangeReport>(VersionPrefix.Encode(report))!).Single();
            Assert.Equal($"{buttons}ShowExchange x", ButtonsOf(new Finding.MessagesWait(ResourceName.Topic("x"), received)));
        }
    }

    [Fact]
    public void The_reason_why_dead_letters_wait_chooses_the_action()
    {
        (WaitReason Reason, string Buttons)[] cases =
        [
            (WaitReasons.NotEnabled.ForDeadLetterTopic("t"), "Configure t errors.deadletterqueue.group.enable true"),
            (WaitReasons.OwnSource.ForDeadLetterTopic("t"), "ChooseDeadLetterTopic g"),
            (WaitReasons.WrongPrefix("dlq.").ForDeadLetterTopic("t"), "ChooseDeadLetterTopic g"),
            (WaitReasons.DeadLettersDenied("User:a may not write topic/t"), "Grant"),
        ];
        foreach (var (reason, buttons) in cases)
        {
            var received = WaitReason.Of(
                new()
                {
                    WaitReason = "reworded",
                    WaitCode = reason.Code,
                    WaitTopic = reason.Topic,
                }
            )!;
            Assert.Equal($"{buttons}; ShowGroup g", ButtonsOf(new Finding.MessagesWait(ResourceName.Group("g"), received)));
        }

        var unroutable = new Finding.MessagesWait(ResourceName.Group("g"), WaitReasons.DeadLettersUnroutable("no binding"));
        Assert.Equal(("ShowGroup g", true), (ButtonsOf(unroutable), unroutable.IsWarning));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void The_gateway_is_recommended_only_to_clients_that_do_not_use_it(bool usesGateway) =>
        Assert.NotEqual(
            usesGateway,
            FindingText
                .Of(new Finding.ClientStranded("client", "ONE", "node:9092", usesGateway))
                .Contains("gateway", StringComparison.Ordinal)
        );

    [Fact]
    public void A_full_disk_recommends_a_trim_of_its_largest_user_topic()
    {
        var full = new Finding.DiskFull(
            new(
                new(2),
                "/data",
                ErrorCode.None,
                100,
                0,
                [new(new("__consumer_offsets", 0), 50), new(new("orders", 0), 20), new(new("clicks", 0), 30)]
            )
        );
        Assert.Equal("Trim clicks; ShowBroker 2", ButtonsOf(full));
        Assert.Contains("logctl topics trim clicks", FindingText.Of(full), StringComparison.Ordinal);
        Assert.Equal("Trim orders; ShowBroker 2", ButtonsOf(full with { QueueTopics = ["clicks"] }));
        Assert.Equal("ShowBroker 2", ButtonsOf(full with { Disk = full.Disk with { TotalBytes = 10_000 } }));
    }

    [Fact]
    public void Counts_agree_with_their_nouns()
    {
        Assert.Equal("all 259 partitions have a leader", FindingText.Of(new Finding.LeadersElected(259)));
        Assert.Equal("both exchanges deliver on time", FindingText.Of(new Finding.ExchangesOnTime(2)));
        Assert.Equal("1 group, 1 with consumers", FindingText.Of(new Finding.GroupsCounted(1, 1, 0)));
    }

    private static string ButtonsOf(Condition condition)
    {
        var sample = new PartitionSample(new(new("orders", 2), 3, 9, 4, 60), 5, 9) { Retention = new(1_000, HasSizeLimit: true) };
        return TextOf(Remedies.Of(new(new("billing", 0, [], [sample]), condition, [new(sample, condition, null)]), "checkout"));
    }

    private static string ButtonsOf(Finding finding) => TextOf(Remedies.Of(finding, hasFullDisk: false));

    private static string TextOf(Remedy[] remedies) =>
        string.Join(
            "; ",
            remedies.Select(one =>
                string.Join(' ', new[] { $"{one.Kind}", one.Topic, $"{one.Partition}", one.Name, one.Value }.Where(word => word.Length > 0))
            )
        );
}
