using System.Collections.Immutable;
using System.Globalization;
using Cronos;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Replication.InSync;
using LogCluster.Rules;

namespace LogCluster.DeliveryEngine.Routing;

/// <summary>
/// Parses the instruction headers that producers send to an exchange. The same code validates batches before the append and interprets them
/// afterwards. Immutable.
/// </summary>
public sealed class InstructionReader(string exchange, ExchangeSettings settings, int partitionCount, int recordBytesMax) : IRecordRule
{
    /// <summary>The latest supported time, in Unix milliseconds: the end of the year 9999.</summary>
    private const long TimeMsMax = 253_402_300_799_999;

    /// <summary>The maximum length of routing keys (as in AMQP), header names and cron expressions.</summary>
    private const int TextLengthMax = 255;

    private const int HeadersMax = 10_000;

    /// <summary>The bytes counted for the two length fields of each header in a delivery.</summary>
    private const int OutgoingHeaderBytes = 10;

    /// <summary>The delays that <c>x-delay-level</c> selects, as in RocketMQ.</summary>
    private static readonly int[] LevelSeconds =
    [
        1,
        5,
        10,
        30,
        60,
        120,
        180,
        240,
        300,
        360,
        420,
        480,
        540,
        600,
        1_200,
        1_800,
        3_600,
        7_200,
    ];

    /// <summary>The headers in which frameworks count attempts when they retry a message with the same id.</summary>
    private static readonly HashSet<string> AttemptHeaders = new(StringComparer.Ordinal)
    {
        QueueHeaders.RedriveOf,
        QueueHeaders.CronTime,
        "x-attempt",
        "attempts",
        "wolverine-kafka-retry-attempt",
        "retry_topic-attempts",
        "x-failed-attempts",
        "dlq.failure.count",
        "HandledCount",
        "delayed-retry-count",
        "x-redelivered-count",
    };

    public ExchangeSettings Settings => settings;

    public int PartitionCount => partitionCount;

    public Router Router { get; } = new(settings);

    /// <summary>The owners of the targets and the source, from the same metadata as the settings.</summary>
    public ImmutableDictionary<string, Caller> Owners { get; private init; } = [];

    /// <summary>Returns the reader for a topic that is an exchange, and null for any other topic.</summary>
    public static InstructionReader? For(TopicImage topic, TopicConfigs configs, OwnerImage owners) =>
        ExchangeSettings.Of(configs) is { } settings
            ? new(topic.Name, settings, topic.Partitions.Count, configs.MaxMessageBytes)
            {
                Owners = owners.Of(ConfigResource.Topic(topic.Name)),
            }
            : null;

    /// <summary>Returns the instruction reader from a partition's settings; null unless the topic is an exchange.</summary>
    public static InstructionReader? Of(PartitionSettings settings) => settings.Rule as InstructionReader;

    /// <summary>Returns whether a header distinguishes a retry from a duplicate of the first attempt.</summary>
    public static bool CountsAttempts(string header) => AttemptHeaders.Contains(header);

    public RecordError? Check(in RecordBatchView batch, BatchWriter writer, out byte[]? signed)
    {
        signed = null;
        var hasCron = false;
        using var records = new RecordReader(batch);
        while (records.MoveNext())
        {
            var index = records.Current.OffsetDelta;
            var message = ExchangeMessages.CopyOf(records.Current, withValue: false);
            var fault = FaultOf(message, records.Current.BodySizeBytes);
            if (message.IsRelayed() && !writer.IsNode)
                fault = $"only the cluster may set the header {QueueHeaders.Relay}";
            if (fault is null && settings.IsManaged && !writer.IsNode && (batch.Header.IsTransactional || !IsDecision(message)))
                fault = "it serves RocketMQ clients, and accepts only the commit or cancellation of a half message, outside a transaction";
            if (fault is null && writer.MayRollBack && message.Headers.Exists(HasFractionalDelay))
                fault = $"a fraction in header {QueueHeaders.DelayMs} requires a finalized upgrade, so run logctl cluster finalize";
            if (fault is null && writer.MayRollBack && settings.IsOfQueue && ActionOf(message) == ExchangeAction.Prepare)
                fault = "a half message for AMQP clients requires a finalized upgrade, so run logctl cluster finalize";
            hasCron |= message.Cron is not null;
            if (fault is not null)
                return new(index, $"Exchange {exchange} rejects record {index}: {fault}.");
            if (writer.CancelledIds is { } cancelled && ActionOf(message) == ExchangeAction.Cancel)
                cancelled.Add(message.Text(settings.IdHeader) ?? "");
        }

        if (!hasCron || writer.Author is null)
            return null;
        signed = CronAuthors.Sign(batch, writer.Author);
        return signed is null
            ? new RecordError(
                0,
                $"Exchange {exchange} rejects {QueueHeaders.Cron} in a batch of more than {CronAuthors.BatchBytesMax} bytes."
            )
            : null;
    }

