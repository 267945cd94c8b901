using System.Buffers;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Unicode;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Clients;

namespace LogCluster.Amqp.Management;

/// <summary>Streams the JSON response to a get-messages request in parts, so that memory use is independent of message size.</summary>
internal sealed class MessageRows : IDisposable
{
    /// <summary>
    /// The number of bytes encoded at a time. The JSON writer reserves six times the size of a text that requires escapes.
    /// </summary>
    private const int SegmentBytes = 4 << 10;

    private const int PartBytesMin = 32 << 10;

    /// <summary>
    /// The maximum size in bytes of a response that cannot be streamed. The transport copies such a response several times.
    /// </summary>
    private const int BufferedBytesMax = 1 << 20;

    private readonly ArrayBufferWriter<byte> _part = new();
    private readonly Utf8JsonWriter _json;
    private readonly ManagementRequest _request;
    private readonly uint _shownBytesMax;
    private readonly bool _allowsText;

    /// <summary>Starts the JSON array for a request.</summary>
    /// <param name="shownBytesMax">The length in bytes to which each payload is truncated.</param>
    /// <param name="allowsText">Whether a payload that is valid UTF-8 appears as text instead of Base64.</param>
    public MessageRows(ManagementRequest request, uint shownBytesMax, bool allowsText)
    {
        (_request, _shownBytesMax, _allowsText) = (request, shownBytesMax, allowsText);
        _json = ManagementResponse.WriterOf(_part);
        _json.WriteStartArray();
    }

    public async Task WriteAsync(FetchedMessage taken)
    {
        var message = taken.Message;
        var shown = message.Body[..(int)Math.Min(_shownBytesMax, message.Body.Length)];
        var isText = _allowsText && Utf8.IsValid(shown.Span);
        JsonNode properties = message.BasicProperties.ToJson() is { Count: > 0 } present ? present : new JsonArray();
        _json.WriteStartObject();
        _json.WriteNumber("payload_bytes", message.Body.Length);
        _json.WriteBoolean("redelivered", taken.IsRedelivered);
        _json.WriteString("exchange", message.Exchange);
        _json.WriteString("routing_key", Encoding.UTF8.GetString(message.RoutingKey));
        _json.WriteNumber("message_count", taken.ReadyCount);
        _json.WritePropertyName("properties");
        properties.WriteTo(_json);
        _json.WritePropertyName("payload");
        await WritePayloadAsync(shown, isText);
        _json.WriteString("payload_encoding", isText ? "string" : "base64");
        _json.WriteEndObject();
    }

    /// <summary>Sends the buffered JSON if the transport can stream. Otherwise throws if the response is too large.</summary>
    public async Task FlushAsync()
    {
        if (_request.SendPartAsync is not { } send)
        {
            if (_part.WrittenCount + _json.BytesPending > BufferedBytesMax)
                throw AmqpException.Precondition(
                    $"a get on the Kafka port returns at most {BufferedBytesMax} bytes, so the messages were requeued; "
                        + "lower count, set truncate, or use the management port"
                );
            return;
        }

        await _json.FlushAsync();
        await send(_part.WrittenMemory);
        _part.ResetWrittenCount();
    }

    /// <summary>Closes the array, and returns the part of the response that was not sent yet.</summary>
    public ManagementResponse Complete()
    {
        _json.WriteEndArray();
        _json.Flush();
        return new(200, _part.WrittenMemory);
    }

    public void Dispose() => _json.Dispose();

    private async Task WritePayloadAsync(ReadOnlyMemory<byte> rest, bool isText)
    {
        do
        {
            var segment = rest[..Math.Min(SegmentBytes, rest.Length)];
            rest = rest[segment.Length..];
            if (isText)
                _json.WriteStringValueSegment(segment.Span, isFinalSegment: rest.IsEmpty);
            else
                _json.WriteBase64StringSegment(segment.Span, isFinalSegment: rest.IsEmpty);
            if (_part.WrittenCount + _json.BytesPending >= PartBytesMin)
                await FlushAsync();
        } while (!rest.IsEmpty);
    }
}
