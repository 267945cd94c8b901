using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.Records;
using LogCluster.Simulation.Amqp;
using static LogCluster.Simulation.Amqp.Amqp10Client;

namespace LogCluster.Broker.Tests.Amqp10;

/// <summary>A Kafka application reads the record of a message, changes it, and writes it to another queue with its headers.</summary>
[Trait("Category", "Slow")]
public sealed class ForwardedRecordTests
{
    private static readonly TypedValue Properties = Described(
        Descriptor.ApplicationProperties,
        new Table
        {
            ["city"] = "Oslo",
            ["note"] = "old",
            ["amount"] = 5,
            ["tax"] = 1,
            ["paid"] = true,
        }
    );

    [Theory]
    [InlineData(true, "7b7d")]
    [InlineData(true, "0000000001ff")]
    [InlineData(true, "00537345")]
    [InlineData(true, "005377a105")]
    [InlineData(false, "ff")]
    public void A_value_that_no_longer_fits_its_body_type_becomes_a_data_section(bool isMap, string value)
    {
        var type = Described(Descriptor.MessageAnnotations, new Table { ["x-opt-jms-msg-type"] = isMap ? 2 : 5 });
        var body = Described(Descriptor.AmqpValue, isMap ? new Table { ["a"] = 1 } : "text");

        var delivery = Forward([.. type.Encoded.Span, .. body.Encoded.Span], Convert.FromHexString(value), _ => { });

        var last = new ValueReader(delivery.Bytes).Remaining().Last();
        Assert.Equal((Descriptor.Data, value), (last.Descriptor, Convert.ToHexStringLower(last.Data.Span)));
        Assert.True(delivery.Sections.Annotations["x-opt-jms-msg-type"].IsNull);
    }

    [Fact]
    public void Consumers_and_selectors_see_added_changed_and_removed_headers()
    {
        var delivery = Forward(
            Message("tea", Properties),
            [.. "milk"u8],
            headers =>
            {
                Assert.Equal("5"u8, headers["amount"]);
                (headers["city"], headers["amount"], headers["new"]) = ([.. "Rome"u8], [.. "700"u8], [.. "yes"u8]);
                headers.Remove("note");
                headers.Remove("tax");
            },
            "amount > 100 AND paid"
        );

        Assert.Equal("milk", delivery.Body);
        Assert.Equal(
            "paid=true city=Rome amount=700 new=yes",
            string.Join(' ', delivery.Sections.ApplicationProperties.ToFields().Select(field => $"{field.Name}={field}"))
        );
    }

    [Fact]
    public void A_record_of_the_previous_release_retains_its_numbers()
    {
        var message = Message("tea", Properties);
        Assert.Equal(
            message,
            Forward(message, [.. "tea"u8], headers =>
                Array.ForEach(["amount", "tax", "paid", "amqp.typed"], name => headers.Remove(name))
            ).Bare
        );
    }

    private static Amqp10Delivery Forward(byte[] message, byte[] value, Action<Dictionary<string, byte[]>> edit, string? selector = null)
    {
        Amqp10Delivery delivery = null!;
        Amqp10Nodes.Run(
            async (broker, client, _) =>
            {
                var receiver = await client.AttachAsync(JmsSource("out", selector));
                await (await client.SenderAsync("in")).SendAsync(message);
                using var kafka = await broker.ConnectAsync();
                var headers = HeadersOf(await kafka.ReadLogAsync("in-queue"));
                edit(headers);
                using var batch = new RecordBatchBuilder();
                batch.Append(0, NullableBytes.Null, value, [.. headers.Select(header => new RecordHeader(header.Key, header.Value))]);
                await kafka.CallAsync(
                    new ProduceRequest
                    {
                        Acks = -1,
                        TimeoutMs = 30_000,
                        TopicData = [new() { Name = "out-queue", PartitionData = [new() { Records = new(batch.Build()) }] }],
                    },
                    version: 9
                );
                receiver.Grant(1);
                delivery = await receiver.NextAsync();
            }
        );
        return delivery;
    }

    private static Dictionary<string, byte[]> HeadersOf(byte[] log)
    {
        Assert.Equal(BatchReadStatus.Complete, RecordBatchView.TryRead(log, out var batch));
        using var records = new RecordReader(batch);
        Assert.True(records.MoveNext());
        var headers = new Dictionary<string, byte[]>(StringComparer.Ordinal);
        foreach (var header in records.Current.Headers)
            headers[header.Key] = header.Value.Span.ToArray();
        return headers;
    }
}