    /// <summary>Validates a message. Returns the rejection reason as a clause, or null if the exchange accepts the message.</summary>
    public string? FaultOf(ExchangeMessage message, int sizeBytes)
    {
        CrossPartitionRecords.Unwrap(message, exchange);
        // The headers of a relay are in the room that its original had to leave.
        if (sizeBytes + (message.IsRelayed() ? 0 : ReservedBytes(message)) > recordBytesMax)
            return "without compression, and with the headers of its delivery, it is larger than max.message.bytes";
        try
        {
            var action = Read(message, appendedMs: 0);
            var needsId = !message.IsRelayed() && (action != ExchangeAction.Send || settings.RequiresIds);
            return action switch
            {
                _ when needsId && message.Id is null => $"it requires the header {settings.IdHeader}",
                _ when needsId && message.Key is null && partitionCount > 1 =>
                    $"it requires a key, so that records with the same {settings.IdHeader} go to the same partition",
                ExchangeAction.Prepare when !settings.HasCheckBacks =>
                    $"header {QueueHeaders.Action} is prepare, but exchange.check.topic is not set",
                _ when settings.Type == ExchangeType.Topic && Router.KeyOf(message).Length > TextLengthMax =>
                    $"its key or {QueueHeaders.RoutingKey} has more than {TextLengthMax} characters",
                _ => null,
            };
        }
        catch (FormatException e)
        {
            return e.Message;
        }
    }

    /// <summary>
    /// Parses a message's headers, sets its id, due time and schedule, and returns its action. Throws <see cref="FormatException"/> with
    /// the reason as a clause.
    /// </summary>
    public ExchangeAction Read(ExchangeMessage message, long appendedMs)
    {
        if (message.Headers.Count > HeadersMax || message.Headers.Exists(header => header.Name.Length > TextLengthMax))
            throw new FormatException($"it has more than {HeadersMax} headers, or one with a name above {TextLengthMax} characters");
        var id = message.Find(settings.IdHeader) ?? (settings.IsOfQueue ? message.Find(QueueHeaders.RepeatableId) : null);
        message.Id = id?.Length > 0 ? id : null;
        message.Cron = null;
        message.DueMs = After(appendedMs, message.IsRelayed() ? 0 : settings.DelayMs);
        var action = ActionOf(message);
        // The delay of such a record was meant for its first exchange, or its first way through this one.
        if (message.IsRelayed() || (message.Headers is [.., var last] && HopOf(last)?.Target == exchange))
            return action;
        var timing = message.Headers.FindLastIndex(header =>
            QueueHeaders.IsTiming(header.Name) && (header.Name != QueueHeaders.Cron || !IsForwarded(message))
        );
        if (timing >= 0)
            ReadTiming(message, timing, appendedMs);
        return action == ExchangeAction.Send && message.Cron is not null ? ExchangeAction.Replace : action;
    }

    /// <summary>
    /// Returns a message's deduplication key: its id, plus the headers that distinguish a retry or redrive from the first attempt.
    /// </summary>
    public byte[] IdentityOf(ExchangeMessage message)
    {
        // The last hops only show the way from the producer to this exchange. An earlier one shows that a consumer has had the message.
        var own = message.Headers.Count;
        var reached = exchange;
        for (; own > 0 && HopOf(message.Headers[own - 1]) is { } hop && hop.Target == reached; own--)
            reached = hop.Exchange.Topic;
        var marks = message.Headers.Take(own).Where(header => header.Name == QueueHeaders.Origin || AttemptHeaders.Contains(header.Name));
        return [.. message.Id!.Value.Span, .. marks.SelectMany(mark => (byte[])[0, .. (mark.Value ?? default).Span])];
    }

    /// <summary>
    /// Returns the next occurrence of a cron expression in UTC; null if the expression is invalid or never recurs. Six-field expressions
    /// include seconds.
    /// </summary>
    public static long? NextOccurrenceMs(string cron, long afterMs)
    {
        var format = cron.Split(' ', StringSplitOptions.RemoveEmptyEntries).Length == 6 ? CronFormat.IncludeSeconds : CronFormat.Standard;
        return cron.Length is > 0 and <= TextLengthMax && CronExpression.TryParse(cron, format, out var expression)
            ? expression.GetNextOccurrence(DateTimeOffset.FromUnixTimeMilliseconds(afterMs), TimeZoneInfo.Utc)?.ToUnixTimeMilliseconds()
            : null;
    }

    /// <summary>
    /// Returns the bytes reserved for delivery and dead-letter headers, so that a target with the same limit accepts every record. An
    /// earlier exchange may have used part of this reserve.
    /// </summary>
    private int ReservedBytes(ExchangeMessage message) =>
        (Math.Min(4_096, recordBytesMax / 2) / (message.Find(QueueHeaders.Origin) is null ? 1 : 2))
        + (message.Headers.Count * OutgoingHeaderBytes);

    /// <summary>Returns whether the message came from another exchange, or is a queue's dead letter.</summary>
    private bool IsForwarded(ExchangeMessage message) =>
        message.Headers is [.., var last]
        && (HopOf(last)?.Target == exchange || last.Name.StartsWith(QueueHeaders.DeadLetterPrefix, StringComparison.Ordinal));

