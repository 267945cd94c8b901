using LogCluster.AmqpComparison.Running;

namespace LogCluster.AmqpComparison;

/// <summary>The intended differences, which docs/amqp.md lists too. Each ends its sequence, because the states then differ.</summary>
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
        ("Messages that return together leave again in the order of their queue. RabbitMQ returns them consumer by consumer.", result =>
            result.Ours.Sent.Split(' ') is [_, "basic.nack" or "basic.recover" or "basic.recover-async" or "tx.commit", ..]
            && result.Ours.Counts == result.Theirs.Counts
            && WithoutTurns(result.Ours).SequenceEqual(WithoutTurns(result.Theirs))
        ),
    ];

    public static string? ReasonFor(Result result) => Array.Find(All, difference => difference.Applies(result)).Reason;

    private static IEnumerable<string> WithoutTurns(Outcome outcome) =>
        outcome.Received.Split('\n').Select(line => line.Split(" redelivered ")[^1]).Order(StringComparer.Ordinal);
}
