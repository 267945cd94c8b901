using System.Globalization;
using System.Text;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Rules;

namespace LogCluster.DeliveryEngine.Routing;

/// <summary>
/// Builds the records relayed between partitions of an exchange, because client libraries map the same key to different partitions. They
/// leave through an outbox whose target is the exchange itself, and so arrive exactly once and in order. There are two kinds:
/// <code>
/// kind          goes to                          so that
/// instruction   the key's other usual partition  a cancel, replace, commit or rollback finds the messages of another library
/// delivery      the key's murmur2 partition      one partition sees all messages with an id, and drops the duplicates
/// </code>
/// A message waits for its time where it was appended. So nothing that one library does depends on the speed of a relay.
/// </summary>
internal static class CrossPartitionRecords
{
    /// <summary>
    /// Creates a relayed instruction. Its value is the key of the affected messages; its own key only selects the partition.
    /// </summary>
    /// <param name="upToMs">The latest append time of the messages that the instruction affects.</param>
    public static ExchangeMessage Instruction(
        ExchangeMessage original,
        ExchangeAction action,
        long upToMs,
        int partition,
        InstructionReader exchange
    ) =>
        new ExchangeMessage
        {
            Offset = original.Offset,
            Key = Enumerable
                .Range(0, int.MaxValue)
                .Select(number => Encoding.ASCII.GetBytes($"{number}"))
                .First(key => Partitioner.ForKey(key, exchange.PartitionCount) == partition),
            Value = original.Key,
            Headers = [new() { Name = exchange.Settings.IdHeader, Value = original.Id }],
        }.With(original.AppendedMs, (QueueHeaders.Action, $"{action}".ToLowerInvariant()), (QueueHeaders.Relay, $"{upToMs}"));

    /// <summary>Creates the relay of a due message. A replacement keeps its action, because it is never a duplicate.</summary>
    public static ExchangeMessage Delivery(ExchangeMessage message)
    {
        var isReplacement = message.Text(QueueHeaders.Action) == "replace";
        var relay = message.With(message.DueMs, (QueueHeaders.Relay, $"{message.AppendedMs}"));
        relay.Headers.RemoveAll(header => header.Name == QueueHeaders.Cron || (header.Name == QueueHeaders.Action && !isReplacement));
        return relay;
    }

    /// <summary>Restores the original headers, position and time of a record that this exchange has relayed.</summary>
    public static void Unwrap(ExchangeMessage message, string exchange)
    {
        if (
            message.Headers is not [.., { Name: QueueHeaders.Relay } time, { Name: QueueHeaders.Origin } origin]
            || ExchangeHop.Parse(ExchangeMessages.TextOf(origin.Value)) is not { } hop
            || hop.Exchange.Partition < 0
            || (hop.Exchange.Topic, hop.Target) != (exchange, exchange)
            || !long.TryParse(ExchangeMessages.TextOf(time.Value), NumberStyles.None, CultureInfo.InvariantCulture, out var appendedMs)
        )
            return;
        message.Headers.RemoveRange(message.Headers.Count - 2, 2);
        (message.RelayedFrom, message.Offset, message.AppendedMs) = (hop.Exchange.Partition, hop.Offset, appendedMs);
    }

    /// <summary>Converts a relayed delivery back to an ordinary message. Returns false for an instruction.</summary>
    public static bool TryTakeBack(ExchangeMessage relay)
    {
        Invariant.Check(relay.Headers[^1].Name == QueueHeaders.Relay);
        if (relay.Text(QueueHeaders.Action) is not (null or "replace"))
            return false;
        relay.Headers.RemoveAt(relay.Headers.Count - 1);
        return true;
    }

    public static bool IsRelayed(this ExchangeMessage message) => message.RelayedFrom >= 0;

    /// <summary>
    /// Returns whether a relayed instruction applies to a pending message with the same id, based on key and append time.
    /// </summary>
    public static bool Concerns(ExchangeMessage instruction, ExchangeMessage pending) =>
        pending.AppendedMs <= instruction.AppendedMs
        && pending.Key.GetValueOrDefault().Span.SequenceEqual(instruction.Value.GetValueOrDefault().Span);
}
