using System.IO.Compression;
using System.Text;
using LogCluster.Broker.Tests.Support;
using LogCluster.RocketMq.Wire;
using static LogCluster.Simulation.RocketMq.RocketMqClient;

namespace LogCluster.Broker.Tests.RocketMq;

/// <summary>Literal frames in which the Go, C++ and older Java clients differ from Java 5, and invalid input.</summary>
public sealed class DialectTests : IDisposable
{
    private readonly TestBroker _broker = new(Listener);

    public void Dispose() => _broker.Dispose();

    [Fact]
    public void The_Cpp_client_sends_unquoted_numbers_ordinals_and_a_send_back_without_a_topic() =>
        _broker.RunRocketMq(async client =>
        {
            const string Send = """
                {"code":10,"language":"CPP","remark":"","extFields":{"producerGroup":"p","topic":"t","queueId":0,"sysFlag":0,"batch":"0",
                 "bornTimestamp":"1","flag":7,"unitMode":false,"properties":"TAGS\u0001red\u0002"}}
                """;
            const string Members = """
                {"clientID":"cpp","producerDataSet":null,"consumerDataSet":[{"groupName":"g","consumeType":1,"messageModel":1,
                 "consumeFromWhere":4,"subscriptionDataSet":[{"topic":"t","subString":"red","subVersion":"1"}]}]}
                """;
            await client.CallRawAsync(Send + "\n", "m").ExpectAsync();
            await client.PullAsync("g", "t", 0, "sysFlag=0").ExpectAsync(ResponseCode.NoSubscription);
            await client.CallRawAsync("""{"code":34,"language":"CPP","extFields":null}""", Members).ExpectAsync();
            Assert.Equal(7, Assert.Single(MessagesOf(await client.PullAsync("g", "t", 0, "sysFlag=0"))).Flag);
            var group = JsonOf(await client.CallAsync(RequestCode.GetConsumerConnections, "consumerGroup=g"));
            Assert.Equal(
                "CPP CONSUME_PASSIVELY CLUSTERING",
                $"{group["connectionSet"]![0]!["language"]} {group["consumeType"]} {group["messageModel"]}"
            );
            await client.CallRawAsync("""{"code":36,"extFields":{"group":"g","delayLevel":-1,"offset":"0"}}""").ExpectAsync();
            Assert.Equal(["m"], BodiesOf(await client.PullAsync("g", "%DLQ%g", 0)));
        });

    [Fact]
    public void The_Go_client_sends_a_mixed_case_model_and_batches_with_long_field_names() =>
        _broker.RunRocketMq(async client =>
        {
            const string Members = """{"clientID":"go","consumerDataSet":[{"groupName":"g","messageModel":"BroadCasting"}]}""";
            await client.CallRawAsync("""{"code":34,"language":"GO"}""", Members).ExpectAsync();
            Assert.Equal(
                "BROADCASTING",
                $"{JsonOf(await client.CallAsync(RequestCode.GetConsumerConnections, "consumerGroup=g"))["messageModel"]}"
            );
            var entry = new string('\0', 19) + "\u0001m\0\0";
            var send = RequestOf(RequestCode.Send, "topic=t queueId=0 sysFlag=0 bornTimestamp=1 batch=true", entry + entry);
            send.IsBinary = true;
            Assert.True((await client.CallAsync(send).ExpectAsync()).IsBinary);
            Assert.Equal(["m", "m"], BodiesOf(await client.PullAsync("g", "t", 0)));
        });

    [Fact]
    public void Names_match_in_any_case_and_a_missing_number_is_zero() =>
        _broker.RunRocketMq(async client =>
        {
            const string Members = """
                {"ClientID":"net","ConsumerDataSet":[{"GroupName":"g","SubscriptionDataSet":[{"Topic":"t","SubString":"red"}]}]}
                """;
            const string Lock = """{"ClientId":"net","ConsumerGroup":"g","MqSet":[{"Topic":"t"},{"topic":"t","queueId":"1"}]}""";
            await client.SendAsync("t", "blue", "TAGS=blue");
            await client.SendAsync("t", "red", "TAGS=red");
            await client.CallRawAsync("""{"Code":34,"Language":"DotNet"}""", Members).ExpectAsync();
            var group = JsonOf(await client.CallRawAsync("""{"Code":203,"ExtFields":{"ConsumerGroup":"g"}}"""));
            Assert.Equal("net DOTNET", $"{group["connectionSet"]![0]!["clientId"]} {group["connectionSet"]![0]!["language"]}");
            Assert.Equal(["red"], BodiesOf(await client.PullAsync("g", "t", 0, "sysFlag=0")));
            var locked = JsonOf(await client.CallAsync(RequestCode.LockQueues, "", Lock))["lockOKMQSet"]!.AsArray();
            Assert.Equal([0, 1], locked.Select(queue => (int)queue!["queueId"]!));
        });

    [Fact]
    public void A_response_without_a_code_is_a_success()
    {
        var response = CommandCodec.Read("\0\0\0\u000A{\"Flag\":1}"u8.ToArray());
        Assert.Equal((true, 0), (response.IsResponse, response.Code));
    }

    [Fact]
    public void A_batch_size_of_zero_returns_one_message() =>
        _broker.RunRocketMq(async client =>
        {
            await client.SendAsync("t", "a");
            await client.SendAsync("t", "b");
            Assert.Equal(["a"], BodiesOf(await client.PullAsync("g", "t", 0, "maxMsgNums=0")));
        });

