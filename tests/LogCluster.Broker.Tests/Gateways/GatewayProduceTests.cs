using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.KafkaApi.Gateway;
using LogCluster.Protocol;
using static LogCluster.Broker.Tests.Gateways.GatewayCluster;

namespace LogCluster.Broker.Tests.Gateways;

/// <summary>The gateway neither duplicates nor reorders the batches of a non-idempotent producer.</summary>
public sealed class GatewayProduceTests
{
    [Fact]
    public void A_short_stall_causes_no_retry() => Assert.Equal(("abc", 1), LogAfterStall(GatewayFailpoints.None));

    [Fact]
    public void The_injected_bug_of_abandoning_a_stalled_broker_is_detected() =>
        Assert.True(LogAfterStall(new() { WaitsForStalledProduce = false }).Attempts > 1);

    [Fact]
    public void Queued_batches_do_not_overtake_a_failed_batch() => Assert.Equal("abc", LogAfterFailover(GatewayFailpoints.None).Log);

    [Fact]
    public void The_injected_bug_of_forwarding_queued_batches_is_detected() =>
        Assert.Equal("bca", LogAfterFailover(new() { RejectsQueuedBatches = false }).Log);

    [Fact]
    public void A_request_to_a_stalled_broker_fails_after_its_timeout() =>
        Run(
            async (cluster, client) =>
            {
                await client.CallAsync(FetchAll(), 12);
                var (stalled, startedAt) = (cluster.Bystander(), cluster.World.Now);
                cluster.Machine(stalled).Pause(TimeSpan.FromMinutes(1));
                var request = ProduceTo(stalled, 'a');
                request.TimeoutMs = 3_000;
                Assert.Equal([ErrorCode.NotEnoughReplicasAfterAppend], (await client.CallAsync(request, 12)).Errors());
                Assert.InRange((cluster.World.Now - startedAt).TotalSeconds, 3, 9);
            },
            ("broker.session.timeout.ms", "60000")
        );

    [Fact]
    public void A_lasting_backlog_behind_a_failed_batch_closes_the_connection() =>
        Run(
            async (cluster, client) =>
            {
                var stalled = cluster.Bystander();
                var unreachable = stalled == 2 ? 3 : 2;
                cluster.CutGatewayFrom(unreachable);
                cluster.Machine(stalled).Pause(TimeSpan.FromSeconds(6));
                await client.SendAsync(ProduceTo(unreachable, 'a'), 12);
                await client.SendAsync(new ListTransactionsRequest(), 0);
                await client.SendAsync(ProduceTo(unreachable, 'b'), 12);
                await client.SendAsync(ProduceTo(1, 'c'), 12);
                await client.ReceiveAsync<ProduceResponse>();
                await Assert.ThrowsAsync<IOException>(async () =>
                {
                    await client.ReceiveAsync<ListTransactionsResponse>();
                    await client.ReceiveAsync<ProduceResponse>();
                });
                await cluster.PassAsync(2);
                using var reader = await cluster.ConnectGatewayAsync(2);
                Assert.Equal(["", "", ""], (await reader.CallAsync(FetchAll(), 12)).Outcomes());
            }
        );

    [Fact]
    public void A_producer_without_backoff_recovers_and_metrics_show_the_failure()
    {
        using var meters = new NodeMeters();
        Run(
            cluster => cluster.Meters[1] = meters,
            async (cluster, client) =>
            {
                cluster.CutGatewayFrom(2);
                await client.CallAsync(ProduceTo(2, 'a'), 12);
                cluster.CutGatewayFrom(3);
                var startedAt = cluster.World.Now;
                while ((await client.CallAsync(ProduceTo(2, 'a'), 12)).Errors() is not [ErrorCode.None])
                    await cluster.PassAsync(0.002);
                Assert.InRange((cluster.World.Now - startedAt).TotalSeconds, 0, 2);
                Assert.True(Read("rejected.batches") > 0);
                Assert.InRange(Read("failed.requests", "2"), 1, Read("forwarded.requests", "2") - 1);
                Assert.Equal((1L, 1L), (Read("connections"), Read("upstream.connections")));
                client.Dispose();
                await cluster.PassAsync(2);
                Assert.Equal((0L, 0L), (Read("connections"), Read("upstream.connections")));
            }
        );

        long Read(string name, string broker = "") => meters.Read($"logcluster.gateway.{name}", broker);
    }

