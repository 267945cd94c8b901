using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Configuration;
using LogCluster.Node.Runtime;
using LogCluster.Protocol;

namespace LogCluster.Broker.Tests.Failures;

/// <summary>A request costs in proportion to its size. The fuzzer's <c>CostCheck</c> searches all APIs for further cases.</summary>
public sealed class RequestCostTests
{
    [Fact]
    public void A_request_with_more_entries_than_the_memory_allows_closes_its_connection()
    {
        using var broker = new TestBroker();
        broker.Run(async connection =>
        {
            var topic = new OffsetFetchRequest.OffsetFetchRequestTopic { Name = "t", PartitionIndexes = [.. Enumerable.Range(0, 800_000)] };
            await connection.SendAsync(new OffsetFetchRequest { GroupId = "g", Topics = [topic, topic, topic] }, 7);
            Assert.Null(await connection.ReceiveRawAsync());
        });
        Assert.Single(broker.Log, entry => entry.EventId == EventIds.InvalidFrame);
    }

    [Fact]
    public void The_largest_request_fits_the_budget_of_a_large_machine()
    {
        var budgets = new NodeBudgets(NodeConfig.Of(), heapBytes: 64L << 30);
        Assert.Equal(budgets.ClientRequests.LimitBytes, (long)budgets.RequestEntriesMax * BudgetedWait.PartitionBytes);
    }

