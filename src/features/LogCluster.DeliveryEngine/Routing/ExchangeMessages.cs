using System.Globalization;
using System.Text;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Records;

namespace LogCluster.DeliveryEngine.Routing;

/// <summary>Copies, reads and extends the messages of an exchange.</summary>
internal static class ExchangeMessages
{
    private const int NotPreparedChecks = -1;
    private const int AbandonedChecks = int.MaxValue;

    /// <summary>
    /// Returns the state of a message. The stored field <see cref="ExchangeMessage.Checks"/> holds the state together with the number of
    /// check-backs.
    /// </summary>
    public static MessageState State(this ExchangeMessage message) =>
        message.Checks switch
        {
            <= NotPreparedChecks => MessageState.Deliverable,
            0 => MessageState.Prepared,
            AbandonedChecks => MessageState.Abandoned,
            _ => MessageState.InDoubt,
        };

    /// <summary>Changes the state of a message. Each move to <see cref="MessageState.InDoubt"/> counts one more check-back.</summary>
    public static void MoveTo(this ExchangeMessage message, MessageState next)
    {
        Invariant.Check((message.State() == MessageState.Deliverable) == (next == MessageState.Prepared));
        message.Checks = next switch
        {
            MessageState.Deliverable => NotPreparedChecks,
            MessageState.Prepared => 0,
            MessageState.InDoubt => message.Checks + 1,
            _ => AbandonedChecks,
        };
        Invariant.Check(message.State() == next);
    }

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

    /// <summary>Returns the total size in bytes of the message's key, value and headers.</summary>
    public static long ContentBytes(this ExchangeMessage message) =>
        (message.Key?.Length ?? 0)
        + (message.Value?.Length ?? 0)
        + message.Headers.Sum(header => header.Name.Length + (header.Value?.Length ?? 0L));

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

    /// <summary>Returns the non-negative number in the last header of this name; null if there is none.</summary>
    public static int? Number(this ExchangeMessage message, string name) =>
        int.TryParse(message.Text(name), NumberStyles.None, CultureInfo.InvariantCulture, out var number) ? number : null;

    public static string? TextOf(ReadOnlyMemory<byte>? bytes) => bytes is { } text ? Encoding.UTF8.GetString(text.Span) : null;

    /// <summary>Copies a message for a check-back or dead letter, adding headers and making the copy due immediately.</summary>
    public static ExchangeMessage With(this ExchangeMessage message, long wallClockMs, params (string Name, string Value)[] headers) =>
        new()
        {
            Offset = message.Offset,
            DueMs = wallClockMs,
            IsCopy = message.IsCopy,
            TimestampMs = message.IsCopy ? wallClockMs : 0,
            AppendedMs = message.AppendedMs,
            RelayedFrom = message.RelayedFrom,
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

/// <summary>The transaction state of an exchange message: deliverable, or awaiting its producer's commit or rollback.</summary>
internal enum MessageState
{
    /// <summary>The message is committed or needs no commit, and is delivered when due.</summary>
    Deliverable,
    Prepared,

    /// <summary>The message is prepared, and has had a check-back.</summary>
    InDoubt,

    /// <summary>The message has had all its check-backs, and there is no dead-letter topic. A late commit still delivers it.</summary>
    Abandoned,
}
