using System.Buffers.Text;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Unicode;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Clients;

namespace LogCluster.Amqp.Management;

/// <summary>Publishes and gets messages.</summary>
internal sealed class MessageCalls(ApiCall call)
{
    /// <summary>A response gets no further message when it has so many bytes.</summary>
    private const int ResponseBytesMax = 4 << 20;

    /// <summary>Responses with this many message bytes take turns, which bounds their memory.</summary>
    private const int LargeResponseBytesMin = 1 << 20;

    /// <summary>Text is written in segments, because the JSON writer reserves six times the size of a text that needs escapes.</summary>
    private const int TextSegmentBytes = 16 << 10;

    /// <summary>The estimated size of a message's JSON without its payload.</summary>
    private const int RowBytes = 512;

    public async Task<ManagementResponse> PublishAsync(string host, string exchange)
    {
        var payload = call.Body.Text("payload");
        var body = call.Body.Text("payload_encoding") switch
        {
            "string" => Encoding.UTF8.GetBytes(payload),
            "base64" when Base64.IsValid(payload) => Convert.FromBase64String(payload),
            _ => throw AmqpException.Precondition("payload_encoding must be string, or base64 with such a payload"),
        };
        var properties = FieldJson.ReadProperties(call.Body.Inner("properties"));
        var result = new JsonObject();
        await call.AsClientAsync(call.Existing(host), async client =>
            result["routed"] = await client.PublishAsync(exchange, call.Body.Name("routing_key"), properties, body)
        );
        return ManagementResponse.Of(result);
    }

    public async Task<ManagementResponse> GetAsync(string host, string queue)
    {
        var countMax = call.Body.Number<uint>("count");
        var shownBytesMax = call.Body.Number<uint>("truncate", uint.MaxValue);
        var allowsText = call.Body.Text("encoding") != "base64";
        Settlement? ending = call.Body.Text("ackmode") switch
        {
            "ack_requeue_true" or "reject_requeue_true" => null,
            "ack_requeue_false" => Settlement.Accepted,
            "reject_requeue_false" => Settlement.Rejected,
            _ => throw AmqpException.Precondition("ackmode must be ack or reject, followed by _requeue_true or _requeue_false"),
        };
        var response = ManagementResponse.Missing;
        await call.AsClientAsync(call.Existing(host), async client =>
        {
            var messages = new List<FetchedMessage>();
            var bytes = 0;
            while (messages.Count < countMax && bytes < ResponseBytesMax && await client.TakeAsync(queue) is { } taken)
            {
                messages.Add(taken);
                bytes += taken.Message.MemoryBytes;
            }

            if (bytes >= LargeResponseBytesMin)
                await call.Request.AdmitLargeResponseAsync();
            // The response is built before the settlement, so that a failure requeues the messages.
            response = ResponseOf(messages, shownBytesMax, allowsText);
            if (ending is { } outcome)
                client.SettleAll(outcome);
        });
        return response;
    }

    /// <summary>Our own call: a <see cref="MessageSkip"/>. It responds with the names of the queues that receive the message.</summary>
    public async Task<ManagementResponse> SkipAsync(string host, string queue)
    {
        call.Catalog.RequireFinalized("skipping into a dead-letter exchange");
        var target = call.Body.Find("target") is null ? null : call.Body.Name("target");
        var request = new SkipRequest(
            queue,
            call.Body.Number<int>("partition", 0),
            call.Body.Number<long>("offset"),
            target,
            call.Body.Flag("discard"),
            call.Body.Flag("dry_run")
        );
        var names = new JsonArray();
        await call.AsClientAsync(call.Existing(host), async client =>
            names = (await client.SkipAsync(request)).Select(one => one.Name).ToJson()
        );
        return ManagementResponse.Of(names);
    }

    private static ManagementResponse ResponseOf(List<FetchedMessage> messages, uint shownBytesMax, bool allowsText)
    {
        var shownBytes = messages.Sum(taken => (int)Math.Min(shownBytesMax, taken.Message.MemoryBytes));
        return ManagementResponse.Written(WriteRows, Base64.GetMaxEncodedToUtf8Length(shownBytes) + ((messages.Count + 1) * RowBytes));

        void WriteRows(Utf8JsonWriter json)
        {
            json.WriteStartArray();
            foreach (var taken in messages)
                WriteRow(json, taken, shownBytesMax, allowsText);
            json.WriteEndArray();
        }
    }

    private static void WriteRow(Utf8JsonWriter json, FetchedMessage taken, uint shownBytesMax, bool allowsText)
    {
        var message = taken.Message;
        var shown = message.Body.Span[..(int)Math.Min(shownBytesMax, message.Body.Length)];
        var isText = allowsText && Utf8.IsValid(shown);
        JsonNode properties = message.BasicProperties.ToJson() is { Count: > 0 } present ? present : new JsonArray();
        json.WriteStartObject();
        json.WriteNumber("payload_bytes", message.Body.Length);
        json.WriteBoolean("redelivered", taken.IsRedelivered);
        json.WriteString("exchange", message.Exchange);
        json.WriteString("routing_key", Encoding.UTF8.GetString(message.RoutingKey));
        json.WriteNumber("message_count", taken.ReadyCount);
        json.WritePropertyName("properties");
        properties.WriteTo(json);
        json.WritePropertyName("payload");
        if (isText)
            WriteText(json, shown);
        else
            json.WriteBase64StringValue(shown);
        json.WriteString("payload_encoding", isText ? "string" : "base64");
        json.WriteEndObject();
    }

    private static void WriteText(Utf8JsonWriter json, ReadOnlySpan<byte> text)
    {
        for (; text.Length > TextSegmentBytes; text = text[TextSegmentBytes..])
            json.WriteStringValueSegment(text[..TextSegmentBytes], isFinalSegment: false);
        json.WriteStringValueSegment(text, isFinalSegment: true);
    }
}