    [Fact]
    public void NewLife_finds_the_token_of_a_half_message_and_a_missing_token_is_rejected() =>
        _broker.RunRocketMq(async client =>
        {
            var sent = await client.SendAsync("t", "half", "TRAN_MSG=true PGROUP=p");
            var commit = $"producerGroup=p commitOrRollback=8 tranStateTableOffset={sent["queueOffset"]} commitLogOffset=";
            await client.CallAsync((RequestCode)37, $"{commit}0").ExpectAsync(ResponseCode.InvalidParameter, "commitLogOffset");
            await client.CallAsync((RequestCode)37, $"{commit}{Convert.ToInt64(sent["offsetMsgId"]![^16..], 16)}").ExpectAsync();
            Assert.Equal(["half"], BodiesOf(await client.PullAsync("g", "t", 0, "suspendTimeoutMillis=15000")));
        });

    [Fact]
    public void A_topic_stores_its_message_type() =>
        _broker.RunRocketMq(async client =>
        {
            foreach (var (attribute, expected) in new[] { ("+message.type=fifo", "FIFO"), ("-message.type", "MIXED") })
            {
                await client
                    .CallAsync((RequestCode)17, $"topic=t readQueueNums=2 writeQueueNums=2 perm=6 attributes={attribute}")
                    .ExpectAsync(ResponseCode.Success);
                var config = await client.CallAsync((RequestCode)351, "topic=t");
                Assert.Contains(
                    $"\"message.type\":\"{expected}\"",
                    System.Text.Encoding.UTF8.GetString(config.Body.Span),
                    StringComparison.Ordinal
                );
            }
        });

    [Theory]
    [InlineData(200_050, "", 3, "pop consumption")]
    [InlineData(370, "", 3, "recall")]
    [InlineData(33, "offset=0", 3, "without a topic")]
    [InlineData(105, "topic=a|b", 3, "vertical bar")]
    [InlineData(105, "topic=t%rmq%delayed", 29, "reserved")]
    [InlineData(105, "topic=__consumer_offsets", 16, "system topic")]
    [InlineData(105, "", 29, "lacks the field topic")]
    [InlineData(30, "topic=t queueId=2", 1, "no queue 2")]
    [InlineData(34, "", 29, "JSON")]
    [InlineData(17, "topic=t readQueueNums=1 writeQueueNums=1 perm=6", 3, "removing queues")]
    [InlineData(17, "topic=t readQueueNums=2 writeQueueNums=2 perm=6 attributes=+message.type=LITE", 3, "LITE")]
    [InlineData(17, "topic=t readQueueNums=2 writeQueueNums=2 perm=6 order=true", 3, "order")]
    [InlineData(17, "topic=t readQueueNums=2 writeQueueNums=2 perm=6 topicSysFlag=1", 3, "topicSysFlag")]
    [InlineData(17, "topic=t readQueueNums=2 writeQueueNums=2 perm=6 topicFilterType=MULTI_TAG", 3, "topicFilterType")]
    [InlineData(310, "b=t e=0 f=0 g=1 i=DELAY\u000119", 13, "from 1 to 18")]
    [InlineData(310, "b=t e=0 f=1 g=1", 13, "corrupt")]
    [InlineData(310, "b=t e=0 f=0 g=1 i=DELAY\u0001soon", 13, "DELAY")]
    [InlineData(320, "b=t e=0 f=0 g=1", 13, "batch")]
    public void An_invalid_request_gets_its_reason(int code, string fields, int expected, string remark) =>
        _broker.RunRocketMq(async client =>
        {
            await client.SendAsync("t", "before");
            await client.CallAsync((RequestCode)code, fields).ExpectAsync((ResponseCode)expected, remark);
            Assert.Equal("1", (await client.SendAsync("t", "after"))["queueOffset"]);
        });

    [Theory]
    [InlineData("")]
    [InlineData("[1]")]
    [InlineData("""{"code":"ten"}""")]
    [InlineData("""{"code":10,"extFields":{"a":{}}}""")]
    public void A_malformed_header_closes_its_connection(string header) =>
        _broker.RunRocketMq(async client =>
        {
            await Assert.ThrowsAsync<IOException>(() => client.CallRawAsync(header));
            await client.Closed;
        });

    [Theory]
    [InlineData(100_000, 0, 0)]
    [InlineData(100_000, 20, 13)]
    [InlineData(20_000_000, 0, 13)]
    public void A_body_is_decompressed_unless_it_is_truncated_or_too_large(int bytes, int cutBytes, int expected) =>
        _broker.RunRocketMq(async client =>
        {
            var (text, compressed) = (new string('a', bytes), new MemoryStream());
            await using (var zlib = new ZLibStream(compressed, CompressionLevel.Fastest))
                await zlib.WriteAsync(Encoding.UTF8.GetBytes(text));
            var send = SendOf("t", "");
            (send["f"], send.Body) = ("1", compressed.ToArray().AsMemory(..^cutBytes));
            await client.CallAsync(send).ExpectAsync((ResponseCode)expected);
            Assert.Equal(expected == 0 ? [text] : [], BodiesOf(await client.PullAsync("g", "t", 0)));
        });

    [Theory]
    [InlineData(1, "04224D18604082010000806D00000000")]
    [InlineData(2, "28B52FFD20010900006D")]
    public void LZ4_and_zstd_frames_are_decompressed(int codec, string frame) =>
        _broker.RunRocketMq(async client =>
        {
            var send = SendOf("t", "");
            (send["f"], send.Body) = ($"{(codec << 8) | 1}", Convert.FromHexString(frame));
            await client.CallAsync(send).ExpectAsync();
            Assert.Equal(["m"], BodiesOf(await client.PullAsync("g", "t", 0)));
        });
}