    [Fact]
    public void Denied_repetitions_get_only_a_few_results()
    {
        using var cluster = TestCluster.Combined(1, AclRequests.Open);
        cluster.Run(1, async connection =>
        {
            await connection.AddAclsAsync(AclRequests.Allow(AclOperation.All, Resource.Topic("t"), "other"));
            var request = new DescribeProducersRequest { Topics = [new() { Name = "t", PartitionIndexes = Many(0) }] };
            var results = (await connection.CallAsync(request, 0)).Topics[0].Partitions;
            Assert.Equal(Enumerable.Repeat(ErrorCode.TopicAuthorizationFailed, 5), results.Select(result => result.ErrorCode));
        });
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void The_entries_of_a_waiting_fetch_stay_in_a_budget_until_its_response(bool areForgotten)
    {
        using var broker = new TestBroker();
        broker.Run(async connection =>
        {
            await connection.CreateTopicAsync("t");
            var request = Requests.Fetch(12, "t", Uuid.Zero, 0);
            (request.MaxWaitMs, request.SessionEpoch) = (5_000, -1);
            if (areForgotten)
                request.ForgottenTopicsData = Many(new FetchRequest.ForgottenTopic { Topic = "u" });
            else
                request.Topics[0].Partitions = Many(request.Topics[0].Partitions[0]);
            var budgets = broker.Node.Budgets!;
            var fetching = connection.CallAsync(request, 12);
            await broker.Delay(TimeSpan.FromSeconds(2));
            Assert.InRange(budgets.Waiting.UsedBytes, 1_000 * BudgetedWait.PartitionBytes, 1_200 * BudgetedWait.PartitionBytes);
            Assert.Equal(0, budgets.ClientRequests.UsedBytes);

            Assert.Equal(areForgotten ? 1 : 5, (await fetching).Responses[0].Partitions.Count);
            Assert.Equal((0, 0), (budgets.Waiting.UsedBytes, budgets.ClientRequests.UsedBytes));
        });
    }

    [Fact]
    public void A_join_whose_entries_do_not_fit_the_budget_does_not_wait()
    {
        using var broker = new TestBroker();
        broker.Run(async connection =>
        {
            await connection.FindCoordinatorAsync("g");
            await broker.Delay(TimeSpan.FromSeconds(5));
            var waiting = broker.Node.Budgets!.Waiting;
            var request = new JoinGroupRequest
            {
                GroupId = "g",
                SessionTimeoutMs = 10_000,
                ProtocolType = "other",
                Protocols = Many(new JoinGroupRequest.JoinGroupRequestProtocol { Name = "p" }),
            };
            waiting.Charge(waiting.LimitBytes);
            Assert.Equal(ErrorCode.CoordinatorLoadInProgress, (await connection.CallAsync(request, 4)).ErrorCode);
            waiting.Release(waiting.LimitBytes);
            Assert.Equal(ErrorCode.MemberIdRequired, (await connection.CallAsync(request, 4)).ErrorCode);
        });
    }

    [Fact]
    public void A_very_long_name_may_have_only_a_few_entries_under_it() =>
        WithTopic(async connection =>
        {
            var request = new OffsetFetchRequest { GroupId = new('g', 30_000), Topics = [new() { Name = "t", PartitionIndexes = [0, 1] }] };
            await connection.CallAsync(request, 7);
            request.Topics[0].PartitionIndexes = [.. Enumerable.Range(0, 1_000)];
            await connection.SendAsync(request, 7);
            Assert.Null(await connection.ReceiveRawAsync());
        });

    [Fact]
    public void Invented_groups_cannot_swell_a_description_of_settings() =>
        WithTopic(async connection =>
        {
            var groups = Enumerable
                .Range(0, 5_000)
                .Select(number => new DescribeConfigsRequest.DescribeConfigsResource { ResourceType = 32, ResourceName = $"{number}" });
            var results = (await connection.CallAsync(new DescribeConfigsRequest { Resources = [.. groups] }, 4)).Results;
            Assert.Equal((ErrorCode.None, ErrorCode.InvalidRequest), (results[1_000].ErrorCode, results[^1].ErrorCode));
        });

    [Fact]
    public void What_a_read_names_a_thousand_times_gets_only_a_few_results() =>
        WithTopic(async connection =>
        {
            var configs = new DescribeConfigsRequest
            {
                Resources = Many(new DescribeConfigsRequest.DescribeConfigsResource { ResourceType = 2, ResourceName = "t" }),
            };
            configs.Resources.Add(new() { ResourceType = 2, ResourceName = "u" });
            Assert.Equal(
                ["t", "t", "t", "t", "t", "u"],
                (await connection.CallAsync(configs, 4)).Results.Select(result => result.ResourceName)
            );

            var groups = new OffsetFetchRequest
            {
                Groups = Many(new OffsetFetchRequest.OffsetFetchRequestGroup { GroupId = "g", Topics = null }),
            };
            Assert.Equal(5, (await connection.CallAsync(groups, 9)).Groups.Count);

            var offsets = new OffsetFetchRequest { GroupId = "g", Topics = [new() { Name = "t", PartitionIndexes = Many(0) }] };
            Assert.InRange((await connection.CallAsync(offsets, 7)).Topics[0].Partitions.Count, 1, 5);

            var times = new ListOffsetsRequest
            {
                Topics = Many(new ListOffsetsRequest.ListOffsetsTopic { Name = "t", Partitions = [new()] }),
            };
            Assert.Equal(5, (await connection.CallAsync(times, 9)).Topics.Sum(topic => topic.Partitions.Count));
        });

    [Fact]
    public void The_searches_for_first_records_in_one_request_share_a_limit() =>
        WithTopic(async connection =>
        {
            const int Aborted = 3_000;
            var producer = await connection.InitAsync("x");
            for (var sequence = 0; sequence < Aborted; sequence++)
                await connection.CallAsync(TransactionRequests.Produce(12, producer, "t", Uuid.Zero, "v", sequence), 12);
            await connection.CallAsync(TransactionRequests.End(producer, isCommit: false), 5);
            while (await connection.StateAsync("x") != "CompleteAbort") { }
            await connection.ProduceAsync("t", Batches.Of("a"));

            // Ascending offsets, as a coordinator sends them, pass each batch once.
            Assert.Equal(100, await CountFoundAsync(Enumerable.Range(0, 100)));
            Assert.Equal(3, await CountFoundAsync(Enumerable.Range(0, 100).Reverse()));

            async Task<int> CountFoundAsync(IEnumerable<int> offsets)
            {
                var partitions = offsets.Select(offset => new ListOffsetsRequest.ListOffsetsPartition { FromOffset = offset });
                var response = await connection.CallAsync(
                    new ListOffsetsRequest { Topics = [new() { Name = "t", Partitions = [.. partitions] }] },
                    9
                );
                return response.Topics[0].Partitions.Count(found => found.Offset == Aborted + 1 && found.Timestamp > 0);
            }
        });

    private static List<T> Many<T>(T entry) => [.. Enumerable.Repeat(entry, 1_000)];

    private static void WithTopic(Func<TestConnection, Task> test)
    {
        using var broker = new TestBroker();
        broker.Run(async connection =>
        {
            await connection.CreateTopicAsync("t");
            await connection.FindCoordinatorAsync("g");
            await test(connection);
        });
    }
}