    /// <summary>
    /// Parses a message's action header. A forwarded message is always a plain send, because its producer may have no permission on this
    /// exchange.
    /// </summary>
    private ExchangeAction ActionOf(ExchangeMessage message)
    {
        return message.Text(QueueHeaders.Action) switch
        {
            null => ExchangeAction.Send,
            _ when IsForwarded(message) => ExchangeAction.Send,
            "cancel" => ExchangeAction.Cancel,
            "replace" => ExchangeAction.Replace,
            "prepare" => ExchangeAction.Prepare,
            "commit" => ExchangeAction.Commit,
            "rollback" => ExchangeAction.Rollback,
            var other => throw Invalid(QueueHeaders.Action, other, "cancel, replace, prepare, commit or rollback"),
        };
    }

    private bool IsDecision(ExchangeMessage message) =>
        ActionOf(message) is ExchangeAction.Commit or ExchangeAction.Rollback or ExchangeAction.Cancel;

    /// <summary>Sets a message's due time and schedule from its headers.</summary>
    /// <param name="last">The index of the last header that sets a time.</param>
    private static void ReadTiming(ExchangeMessage message, int last, long appendedMs)
    {
        var (name, text) = (message.Headers[last].Name, ExchangeMessages.TextOf(message.Headers[last].Value) ?? "");
        if (name == QueueHeaders.Cron)
        {
            message.Cron = text;
            message.DueMs = NextOccurrenceMs(text, appendedMs) ?? throw Invalid(name, text, "a cron expression with a next time");
            return;
        }

        var expected = name switch
        {
            QueueHeaders.DelayMs => "a number of milliseconds",
            QueueHeaders.DelayLevel => "a level from 1 to 18",
            _ => "milliseconds since 1970, or a time such as 2030-01-31T12:00:00Z",
        };
        message.DueMs = DueMsOf(message.Headers[last], appendedMs) ?? throw Invalid(name, text, expected);
        // The header was copied from an earlier way of the message. A retry may have set its own delay before it, and must not be early.
        if (message.Headers.FindIndex(last, EndsEarlierWay) >= 0)
            message.DueMs = Math.Max(message.DueMs, message.Headers.Take(last).Max(header => DueMsOf(header, appendedMs)) ?? 0);
    }

    private static bool EndsEarlierWay(ExchangeMessage.Header header) =>
        header.Name is QueueHeaders.Origin or QueueHeaders.RedriveOf
        || header.Name.StartsWith(QueueHeaders.DeadLetterPrefix, StringComparison.Ordinal);

    /// <summary>Returns the due time that a header sets; null if it sets no valid delay.</summary>
    private static long? DueMsOf(ExchangeMessage.Header header, long appendedMs)
    {
        if (!QueueHeaders.IsTiming(header.Name))
            return null;
        var text = ExchangeMessages.TextOf(header.Value) ?? "";
        var isNumber = long.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var number) && number <= TimeMsMax;
        return header.Name switch
        {
            QueueHeaders.DelayMs when DelayOf(text) is { } delayMs => After(appendedMs, delayMs),
            QueueHeaders.DelayLevel when isNumber && number is >= 1 and <= 18 => After(appendedMs, LevelSeconds[number - 1] * 1_000L),
            QueueHeaders.DeliverAt => isNumber ? number : TimeOf(text),
            _ => null,
        };
    }

    /// <summary>Parses a delay in milliseconds. A fraction is rounded up, so that the message is never early.</summary>
    private static long? DelayOf(string text) =>
        decimal.TryParse(text, NumberStyles.AllowDecimalPoint, CultureInfo.InvariantCulture, out var delayMs) && delayMs <= TimeMsMax
            ? (long)Math.Ceiling(delayMs)
            : null;

    private static bool HasFractionalDelay(ExchangeMessage.Header header) =>
        header is { Name: QueueHeaders.DelayMs, Value: { } value } && value.Span.Contains((byte)'.');

    private static long? TimeOf(string text) =>
        text is [_, _, _, _, '-', _, _, '-', _, _, 'T', ..]
        && DateTimeOffset.TryParse(text, CultureInfo.InvariantCulture, DateTimeStyles.AssumeUniversal, out var time)
            ? time.ToUnixTimeMilliseconds() + Math.Sign(time.Ticks % TimeSpan.TicksPerMillisecond)
            : null;

    /// <summary>
    /// Returns the due time for a delay. Adds one millisecond to a nonzero delay, because the append time is rounded down.
    /// </summary>
    private static long After(long appendedMs, long delayMs) => appendedMs + (delayMs == 0 ? 0 : Math.Min(delayMs, TimeMsMax) + 1);

    private static ExchangeHop? HopOf(ExchangeMessage.Header header) =>
        header.Name == QueueHeaders.Origin ? ExchangeHop.Parse(ExchangeMessages.TextOf(header.Value)) : null;

    private static FormatException Invalid(string name, string text, string expected) =>
        new($"header {name} is '{Excerpt.Of(text)}', but must be {expected}");
}

/// <summary>The values of the header <c>x-action</c>.</summary>
public enum ExchangeAction
{
    Send,
    Cancel,
    Replace,
    Prepare,
    Commit,
    Rollback,
}
