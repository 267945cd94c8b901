using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.RocketMq.Wire;
using static LogCluster.Simulation.RocketMq.RocketMqClient;

namespace LogCluster.Broker.Tests.RocketMq;

/// <summary>Delays, retries, half messages, filters, and records that Kafka clients have written.</summary>
public sealed class DeliveryTests : IDisposable
{
    private const string Waits = "suspendTimeoutMillis=15000";

    private readonly TestBroker _broker = new(Listener);

    public void Dispose() => _broker.Dispose();

    [Fact]
    public void Properties_that_an_exchange_would_interpret_survive_a_delay_a_restart_and_a_retry()
    {
        var properties = $"x-action=cancel x-delay-ms=soon x-partition=0 rocketmq-fields=1 {new string('n', 300)}=long";
        _broker.RunRocketMq(client => client.SendAsync("t", "m", $"{properties} DELAY=3", queue: 1));
        _broker.Kill();
        _broker.Start();
        _broker.RunRocketMq(async client =>
        {
            Assert.Equal(["m"], BodiesOf(await client.PullAsync("g", "t", 0, $"queueId=1 {Waits}")));
            await client
                .CallAsync(RequestCode.SendBack, $"group=g originTopic=t offset={new PhysicalOffset(false, 1, 0).Value}")
                .ExpectAsync();
            var retried = Assert.Single(MessagesOf(await client.PullAsync("g", "%RETRY%g", 0, Waits)));
            Assert.StartsWith(
                properties,
                string.Join(' ', retried.Properties.Select(one => $"{one.Key}={one.Value}")),
                StringComparison.Ordinal
            );
            Assert.Equal((1, "t"), (retried.Attempts, retried["RETRY_TOPIC"]));
            await client
                .CallAsync(RequestCode.SendBack, $"group=g originTopic=t offset={new PhysicalOffset(true, 0, 0).Value} maxReconsumeTimes=1")
                .ExpectAsync();
            Assert.Equal(2, Assert.Single(MessagesOf(await client.PullAsync("g", "%DLQ%g", 0))).Attempts);
        });
    }

    [Theory]
    [InlineData(true, 0, 97, false)]
    [InlineData(false, 4_095, 1_000_000_000_001, false)]
    [InlineData(false, 16_382, 1, true)]
    [InlineData(true, 1, (1L << 48) - 1, true)]
    public void Usual_positions_are_exact_in_JavaScript(bool isRetry, int queue, long offset, bool isRounded)
    {
        var position = new PhysicalOffset(isRetry, queue, offset);
        Assert.Equal(position, PhysicalOffset.From(position.Value));
        Assert.Equal((isRounded, isRounded), (position.MayBeRounded, (long)(double)position.Value != position.Value));
    }

    [Fact]
    public void A_retry_topic_applies_timers_and_rejects_half_messages() =>
        _broker.RunRocketMq(async client =>
        {
            await client.CallAsync(SendOf("%RETRY%g", "half", "TRAN_MSG=true")).ExpectAsync(ResponseCode.NotSupported, "transactional");
            await client.SendAsync("%RETRY%g", "timed", "TIMER_DELAY_SEC=8");
            var ofOldClient = SendOf("%RETRY%g", "retried", "TRAN_MSG=true DELAY=1");
            ofOldClient["j"] = "1";
            await client.CallAsync(ofOldClient).ExpectAsync();
            Assert.Equal(["retried"], BodiesOf(await client.PullAsync("g", "%RETRY%g", 0, Waits)));
            Assert.Equal(["timed"], BodiesOf(await client.PullAsync("g", "%RETRY%g", 1, Waits)));
        });

    [Theory]
    [InlineData("'consumeBroadcastEnable':false,'consumeFromMinEnable':false,'groupRetryPolicy':{'type':'CUSTOMIZED'}", "")]
    [InlineData("'consumeBroadcastEnable':true,'groupRetryPolicy':null", "")]
    [InlineData("'groupRetryPolicy':{'type':'EXPONENTIAL'}", "groupRetryPolicy")]
    [InlineData("'groupRetryPolicy':{'type':'CUSTOMIZED','customizedRetryPolicy':{'next':[1000]}}", "groupRetryPolicy")]
    [InlineData("'consumeTimeoutMinute':15,'brokerId':0,'notifyConsumerIdsChangedEnable':true,'consumeMessageOrderly':false", "")]
    [InlineData("'consumeTimeoutMinute':30", "consumeTimeoutMinute")]
    [InlineData("'notifyConsumerIdsChangedEnable':false", "notifyConsumerIdsChangedEnable")]
    [InlineData("'brokerId':1", "brokerId")]
    [InlineData("'whichBrokerWhenConsumeSlowly':2", "whichBrokerWhenConsumeSlowly")]
    [InlineData("'GroupSysFlag':1", "groupSysFlag")]
    public void A_group_accepts_only_default_settings(string settings, string rejected) =>
        _broker.RunRocketMq(client =>
            client
                .CallAsync((RequestCode)200, "", $"{{'groupName':'g',{settings}}}".Replace('\'', '"'))
                .ExpectAsync(rejected == "" ? ResponseCode.Success : ResponseCode.NotSupported, rejected)
        );

