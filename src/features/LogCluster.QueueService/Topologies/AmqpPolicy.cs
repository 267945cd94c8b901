using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.Rules.Patterns;

namespace LogCluster.QueueService.Topologies;

/// <summary>
/// Settings for the queues and exchanges whose names match a pattern. Only the matching policy with the highest priority applies.
/// </summary>
internal sealed class AmqpPolicy(PolicyRecord record)
{
    /// <summary>
    /// The regex step limit for matching one name against all policies of its virtual host, equivalent to a few milliseconds.
    /// </summary>
    private const int StepsPerNameMax = 200_000;

    /// <summary>
    /// The base regex step limit for matching a new policy against all existing names. Each name adds <see cref="StepsPerExistingName"/>.
    /// </summary>
    private const int StepsPerPolicyMax = 4_000_000;

    private const int StepsPerExistingName = 1_000;

    /// <summary>The compiled pattern; null if an older release accepted a pattern that this release does not support.</summary>
    private readonly BoundedRegex? _pattern = BoundedRegex.TryParse(record.Pattern, out var regex, out _) ? regex : null;

    /// <summary>The topic permission that the owner had when it set the policy; null if none restricted it.</summary>
    private readonly CatalogEntry? _topicPermission =
        record.TopicPermission is [_, ..] && RouteOwner.CallerOf(record.Owner) is { } owner
            ? new(new(CatalogKind.TopicPermission, owner.Principal.Name, record.VirtualHost, Subscription.Exchange), record.TopicPermission)
            : null;

    public bool HasValidPattern => _pattern is not null;

    /// <summary>The policy's unique key. A new policy replaces an existing policy with the same key.</summary>
    public (string VirtualHost, string Name, bool IsOperator) Identity => (record.VirtualHost, record.Name, record.IsOperator);

    public PolicyRecord Record => record;

    public FieldTable Definition => new(record.Definition);

    /// <summary>The estimated memory use.</summary>
    public long MemoryBytes => 5_000 + (200L * (_pattern?.StateCount ?? 0)) + (2L * record.Definition.Length);

    /// <summary>Validates a policy. Throws <see cref="AmqpException"/> if it is invalid or has unsupported keys.</summary>
    public static void Check(PolicyRecord record)
    {
        if (record.ApplyTo is not ("all" or "exchanges" or "queues" or "classic_queues" or "quorum_queues" or "streams"))
            throw AmqpException.Precondition("apply-to must be all, exchanges, queues, classic_queues, quorum_queues or streams");
        if (record.Definition.IsEmpty)
            throw AmqpException.Precondition("a policy requires a definition");
        foreach (var field in new FieldTable(record.Definition).Fields)
        {
            if (
                (FaultOf(field) ?? (record.IsOperator && !IsOperatorKey(field.Name) ? "an operator policy may set only limits" : null)) is
                { } fault
            )
                throw AmqpException.Precondition($"invalid key '{field.Name}' in policy '{record.Name}': {fault}");
        }

        if (!BoundedRegex.TryParse(record.Pattern, out _, out var error))
            throw AmqpException.Precondition($"the pattern of a policy must be a regular expression: {error}");
    }

    /// <summary>Returns the highest-priority operator policy or regular policy among the matches, or null.</summary>
    public static AmqpPolicy? Highest(IReadOnlyList<AmqpPolicy> matching, bool isOperator) =>
        matching
            .Where(policy => policy.Record.IsOperator == isOperator)
            .Aggregate((AmqpPolicy?)null, (best, policy) => best is null || policy.Outranks(best.Record) ? policy : best);

    /// <summary>
    /// Throws <see cref="AmqpException"/> if matching a new queue or exchange against the policies would exceed the step limit. Every node
    /// repeats the match, and an aborted match would let the name bypass a policy.
    /// </summary>
    public static void CheckCost(IEnumerable<AmqpPolicy> policies, Destination added)
    {
        long stepsLeft = StepsPerNameMax;
        foreach (var policy in policies)
        {
            if (policy.Match(added, ref stepsLeft) == RegexResult.LimitExceeded)
                throw policy.TooCostly(added);
        }
    }

    /// <summary>Throws <see cref="AmqpException"/> if matching this new policy against existing names would exceed a step limit.</summary>
    public void CheckCost(IEnumerable<Destination> existing)
    {
        long totalLeft = StepsPerPolicyMax;
        foreach (var target in existing.Where(IsForKindOf))
        {
            long stepsLeft = StepsPerNameMax;
            var result = Match(target, ref stepsLeft);
            totalLeft += StepsPerExistingName - (StepsPerNameMax - stepsLeft);
            if (result == RegexResult.LimitExceeded || totalLeft < 0)
                throw TooCostly(target);
        }
    }

    public bool Matches(Destination target)
    {
        long stepsLeft = StepsPerNameMax;
        return Match(target, ref stepsLeft) == RegexResult.Match;
    }

    /// <summary>Returns whether this policy matches a queue or exchange and outranks its current policy of the same kind.</summary>
    public bool Claims(Destination target) => Matches(target) && Highest([.. target.MatchingPolicies, this], record.IsOperator) == this;

    private RegexResult Match(Destination target, ref long stepsLeft) =>
        IsForKindOf(target) && _pattern is not null ? _pattern.Match(target.Name, ref stepsLeft) : RegexResult.NoMatch;

    private AmqpException TooCostly(Destination target) =>
        AmqpException.Precondition(
            $"the pattern of policy '{record.Name}' takes too many steps to match against {target}; simplify or anchor the pattern"
        );

    private static bool IsOperatorKey(string key) =>
        key
            is "expires"
                or "message-ttl"
                or "delivery-limit"
                or "overflow"
                or "queue-version"
                or "target-group-size"
                or ['m', 'a', 'x', '-', ..]
                or ['h', 'a', '-', ..];

    private bool IsForKindOf(Destination target) =>
        target.VirtualHost == record.VirtualHost
        && (
            target is AmqpQueue queue
                ? !queue.IsDelayQueue
                    && PermitsTopicOf(queue)
                    && !(record.RestsOnTag && queue.Protection.NeedsResource)
                    && (record.ApplyTo is "all" or "queues" || record.ApplyTo == $"{new QueueArguments(queue.Arguments).Type}_queues")
                : !record.IsOperator && record.ApplyTo is "all" or "exchanges"
        );

    /// <summary>
    /// Returns whether the policy's owner may read a subscription's topic. Otherwise the policy is skipped, because it could discard or
    /// divert messages.
    /// </summary>
    private bool PermitsTopicOf(AmqpQueue queue) =>
        !queue.StoresTopic || _topicPermission?.Permits(PermissionKind.Read, queue.Subscription?.Topic ?? Subscription.AnyTopic) != false;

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