    [Theory]
    [InlineData(true, 1, 10)]
    [InlineData(false, 15, 60)]
    public void New_batches_pass_soon_after_a_failure_but_a_client_backlog_does_not(bool isNew, int rejectedMin, int rejectedMax) =>
        Run(
            async (cluster, client) =>
            {
                cluster.CutGatewayFrom(2);
                // The longest run of rejections counts, because a slow frame looks like a backoff and ends a run early.
                var (run, longestRun) = (0, 0);
                for (var i = 0; i < 200; i++)
                {
                    var batch = Batches.At(isNew ? (long)cluster.World.Now.TotalMilliseconds : i, "a");
                    var outcome = (await client.CallAsync(ProduceTo(2, batch), 12)).Responses[0].PartitionResponses[0];
                    run = outcome.ErrorMessage!.Contains("earlier batch", StringComparison.Ordinal) ? run + 1 : 0;
                    longestRun = Math.Max(longestRun, run);
                    await cluster.PassAsync(0.02);
                }

                Assert.InRange(longestRun, rejectedMin, rejectedMax);
            }
        );

    [Fact]
    public void A_retry_after_a_short_backoff_is_forwarded()
    {
        using var meters = new NodeMeters();
        Run(
            cluster => cluster.Meters[1] = meters,
            async (cluster, client) =>
            {
                cluster.CutGatewayFrom(2);
                await client.CallAsync(ProduceTo(2, 'a'), 12);
                cluster.CutGatewayFrom(3);
                do await cluster.PassAsync(0.02);
                while ((await client.CallAsync(ProduceTo(2, 'a'), 12)).Errors() is not [ErrorCode.None]);
                Assert.Equal(0, meters.Read("logcluster.gateway.rejected.batches", ""));
            }
        );
    }

    [Fact]
    public void A_corrupt_batch_does_not_fail_the_next_batch() =>
        Run(
            async (_, client) =>
            {
                var corrupt = Batches.Of("a");
                corrupt[^1] ^= 1;
                Assert.Contains(ErrorCode.CorruptMessage, (await client.CallAsync(ProduceAll(corrupt), 12)).Errors());
                Assert.Equal(new ErrorCode[3], (await client.CallAsync(ProduceAll(Batches.Of("b")), 12)).Errors());
            }
        );

    private static (string Log, int Attempts) LogAfterStall(GatewayFailpoints failpoints) => LogAfter(failpoints, TimeSpan.FromSeconds(5));

    private static (string Log, int Attempts) LogAfterFailover(GatewayFailpoints failpoints) =>
        LogAfter(failpoints, TimeSpan.FromMinutes(5));

    /// <summary>Pipelines three batches to a paused leader, retries the failed ones after a backoff, and returns the log.</summary>
    private static (string Log, int Attempts) LogAfter(GatewayFailpoints failpoints, TimeSpan pause)
    {
        var (log, attempts) = ("", 0);
        Run(
            cluster => cluster.Gateway = failpoints,
            async (cluster, client) =>
            {
                await client.CallAsync(FetchAll(), 12);
                var leader = cluster.Bystander();
                cluster.Machine(leader).Pause(pause);
                for (var pending = "abc"; pending.Length > 0; attempts++)
                {
                    pending = await SendAsync(client, leader, pending);
                    await cluster.PassAsync(0.1);
                }

                await cluster.PassAsync(3);
                log = (await client.CallAsync(FetchAll(), 12)).Outcomes()[leader - 1];
            }
        );
        return (log, attempts);
    }

    /// <summary>Sends one batch per value and returns the failed values. A ListOffsets request keeps later batches in the socket.</summary>
    private static async Task<string> SendAsync(TestConnection client, int leader, string values)
    {
        var blocker = new ListOffsetsRequest
        {
            ReplicaId = -1,
            Topics = [new() { Name = Topic, Partitions = [new() { PartitionIndex = leader - 1, Timestamp = -2 }] }],
        };
        foreach (var value in values)
        {
            await client.SendAsync(ProduceTo(leader, value), 12);
            await client.SendAsync(blocker, 7);
        }

        var failed = new List<char>();
        foreach (var value in values)
        {
            if ((await client.ReceiveAsync<ProduceResponse>()).Errors() is not [ErrorCode.None])
                failed.Add(value);
            await client.ReceiveAsync<ListOffsetsResponse>();
        }

        return string.Concat(failed);
    }

    private static ProduceRequest ProduceTo(int leader, char value) => ProduceTo(leader, Batches.Of($"{value}"));

    private static ProduceRequest ProduceTo(int leader, byte[] batch)
    {
        var request = ProduceAll(batch, acks: 1);
        request.TopicData[0].PartitionData.RemoveAll(one => one.Index != leader - 1);
        return request;
    }
}
