using LogCluster.Broker.Tests.Support;
using LogCluster.RocketMq.Wire;
using LogCluster.Simulation.RocketMq;
using static LogCluster.Simulation.RocketMq.RocketMqClient;

namespace LogCluster.Broker.Tests.RocketMq;

/// <summary>The rows of the table of client reactions in the README of LogCluster.RocketMq.</summary>
public sealed class ClientReactionTests : IDisposable
{
    private const string CppPush = "suspendTimeoutMillis=15000";

    private readonly TestBroker _broker = new(RocketMqRequests.Signed);

    public ClientReactionTests() => Run("JAVA", async client =>
        {
            foreach (var body in "abcd")
                await client.SendAsync("t", $"{body}");
        });

    public void Dispose() => _broker.Dispose();

    [Theory]
    [InlineData("10 11 15 29 30 31 34 41 42 105 208", "error", "error", "error", "error")]
    [InlineData("14", "timeout", "error", "offset -2", "error")]
    [InlineData("36", "error", "timeout", "error", "timeout")]
    [InlineData("38", "error", "timeout", "error", "error")]
    [InlineData("17 215 216", "error", "timeout", "error", "error")]
    [InlineData("222", "error", "error", "error", "timeout")]
    public void Each_client_gets_a_failure_that_it_recognizes(string codes, string java, string go, string cpp, string dotNet) =>
        _broker.RunRocketMq(
            async denied =>
            {
                const string Fields =
                    "topic=t consumerGroup=g group=g queueId=0 queueOffset=0 offset=0 commitOffset=0 sysFlag=4 timestamp=0 "
                    + "readQueueNums=2 writeQueueNums=2 perm=6";
                const string Body = """{"clientId":"c","consumerGroup":"g","consumerDataSet":[{"groupName":"g"}]}""";
                denied.Timeout = TimeSpan.FromSeconds(3);
                foreach (var code in codes.Split(' ').Select(Enum.Parse<RequestCode>))
                {
                    foreach (var (language, expected) in new[] { ("JAVA", java), ("GO", go), ("CPP", cpp), ("DOTNET", dotNet) })
                    {
                        denied.Language = language;
                        Assert.Equal(
                            (code, language, expected),
                            (code, language, await OutcomeOfAsync(denied.CallAsync(code, Fields, Body)))
                        );
                    }
                }
            },
            "shop"
        );

    [Fact]
    public void The_Go_client_gets_no_response_to_a_send_back_until_its_message_is_stored()
    {
        using var cluster = TestCluster.Combined(3, Listener, ("default.replication.factor", "1"));
        var (leader, other) = (0, 0);
        cluster.Run(async () =>
        {
            using var client = await cluster.OpenRocketMqAsync(1);
            await client.SendAsync("t", "m");
            leader = cluster.Image.FindTopic("t")!.Partitions[0].Leader.Value;
            other = (leader % 3) + 1;
        });
        cluster.Kill(leader);
        cluster.Run(async () => Assert.Equal("timeout", await SendBackAsync()));
        cluster.Start(leader);
        cluster.Run(async () =>
        {
            await cluster.Delay(TimeSpan.FromSeconds(15));
            Assert.Equal("success", await SendBackAsync());
            using var client = await cluster.OpenRocketMqAsync(other);
            Assert.Equal(["m"], BodiesOf(await client.PullAsync("g", "%DLQ%g", 0)));
        });

        async Task<string> SendBackAsync()
        {
            using var client = await cluster.OpenRocketMqAsync(other);
            client.Language = "GO";
            return await OutcomeOfAsync(client.CallAsync(RequestCode.SendBack, "group=g originTopic=t offset=0 delayLevel=-1"));
        }
    }

    [Theory]
    [InlineData(true, 4)]
    [InlineData(false, 4)]
    [InlineData(true, 0)]
    public void A_Cpp_push_consumer_that_has_guessed_its_offset_moves_to_the_committed_one(bool hasHeartbeat, long guessed)
    {
        Run("JAVA", client => client.CommitAsync("g", "t", 1));
        Run("CPP", async client =>
        {
            if (hasHeartbeat)
                await client.SubscribeAsync("g", "t");
            Assert.Equal(1, await MovedToAsync(client.PullAsync("g", "t", guessed, CppPush)));
            Assert.Equal(["b", "c"], BodiesOf(await client.PullAsync("g", "t", 1, $"{CppPush} maxMsgNums=2")));
            Assert.Equal(["d"], BodiesOf(await client.PullAsync("g", "t", 3, CppPush)));
        });
    }

