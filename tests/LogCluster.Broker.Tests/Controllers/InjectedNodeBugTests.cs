using LogCluster.Broker.Parts;
using LogCluster.Broker.Tests.Fetching;
using LogCluster.Broker.Tests.Gateways;
using LogCluster.Broker.Tests.Lifecycle;
using LogCluster.Broker.Tests.Producing;
using LogCluster.Broker.Tests.Replication;
using LogCluster.Broker.Tests.Support;
using LogCluster.KafkaApi.Gateway;
using LogCluster.Node.Runtime;
using LogCluster.Replication.InSync;
using Xunit.Sdk;

namespace LogCluster.Broker.Tests.Controllers;

/// <summary>
/// Injects bugs that require an exact sequence of faults, which random seeds rarely produce. The scripted simulation of each must fail.
/// </summary>
public sealed class InjectedNodeBugTests
{
    [Fact]
    public void A_clone_that_waits_for_its_original_is_caught() => AssertCaught(new() { DetectsClones = false }, () =>
        {
            using var tests = new ClonedNodeTests();
            tests.A_clone_refuses_to_start_until_an_operator_deletes_the_marker();
        });

    [Fact]
    public void An_isolated_broker_that_stays_ready_is_caught() =>
        AssertCaught(new() { DetectsIsolation = false }, () =>
            new ReadinessTests().An_isolated_broker_is_not_ready_until_the_network_recovers(1, "has fenced this broker")
        );

    [Fact]
    public void An_overtaken_first_batch_is_caught() =>
        AssertCaught(
            new() { DefersOvertakingBatches = false },
            new OvertakingTests().The_ISR_of_a_partition_with_records_recovers_between_two_batches
        );

    [Fact]
    public void A_first_batch_that_is_overtaken_on_another_broker_is_caught() =>
        AssertCaught(new() { DefersUnknownProducers = false }, () => new OvertakingTests().The_first_batch_is_at_the_former_leader(0));

    [Fact]
    public void A_sequence_error_behind_a_rejected_batch_is_caught() =>
        AssertCaught(new() { DefersSequenceGaps = false }, new OvertakingTests().A_full_disk_causes_no_sequence_error);

    [Fact]
    public void A_crashed_replica_that_truncates_the_intact_one_is_caught() =>
        AssertCaught(new() { DistrustsCrashedLogs = false }, () =>
            new LostTailTests().A_replica_that_lost_its_tail_waits_for_the_other("async")
        );

    [Fact]
    public void A_former_leader_that_rejects_kafkajs_is_caught() =>
        AssertCaught(new() { ForwardsBatches = false }, () => new ForwardingTests().No_send_fails_or_is_reordered_during_elections(1));

    [Fact]
    public void A_shutdown_that_discards_requests_of_kafkajs_is_caught() =>
        AssertCaught(new() { DrainsProducers = false }, new ForwardingTests().A_controlled_shutdown_stores_every_request_that_was_sent);

    [Fact]
    public void A_producer_id_allocation_on_first_use_is_caught() =>
        AssertCaught(new() { PrefetchesProducerIds = false }, () =>
            new ProducerIdTests().New_producers_start_during_a_controller_outage(0)
        );

    [Fact]
    public void An_unreported_divergence_is_caught() =>
        AssertCaught(new() { ReportsDivergence = false }, new ConsumerDivergenceTests().Only_the_leader_reports_a_divergence);

    [Fact]
    public void A_partial_listing_is_caught() =>
        AssertFails<XunitException>(
            probe => probe with { Injected = [new GatewayFailpoints { RejectsPartialListings = false }, .. probe.Injected] },
            new GatewayFaultTests().Listings_fail_while_a_coordinator_partition_is_offline
        );

    [Theory]
    [InlineData("__consumer_offsets")]
    [InlineData("__transaction_state")]
    public void A_listing_that_misses_a_moving_coordinator_is_caught(string topic) =>
        AssertFails<XunitException>(
            probe => probe with { Injected = [new GatewayFailpoints { RejectsPartialListings = false }, .. probe.Injected] },
            () => new GatewayFaultTests().A_successful_listing_is_complete_while_coordinators_move(topic)
        );

    [Theory]
    [InlineData("shutdown")]
    [InlineData("election")]
    [InlineData("reassignment")]
    public void A_handover_without_replication_is_caught(string change) =>
        AssertFails<XunitException>(
            probe => probe with { Replication = context => context with { Rules = new HastyHandover() } },
            () => new HandoverTests().The_successor_has_every_acknowledged_record(change)
        );

    [Fact]
    public void A_trim_that_waits_for_a_stalled_high_watermark_is_caught() =>
        AssertFails<Admin.Connections.AdminException>(
            probe => probe with { Replication = context => context with { Rules = new NeverStalled() } },
            () =>
            {
                using var tests = new StalledTrimTests();
                tests.Without_a_follower_the_trim_deletes_the_committed_records_and_fails();
            }
        );

    private static void AssertCaught(NodeFailpoints bug, Action test) =>
        AssertFails<XunitException>(probe => probe with { Node = bug }, test);

    private static void AssertFails<TException>(Func<NodeProbe, NodeProbe> inject, Action test)
        where TException : Exception
    {
        using var injection = new ProbeOverride(inject);
        Assert.ThrowsAny<TException>(test);
    }

    private sealed class HastyHandover : InSyncRules
    {
        public override bool ReplicatesBeforeHandover => false;
    }

    private sealed class NeverStalled : InSyncRules
    {
        public override bool IsStalled(bool hasEnoughInSync) => false;
    }
}