    [Fact]
    public void A_broadcasting_consumer_pulls_only_while_its_group_allows_it() =>
        _broker.RunRocketMq(async client =>
        {
            const string Member = """{"clientID":"c","consumerDataSet":[{"groupName":"g","messageModel":"BROADCASTING"}]}""";
            await client.SendAsync("t", "m");
            await client.CallAsync((RequestCode)200, "", """{"groupName":"g","consumeBroadcastEnable":false}""").ExpectAsync();
            await client.CallAsync(RequestCode.Heartbeat, "", Member).ExpectAsync();
            await client.PullAsync("g", "t", 0).ExpectAsync(ResponseCode.NoPermission, "rocketmq.broadcast.enable");
            await client.CallAsync((RequestCode)200, "", """{"groupName":"g","consumeBroadcastEnable":true}""").ExpectAsync();
            Assert.Equal(["m"], BodiesOf(await client.PullAsync("g", "t", 0)));
        });

    [Fact]
    public void A_group_stores_the_settings_of_its_gRPC_consumers() =>
        _broker.RunRocketMq(async client =>
        {
            await client
                .CallAsync((RequestCode)200, "", """{"groupName":"g","retryMaxTimes":3,"consumeMessageOrderly":true}""")
                .ExpectAsync();
            var config = await client.CallAsync((RequestCode)352, "group=g");
            Assert.EndsWith(
                "\"retryMaxTimes\":3,\"consumeMessageOrderly\":true}",
                System.Text.Encoding.UTF8.GetString(config.Body.Span),
                StringComparison.Ordinal
            );
        });

    [Fact]
    public void A_filter_that_exceeds_its_work_limit_fails_at_that_message_and_skips_nothing() =>
        _broker.RunRocketMq(async client =>
        {
            await client.SendAsync("t", "short", "a=b");
            await client.SendAsync("t", "long", $"a={new string('a', 31_000)}b");
            var first = await client.PullAsync("g", "t", 0, FilterOf(searches: 200));
            Assert.Equal(("short", "1"), (Assert.Single(BodiesOf(first)), first["nextBeginOffset"]));
            await client.PullAsync("g", "t", 1, FilterOf(searches: 200)).ExpectAsync(ResponseCode.SystemError, "too expensive");
            Assert.Equal(["long"], BodiesOf(await client.PullAsync("g", "t", 1, FilterOf(searches: 100))));

            static string FilterOf(int searches) =>
                $"expressionType=SQL92 subscription={string.Join("AND", Enumerable.Repeat("(a\tCONTAINS'b')", searches))}";
        });

    [Fact]
    public void A_send_back_for_another_message_id_stores_nothing() =>
        _broker.RunRocketMq(async client =>
        {
            await client.SendAsync("t", "m", "UNIQ_KEY=new");
            await client
                .CallAsync(RequestCode.SendBack, "group=g originTopic=t offset=0 originMsgId=old")
                .ExpectAsync(ResponseCode.NotFound);
        });

    [Fact]
    public void A_retry_has_the_original_message_although_the_listener_has_forwarded_it() =>
        _broker.RunRocketMq(async client =>
        {
            await client.SendAsync("t", "original", "UNIQ_KEY=id");
            await client.SendAsync("other", "changed", "UNIQ_KEY=id");
            await client.HeartbeatAsync("g", "t").ExpectAsync();
            await client.CallAsync(RequestCode.SendBack, "group=g originTopic=other offset=0 originMsgId=id").ExpectAsync();
            Assert.Equal(["original"], BodiesOf(await client.PullAsync("g", "%RETRY%g", 0, $"subscription=none {Waits}")));
            await client.PullAsync("observers", "%RETRY%g", 0, "subscription=none").ExpectAsync(ResponseCode.PullAgain);
        });

