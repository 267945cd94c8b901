using LogCluster.Core.Security;
using LogCluster.Rules.Selectors;

namespace LogCluster.QueueService.Topologies;

/// <summary>
/// Limits the selector work that one user's subscriptions add to each message of a topic. Routing always completes its selectors, so a
/// costly subscription is rejected when it is created (docs/internals/queues.md#jms).
/// </summary>
internal static class SelectorBudget
{
    /// <summary>The selector cost that is always accepted, because writing the message to its queue would cost more.</summary>
    private const int FreeSteps = 100;

    /// <summary>The maximum selector steps per user and topic, equivalent to about 0.25 ms per message.</summary>
    private const int StepsMax = 25_000;

    /// <summary>Returns why a subscription does not fit the budget, or null.</summary>
    /// <param name="queues">Lists all queues. A queue that the subscription replaces does not count.</param>
    public static string? FaultOf(Subscription wanted, string virtualHost, Principal? user, Func<IEnumerable<AmqpQueue>> queues)
    {
        var steps = CostOf(MessageSelector.Parse(wanted.Selector));
        if (steps == 0)
            return null;
        var replaced = wanted.IsPrivate ? null : wanted.QueueName;
        var usedSteps = queues()
            .Where(queue => queue.VirtualHost == virtualHost && queue.Name != replaced && queue.Phase != QueuePhase.Deleting)
            .Where(queue => queue.Subscription is { } other && MayOverlap(other.Topic, wanted.Topic) && queue.Creator == user)
            .Sum(queue => CostOf(queue.Selector));
        return steps + usedSteps <= StepsMax
            ? null
            : $"the selector is too costly for the topic '{wanted.Topic}': it requires {steps} steps per message, and this user's other "
                + $"subscriptions use {usedSteps} of {StepsMax}; shorten the selector, avoid _ between two % in LIKE patterns, "
                + "or delete unused subscriptions";
    }

    /// <summary>Returns whether a binding would evaluate a costly selector for a topic whose budget does not include it.</summary>
    public static bool IsBypassedBy(AmqpQueue queue, AmqpExchange source, string key) =>
        queue.Subscription is { Topic: var topic }
        && (source.Name, key) != (Subscription.Exchange, topic)
        && (source.Name, source.Record.Type, key) != (topic, "direct", "")
        && CostOf(queue.Selector) > 0;

    private static long CostOf(MessageSelector? selector) => Math.Max(0, (selector?.EstimatedSteps ?? 0) - FreeSteps);

    private static bool MayOverlap(string left, string right) =>
        left == right || left.AsSpan().ContainsAny('*', '#') || right.AsSpan().ContainsAny('*', '#');
}
