using LogCluster.AmqpComparison.Running;

namespace LogCluster.AmqpComparison;

/// <summary>The intended differences (see docs/develop/amqp.md). Each ends its sequence, because the states then differ.</summary>
internal static class AcceptedDifferences
{
    private static readonly (string Reason, Func<Result, bool> Applies)[] All =
    [
        ("A commit whose target queue was deleted closes only its channel, since the other channels have done nothing wrong.", result =>
            result.Theirs.Received.Contains("code=506 class=90") && result.Ours.Received.Contains("code=406 class=90")
        ),
        (
            "A consumer cannot take the tag of the consumer of direct replies, since the client could not tell their deliveries apart.",
            result => result.Ours.Sent.Contains(" consumer=r") && result.Ours.Received.Contains("code=530 class=60 method=20")
        ),
        ("A deletion with if-empty spares unacknowledged messages. RabbitMQ counts only the ready ones.", result =>
            result.Ours.Sent.Split(' ') is [_, "queue.delete", ..]
            && result.Ours.Sent.Contains("if-empty")
            && result.Ours.Received.Contains("code=406 class=50 method=40")
            && !result.Theirs.Received.Contains("code=")
            && (result.History.Contains("basic.deliver") || result.History.Contains("basic.get-ok"))
        ),
        ("Messages that return together leave again in the order of their queue. RabbitMQ returns them consumer by consumer.", result =>
            result.Ours.Sent.Split(' ') is [_, "basic.nack" or "basic.recover" or "basic.recover-async" or "tx.commit", ..]
            && result.Ours.Counts == result.Theirs.Counts
            && WithoutTurns(result.Ours).SequenceEqual(WithoutTurns(result.Theirs))
        ),
        ("A message that returns to a full queue goes to a consumer that has room. RabbitMQ drops it first.", result =>
            result.History.Contains("x-max-length")
            && Bodies(result.Ours, " redelivered ").Except(Bodies(result.Theirs), StringComparer.Ordinal).Any()
            && Returns(result.Ours)
        ),
        ("Messages that are written together leave by their priorities. RabbitMQ gives each to a waiting consumer as it comes.", result =>
            result.History.Contains("x-max-priority")
            && (result.Ours.Sent.Split("basic.publish").Length > 2 || result.Ours.Sent.Contains("tx.commit"))
            && result.Ours.Counts == result.Theirs.Counts
            && Bodies(result.Ours, " priority=").Any()
            && Bodies(result.Ours).Count() == Bodies(result.Theirs).Count()
        ),
        ("The keys in x-death keep their order. RabbitMQ changes it when it takes out those of BCC.", result =>
            result.Ours.Counts == result.Theirs.Counts && WithSortedKeys(result.Ours) == WithSortedKeys(result.Theirs)
        ),
        ("Messages that are written together also overflow by their priorities.", result =>
            result.History.Contains("x-max-priority")
            && result.Ours.Sent.Contains("queue=dead")
            && result.Ours.Received.Contains("maxlen")
            && result.Ours.Counts == result.Theirs.Counts
            && Bodies(result.Ours).Order(StringComparer.Ordinal).SequenceEqual(Bodies(result.Theirs).Order(StringComparer.Ordinal))
            && !Bodies(result.Ours).SequenceEqual(Bodies(result.Theirs))
        ),
        ("A reply address cannot be purged or consumed, since it is not a queue.", result =>
            result.Ours.Sent.Split(' ') is [var channel, "queue.purge" or "basic.consume", ..]
            && result.Ours.Received.Contains("code=404")
            && result.History.Split($"{channel} queue.declare-ok queue=")[^1].StartsWith($"{Channel.ReplyQueue}.", StringComparison.Ordinal)
        ),
        ("An acknowledgement for a deleted queue spares the next queue of that name. RabbitMQ drops one of its messages.", result =>
            result.Ours.Sent.Split(' ') is [var channel, "channel.close", ..]
            && result.Ours.Received == result.Theirs.Received
            && result.History.Split($"< {channel} basic.cancel ") is [_, .., var since]
            && since.Contains("queue.declare ")
            && since.Contains($"> {channel} basic.ack")
            && MessageCount(result.Ours) > MessageCount(result.Theirs)
        ),
    ];

    public static string? ReasonFor(Result result) => Array.Find(All, difference => difference.Applies(result)).Reason;

    private static int MessageCount(Outcome outcome) =>
        outcome.Counts.Split("messages=").Skip(1).Sum(rest => int.Parse(rest.Split(' ', ',')[0]));

    private static bool Returns(Outcome outcome) =>
        Array.Exists([" requeue", "tx.commit", ".close"], $"{outcome.Sent}{outcome.Received}".Contains);

    /// <summary>The bodies of the received messages whose lines have a part.</summary>
    private static IEnumerable<string> Bodies(Outcome outcome, string part = "") =>
        outcome
            .Received.Split('\n')
            .Where(line => line.Contains(" body") && line.Contains(part))
            .Select(line => line.Split(" body")[1].Split(' ')[0]);

    private static string WithSortedKeys(Outcome outcome) =>
        string.Concat(
            outcome
                .Received.Split(["routing-keys=A:[", "],time="], StringSplitOptions.None)
                .Select((piece, index) => index % 2 == 0 ? piece : string.Join(',', piece.Split(',').Order(StringComparer.Ordinal)))
        );

    private static IEnumerable<string> WithoutTurns(Outcome outcome) =>
        outcome.Received.Split('\n').Select(line => line.Split(" redelivered ")[^1]).Order(StringComparer.Ordinal);
}