    [Fact]
    public void A_delay_or_a_transaction_in_the_wrong_place_is_rejected() =>
        _broker.RunRocketMq(async client =>
        {
            var (flagged, batch) = (SendOf("t", "m"), SendOf("t", $"\0\0\0\u0017{new string('\0', 15)}\u0001m\0\0", "DELAY=1"));
            (flagged["f"], batch["m"]) = ("4", "true");
            await client.CallAsync(flagged).ExpectAsync(ResponseCode.InvalidParameter, "TRAN_MSG");
            await client.CallAsync(batch).ExpectAsync(ResponseCode.NotSupported, "in a batch");
        });

    [Fact]
    public void A_delivered_message_has_its_delay_level_but_no_relative_timer() =>
        _broker.RunRocketMq(async client =>
        {
            await client.SendAsync("t", "m", "DELAY=1 TIMER_DELAY_SEC=5");
            var message = Assert.Single(MessagesOf(await client.PullAsync("g", "t", 0, Waits)));
            Assert.Equal(("1", null), (message["DELAY"], message["TIMER_DELAY_SEC"]));
        });

    [Fact]
    public void The_reply_timeout_of_the_Go_client_is_in_seconds() =>
        _broker.RunRocketMq(async client =>
        {
            const string Properties = @"REPLY_TO_CLIENT\u0001go\u0002CORRELATION_ID\u00011\u0002TTL\u00018";
            const string Fields = $$"""{"a":"p","b":"t","d":"1","e":"0","f":"0","g":"1","i":"{{Properties}}"}""";
            foreach (var code in new[] { RequestCode.SendV2, RequestCode.SendReplyV2 })
            {
                await client.CallRawAsync($$"""{"code":{{(int)code}},"language":"GO","extFields":{{Fields}}}""", "m").ExpectAsync();
                await _broker.Delay(TimeSpan.FromSeconds(7));
            }
        });

    [Fact]
    public void Equal_half_messages_are_decided_separately_and_the_first_decision_wins() =>
        _broker.RunRocketMq(async client =>
        {
            const string Half = "TRAN_MSG=true UNIQ_KEY=same";
            var (yes, no) = (await client.SendAsync("t", "yes", Half), await client.SendAsync("t", "yes", Half));
            foreach (var (half, commits) in new[] { (no, false), (no, true), (yes, true), (yes, true), (yes, false) })
                await client.EndAsync(half, commits).ExpectAsync();
            await _broker.Delay(TimeSpan.FromSeconds(40));
            Assert.Equal(["yes"], BodiesOf(await client.PullAsync("g", "t", 0)));
            Assert.Empty(client.Pushed);
        });

    [Fact]
    public void Kafka_clients_cannot_change_an_exchange_and_it_is_deleted_with_its_topic() =>
        _broker.RunRocketMq(async client =>
        {
            const string Exchange = "t.rmq.delayed";
            await client.SendAsync("t", "old", "DELAY=2");
            using var kafka = await _broker.ConnectAsync();
            Assert.Equal(ErrorCode.InvalidRecord, await ProduceAsync(kafka, Exchange, count: 1));
            var change = new IncrementalAlterConfigsRequest
            {
                Resources =
                [
                    new()
                    {
                        ResourceType = 2,
                        ResourceName = Exchange,
                        Configs = [new() { Name = "exchange.bindings", Value = "other" }],
                    },
                ],
            };
            Assert.Equal(ErrorCode.InvalidConfig, (await kafka.CallAsync(change, 1)).Responses[0].ErrorCode);
            change.Resources[0].Configs = [new() { Name = "rocketmq.managed", Value = "false" }];
            Assert.Equal(ErrorCode.InvalidConfig, (await kafka.CallAsync(change, 1)).Responses[0].ErrorCode);
            Assert.Equal(
                [ErrorCode.PolicyViolation, ErrorCode.None, ErrorCode.UnknownTopicOrPartition],
                [await DeleteAsync(Exchange), await DeleteAsync("t"), await DeleteAsync(Exchange)]
            );

            async Task<ErrorCode> DeleteAsync(string topic) =>
                (await kafka.CallAsync(new DeleteTopicsRequest { TopicNames = [topic] }, 5)).Responses[0].ErrorCode;
        });

