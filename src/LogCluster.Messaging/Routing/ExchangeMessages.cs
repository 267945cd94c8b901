using System.Text;
using LogCluster.Protocol;
using LogCluster.Records;

namespace LogCluster.Messaging.Routing;

/// <summary>Copies, reads and extends the messages of an exchange.</summary>
internal static class ExchangeMessages
{
    public static ExchangeMessage CopyOf(in RecordView record, bool withValue = true)
    {
        var message = new ExchangeMessage
        {
            Offset = record.Offset,
            Key = record.Key.ToMemory(),
            Value = withValue ? record.Value.ToMemory() : null,
        };
        foreach (var header in record.Headers)
            message.Headers.Add(new() { Name = header.Key, Value = header.Value.ToMemory() });
        return message;
    }

    public static ExchangeMessage Decode(ReadOnlyMemory<byte>? bytes) =>
        VersionPrefix.Decode<ExchangeMessage>(bytes ?? default) ?? throw new InvalidDataException("A stored message cannot be read.");

    /// <summary>The value of the last header of this name.</summary>
    public static ReadOnlyMemory<byte>? Find(this ExchangeMessage message, string name)
    {
        for (var i = message.Headers.Count - 1; i >= 0; i--)
        {
            if (message.Headers[i].Name == name)
                return message.Headers[i].Value;
        }

        return null;
    }

    /// <inheritdoc cref="Find"/>
    public static string? Text(this ExchangeMessage message, string name) => TextOf(message.Find(name));

    public static string? TextOf(ReadOnlyMemory<byte>? bytes) => bytes is { } text ? Encoding.UTF8.GetString(text.Span) : null;

    /// <summary>A copy with more headers that is due now, for a check-back or a dead letter.</summary>
    public static ExchangeMessage With(this ExchangeMessage message, long nowMs, params (string Name, string Value)[] headers) =>
        new()
        {
            Offset = message.Offset,
            DueMs = nowMs,
            IsCopy = message.IsCopy,
            TimestampMs = message.IsCopy ? nowMs : 0,
            Id = message.Id,
            Key = message.Key,
            Value = message.Value,
            Headers =
            [
                .. message.Headers,
                .. headers.Select(header => new ExchangeMessage.Header
                {
                    Name = header.Name,
                    Value = Encoding.UTF8.GetBytes(header.Value),
                }),
            ],
        };
}
