using System.Text.RegularExpressions;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;

namespace LogCluster.QueueService.Topologies;

/// <summary>
/// Settings for the queues and exchanges whose names match a pattern. Only the matching policy with the highest priority applies.
/// </summary>
internal sealed class AmqpPolicy(PolicyRecord record)
{
    /// <summary>
    /// The name pattern. It does not use the matcher of decision 0017: only administrators set it, and RabbitMQ patterns often use
    /// lookahead.
    /// </summary>
    private readonly Regex _pattern = new(record.Pattern, RegexOptions.CultureInvariant, TimeSpan.FromSeconds(2));

    public PolicyRecord Record => record;

    public FieldTable Definition => new(record.Definition);

    /// <summary>The estimated memory use.</summary>
    public long MemoryBytes => 5_000 + (100L * record.Pattern.Length) + (2L * record.Definition.Length);

    /// <summary>Validates a policy. Throws <see cref="AmqpException"/> if it is invalid or has unsupported keys.</summary>
    public static void Check(PolicyRecord record)
    {
        if (record.ApplyTo is not ("all" or "exchanges" or "queues" or "classic_queues" or "quorum_queues" or "streams"))
            throw AmqpException.Precondition("apply-to must be all, exchanges, queues, classic_queues, quorum_queues or streams");
        if (record.Definition.IsEmpty)
            throw AmqpException.Precondition("a policy needs a definition");
        foreach (var field in new FieldTable(record.Definition).Fields)
        {
            if (FaultOf(field) is { } fault)
                throw AmqpException.Precondition($"invalid key '{field.Name}' in policy '{record.Name}': {fault}");
        }

        try
        {
            _ = new AmqpPolicy(record);
        }
        catch (RegexParseException e)
        {
            throw AmqpException.Precondition($"the pattern of a policy must be a regular expression: {e.Message}");
        }
    }

    /// <summary>Returns whether this policy matches a queue or exchange and outranks its current policy.</summary>
    public bool Claims(Destination target)
    {
        if (target.VirtualHost != record.VirtualHost || !IsForKindOf(target) || (target.Policy is { } rival && !Outranks(rival.Record)))
            return false;
        try
        {
            return _pattern.IsMatch(target.Name);
        }
        catch (RegexMatchTimeoutException)
        {
            return false;
        }
    }

    private bool IsForKindOf(Destination target) =>
        target is AmqpQueue queue
            ? !queue.IsDelayQueue
                && !(record.RestsOnTag && queue.Protection.NeedsResource)
                && (record.ApplyTo is "all" or "queues" || record.ApplyTo == $"{new QueueArguments(queue.Arguments).Type}_queues")
            : record.ApplyTo is "all" or "exchanges";

    /// <summary>Returns whether this policy has higher priority than another. The name breaks ties, so that all nodes agree.</summary>
    private bool Outranks(PolicyRecord rival) =>
        record.Priority == rival.Priority ? string.CompareOrdinal(record.Name, rival.Name) < 0 : record.Priority > rival.Priority;

    private static string? FaultOf(Field field) =>
        field.Name switch
        {
            AmqpExchange.AlternateArgument => field.Text is null ? "it must be a string" : null,
            var key when QueueOptions.Keys.Contains(key, StringComparer.Ordinal) => QueueOptions.FaultOf(key, field),
            // These choose how RabbitMQ stores and replicates, which no client can see.
            ['h', 'a', '-', ..] or "queue-mode" or "queue-version" or "queue-leader-locator" or "queue-master-locator" => null,
            "dead-letter-strategy" or "target-group-size" or "max-in-memory-length" or "max-in-memory-bytes" => null,
            _ => "LogCluster does not support it",
        };
}