    [Fact]
    public void A_delayed_message_is_rejected_if_its_topic_would_reject_it_and_no_client_can_take_the_exchange_name() =>
        _broker.RunRocketMq(async client =>
        {
            using var kafka = await _broker.ConnectAsync();
            var request = new CreateTopicsRequest();
            foreach (var name in new[] { "t", "t.rmq.delayed", "t_rmq_delayed" })
                request.Topics.Add(
                    new()
                    {
                        Name = name,
                        NumPartitions = 1,
                        ReplicationFactor = 1,
                        Configs = [new() { Name = "cleanup.policy", Value = "compact" }],
                    }
                );
            Assert.Equal(2, (await kafka.CallAsync(request, 7)).Topics.Count(topic => topic.ErrorCode == ErrorCode.InvalidTopicException));
            await client.CallAsync(SendOf("t", "m", "DELAY=1")).ExpectAsync(ResponseCode.MessageIllegal, "key");
            await client.CallAsync(SendOf("t", "m", "DELAY=1 KEYS=k")).ExpectAsync();
            var sends = await Task.WhenAll(
                Enumerable.Range(0, 6).Select(index => client.CallAsync(SendOf("t", "m", index == 3 ? "" : "KEYS=k")))
            );
            Assert.Equal([0, 0, 0, 13, 0, 0], sends.Select(response => response.Code));
        });

    [Fact]
    public void A_large_compressed_Kafka_batch_is_pulled_in_order_with_its_keys_and_text_headers() =>
        _broker.RunRocketMq(async client =>
        {
            const int Count = 8_000;
            await client.CallAsync(RequestCode.UpdateTopic, "topic=shop%t readQueueNums=1 writeQueueNums=1 perm=6").ExpectAsync();
            using var kafka = await _broker.ConnectAsync();
            Assert.Equal(ErrorCode.None, await ProduceAsync(kafka, "shop.t", Count));
            var messages = MessagesOf(await client.PullAsync("g", "shop%t", 0, "maxMsgNums=50"));
            Assert.Equal(32, messages.Count);
            while (messages.Count < Count)
                messages.AddRange(MessagesOf(await client.PullAsync("g", "shop%t", messages.Count).ExpectAsync()));
            Assert.Equal(Enumerable.Range(0, Count).Select(number => $"{number}"), messages.Select(message => message["n"]));
            Assert.Equal(["n", "KEYS", "UNIQ_KEY"], messages[0].Properties.Keys);
            var found = await client.CallAsync(RequestCode.QueryMessage, $"topic=shop%t maxNum=32 key={messages[17]["UNIQ_KEY"]}");
            Assert.Equal(17, Assert.Single(MessagesOf(found)).Offset);
        });

    [Theory]
    [InlineData("n > 9", 0)]
    [InlineData("n BETWEEN 9.5 AND 10 AND ok = TRUE", 0)]
    [InlineData("TAGS STARTSWITH 're' AND TAGS NOT CONTAINS 'x' AND TAGS ENDSWITH 'd'", 0)]
    [InlineData("NOT TAGS > 1", 20)]
    [InlineData("missing <> 'a'", 20)]
    [InlineData("TAGS LIKE 'r%'", 23)]
    [InlineData("n + 1 = 11", 23)]
    public void SQL92_has_the_conversions_and_operators_of_RocketMQ(string expression, int expected) =>
        _broker.RunRocketMq(async client =>
        {
            await client.SendAsync("t", "m", "TAGS=red n=10 ok=true");
            await client
                .PullAsync("g", "t", 0, $"expressionType=SQL92 subscription={expression.Replace(' ', '\t')}")
                .ExpectAsync((ResponseCode)expected);
        });

    private async Task<ErrorCode> ProduceAsync(TestConnection kafka, string topic, int count)
    {
        using var batch = new RecordBatchBuilder { Codec = CompressionCodec.Gzip };
        for (var number = 0; number < count; number++)
            batch.Append(
                _broker.ClientTime.WallClockMs(),
                "key"u8,
                new byte[100],
                [RecordHeader.OfText("n", $"{number}"), RecordHeader.Of("binary", [0, 1])]
            );
        var request = new ProduceRequest
        {
            Acks = -1,
            TimeoutMs = 1_000,
            TopicData = [new() { Name = topic, PartitionData = [new() { Records = new(batch.Build()) }] }],
        };
        return (await kafka.CallAsync(request, 9)).Responses[0].PartitionResponses[0].ErrorCode;
    }
}
