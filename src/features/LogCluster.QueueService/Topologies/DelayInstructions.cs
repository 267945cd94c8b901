using LogCluster.DeliveryEngine.Routing;
using LogCluster.Protocol.Amqp;
using LogCluster.Records;
using LogCluster.Rules;

namespace LogCluster.QueueService.Topologies;

/// <summary>
/// Gives the publishers of a <see cref="DelayedExchanges">delayed exchange</see> cancellation, deduplication and half messages, by
/// translating their headers for its exchange topic. Only a direct publish has instructions: the publisher of a dead letter, or of another
/// exchange, may have no permission on this exchange.
/// <para>
/// Deduplication requires an argument, because frameworks retry a message through a delayed exchange with the same id. A check-back passes
/// through the delay queue like a due message, and differs from one by its <c>x-check-attempt</c> header.
/// </para>
/// </summary>
internal static class DelayInstructions
{
    public const string DeduplicationArgument = "x-message-deduplication";
    public const string CheckQueueArgument = "x-check-queue";

    /// <summary>Selects the exchange arguments that its delay queue stores too.</summary>
    public static FieldTable ArgumentsOf(FieldTable exchange) =>
        FieldTable.Of(exchange.Fields.Where(argument => argument.Name is DeduplicationArgument or CheckQueueArgument));

    /// <summary>Returns why the arguments of a delayed exchange are invalid, or null.</summary>
    public static string? FaultOf(FieldTable arguments) =>
        arguments.Find(DeduplicationArgument) is { Flag: null } ? $"invalid arg '{DeduplicationArgument}': it must be a boolean"
        : arguments.Find(CheckQueueArgument) is { Text: null or "" } ? $"invalid arg '{CheckQueueArgument}': it must be the name of a queue"
        : null;

    /// <summary>Returns the id by which instructions refer to a message; empty without one.</summary>
    public static ReadOnlyMemory<byte> IdOf(MessageProperties properties) =>
        MessageProperties.BytesOf(properties.FindHeader(QueueHeaders.MessageId)) is { IsEmpty: false } id ? id : properties.MessageId;

    /// <summary>
    /// Returns the instruction of a message, or null. Applications have their own <c>x-action</c> headers, so an instruction requires both
    /// a known value and the header <c>x-message-id</c>.
    /// </summary>
    public static string? ActionOf(MessageProperties properties) =>
        KnownActionOf(properties) is { } action && !MessageProperties.BytesOf(properties.FindHeader(QueueHeaders.MessageId)).IsEmpty
            ? action
            : null;

    /// <summary>
    /// Returns whether a message has an instruction without its id. Only the arguments of an exchange show that <c>x-action</c> is not the
    /// application's own header.
    /// </summary>
    public static bool LacksId(MessageProperties properties, AmqpQueue delayQueue) =>
        KnownActionOf(properties) is not null && ActionOf(properties) is null && delayQueue.Arguments.Fields.Any();

    private static string? KnownActionOf(MessageProperties properties) =>
        properties.FindHeader(QueueHeaders.Action)?.Text is var action and ("cancel" or "replace" or "prepare" or "commit" or "rollback")
            ? action
            : null;

    public static bool Deduplicates(AmqpQueue delayQueue) => delayQueue.Arguments.Find(DeduplicationArgument)?.Flag == true;

    /// <summary>Returns whether a message that has left the exchange topic is a check-back.</summary>
    public static bool IsCheckBack(MessageProperties properties) => properties.FindHeader(QueueHeaders.CheckAttempt) is not null;

    /// <summary>Adds the record headers that identify a message to the exchange topic, and its instruction.</summary>
    public static void AddHeaders(AmqpMessage message, AmqpQueue delayQueue, List<RecordHeader> headers)
    {
        var properties = message.Properties;
        if (IdOf(properties) is not { IsEmpty: false } id)
            return;
        var isDirect = !message.IsDeadLetter && message.Exchange == delayQueue.Record.DelayedExchange;
        var deduplicates = isDirect && Deduplicates(delayQueue);
        headers.Add(new(deduplicates ? QueueHeaders.MessageId : QueueHeaders.RepeatableId, id));
        if (isDirect && ActionOf(properties) is { } action)
            headers.Add(RecordHeader.OfText(QueueHeaders.Action, action));
        foreach (var attempt in deduplicates ? properties.Headers.Where(header => InstructionReader.CountsAttempts(header.Name)) : [])
            headers.Add(new(attempt.Name, MessageProperties.BytesOf(attempt)));
    }

    /// <summary>Marks a message from the exchange topic as a check-back, or removes such a mark that its publisher has copied.</summary>
    /// <param name="attempt">The number that the exchange topic has added; null for a due message.</param>
    public static AmqpMessage WithCheckAttempt(AmqpMessage message, int? attempt) =>
        attempt is { } number
            ? message.With(message.Properties.WithAnnotations([Field.Of(QueueHeaders.CheckAttempt, number)], mustFit: true))
        : IsCheckBack(message.Properties) ? message.With(RecordOverrides.WithoutHeader(message.Properties, QueueHeaders.CheckAttempt))
        : message;

    /// <summary>Removes the instruction, so that a retry which copies the headers does not repeat it.</summary>
    public static MessageProperties WithoutAction(MessageProperties properties) =>
        ActionOf(properties) is null ? properties : RecordOverrides.WithoutHeader(properties, QueueHeaders.Action);
}
