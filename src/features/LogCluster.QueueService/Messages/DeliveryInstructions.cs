using System.Globalization;
using LogCluster.Protocol.Amqp;

namespace LogCluster.QueueService.Messages;

/// <summary>The scheduling and duplicate detection that an AMQP 1.0 message requests, in the dialects of ActiveMQ and Artemis.</summary>
/// <param name="DueMs">The delivery time in Unix milliseconds; 0 for none.</param>
/// <param name="DuplicateId">The value of <c>_AMQ_DUPL_ID</c>, or null.</param>
internal readonly record struct DeliveryInstructions(long DueMs, string? DuplicateId)
{
    public const string TimeAnnotation = "x-opt-delivery-time";

    /// <summary>Whether the message must not overtake earlier ones that have passed through the delay queue for their ids.</summary>
    public bool FollowsIds { get; init; }

    /// <summary>Reads the instructions of a message. Throws <see cref="AmqpException"/> for an invalid or unsupported one.</summary>
    public static DeliveryInstructions Of(MessageSections message, long wallClockMs) =>
        default(DeliveryInstructions).With(message.Annotations, wallClockMs).With(message.ApplicationProperties, wallClockMs);

    private static bool MayBeInstruction(ReadOnlySpan<byte> key) =>
        key.StartsWith("x-opt-delivery-"u8) || key.StartsWith("x-opt-scheduled-"u8) || key.TrimStart((byte)'_').StartsWith("AMQ_"u8);

    private static long MillisecondsOf(string key, TypedValue value) =>
        value.Number
        ?? (long?)value.ToField().Real
        ?? (
            long.TryParse(value.Text, CultureInfo.InvariantCulture, out var ms)
                ? ms
                : throw AmqpException.Precondition($"{key} must be a number of milliseconds")
        );

    private DeliveryInstructions With(TypedValue map, long wallClockMs)
    {
        var result = this;
        for (var items = map.Items; !items.IsAtEnd; )
        {
            var (key, value) = (items.Next(), items.Next());
            if (key.IsText && !value.IsNull && MayBeInstruction(key.Data.Span))
                result = result.With(key.Text!, value, wallClockMs);
        }

        return result;
    }

    private DeliveryInstructions With(string key, TypedValue value, long wallClockMs) =>
        key switch
        {
            TimeAnnotation or "_AMQ_SCHED_DELIVERY" => NotBefore(MillisecondsOf(key, value)),
            "x-opt-delivery-delay" or "AMQ_SCHEDULED_DELAY" when MillisecondsOf(key, value) is > 0 and var delayMs => NotBefore(
                wallClockMs + Math.Min(delayMs, long.MaxValue - wallClockMs)
            ),
            // A field would round a timestamp to seconds.
            "_AMQ_DUPL_ID" when value.Code == FormatCode.Timestamp => this with { DuplicateId = $"@{value.Number}" },
            "_AMQ_DUPL_ID" => this with { DuplicateId = value.ToField().Identity },
            "x-opt-delivery-cron"
            or "x-opt-scheduled-enqueue-time"
            or "x-opt-delivery-repeat"
            or "AMQ_SCHEDULED_CRON"
            or "AMQ_SCHEDULED_REPEAT"
            or "_AMQ_LVQ_NAME" when value is { Number: not 0, Text: not ("" or "0") } => throw new AmqpException(
                ReplyCode.NotImplemented,
                $"this broker does not support {key}"
            ),
            _ => this,
        };

    private DeliveryInstructions NotBefore(long dueMs) => this with { DueMs = Math.Max(DueMs, dueMs) };
}