    [Theory]
    [InlineData("'consumeType':'CONSUME_ACTIVELY'")]
    [InlineData("'consumeType':'CONSUME_PASSIVELY','messageModel':'BROADCASTING'")]
    public void A_Cpp_consumer_with_its_own_offsets_may_start_anywhere(string settings)
    {
        Run("JAVA", client => client.CommitAsync("g", "t", 1));
        Run("CPP", async client =>
        {
            await client.SubscribeAsync("g", "t", "*", settings);
            Assert.Equal(["d"], BodiesOf(await client.PullAsync("g", "t", 3, CppPush)));
        });
    }

    [Fact]
    public void A_broadcasting_Cpp_consumer_retains_its_position_on_a_new_connection() =>
        Run("CPP", async client => Assert.Equal(["d"], BodiesOf(await client.PullAsync("g", "t", 3, CppPush))));

    [Fact]
    public void A_NewLife_consumer_whose_offset_query_has_failed_moves_to_the_committed_offset() => Run("DOTNET", async client =>
        {
            await client.CommitAsync("g", "t", 2);
            Assert.Equal(2, await MovedToAsync(client.PullAsync("g", "t", -1)));
        });

    [Theory]
    [InlineData("JAVA", 4, 1)]
    [InlineData("GO", 4, 1)]
    [InlineData("DOTNET", 4, 1)]
    [InlineData("CPP", 4, 1)]
    [InlineData("CPP", 1, 2)]
    public void Each_client_follows_a_reset_and_its_former_position_is_not_committed(string language, long former, long reset) =>
        Run(language, async client =>
        {
            await client.SubscribeAsync("g", "t");
            await client.CommitAsync("g", "t", former);
            await client.CallAsync(RequestCode.ResetOffsets, $"group=g topic=t queueId=0 offset={reset}").ExpectAsync();
            await _broker.Delay(TimeSpan.FromSeconds(2));
            Assert.Equal(reset, await MovedToAsync(PullAsync(former, former)));

            var retained = language == "CPP" ? former : reset;
            await PullAsync(reset, retained).ExpectAsync();
            await PullAsync(reset + 1, retained).ExpectAsync();
            await client.CommitAsync("g", "t", retained);
            Assert.Equal(reset, await client.CommittedAsync("g", "t"));
            await client.CommitAsync("g", "t", reset + 1);
            Assert.Equal(reset + 1, await client.CommittedAsync("g", "t"));

            Task<Command> PullAsync(long offset, long committed) =>
                client.PullAsync("g", "t", offset, $"maxMsgNums=1 sysFlag={(language == "DOTNET" ? 6 : 7)} commitOffset={committed}");
        });

    [Fact]
    public void A_Cpp_consumer_continues_in_a_recreated_topic_without_committing_its_former_position() => Run("CPP", async client =>
        {
            const string Retained = "sysFlag=7 commitOffset=3";
            await client.PullAsync("g", "t", 3, Retained).ExpectAsync();
            await client.CallAsync(RequestCode.DeleteTopic, "topic=t").ExpectAsync();
            await client.SendAsync("t", "new");
            Assert.Equal(0, await MovedToAsync(client.PullAsync("g", "t", 4, Retained)));
            Assert.Equal(["new"], BodiesOf(await client.PullAsync("g", "t", 0, Retained)));
            await client.CommitAsync("g", "t", 3);
            Assert.Equal(-1, await client.CommittedAsync("g", "t"));
        });

    private static async Task<long> MovedToAsync(Task<Command> pull) =>
        (await pull.ExpectAsync(ResponseCode.OffsetMoved)).Long("nextBeginOffset");

    private static async Task<string> OutcomeOfAsync(Task<Command> call)
    {
        try
        {
            var response = await call;
            return response.Code != 0 ? "error"
                : response.Optional("offset") is { } offset ? $"offset {offset}"
                : "success";
        }
        catch (IOException)
        {
            return "timeout";
        }
    }

    private void Run(string language, Func<RocketMqClient, Task> scenario) =>
        _broker.RunRocketMq(
            client =>
            {
                client.Language = language;
                return scenario(client);
            },
            "admin"
        );
}
