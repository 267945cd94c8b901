using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Nodes;
using LogCluster.Admin.Amqp;
using LogCluster.Admin.Diagnosis;
using LogCluster.Admin.Queues;
using LogCluster.Rules.Diagnosis;

namespace LogCluster.Wording;

/// <summary>Builds status text in queue terminology: queue names, messages and consumers instead of groups, records and members.</summary>
public static class QueueText
{
    private static readonly JsonSerializerOptions Readable = new() { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping };

    /// <summary>Describes a queue's status, or explains why the status is unavailable.</summary>
    public static GroupStatusText DiagnosisOf(QueueInfo queue)
    {
        var text = DiagnosisOfMessages(queue);
        return text with { Sentence = string.Join(' ', LossesOf(queue).Prepend(text.Sentence)) };
    }

    private static IEnumerable<string> LossesOf(QueueInfo queue)
    {
        if (Array.Find(queue.Bindings, binding => binding.IsDead) is { } dead)
            yield return $"The binding from {dead.Source} routes nothing, because the user who created it no longer has the required "
                + "permission. Recreate it as another user.";
        if (queue.IsUnbound)
            yield return "It is not bound to its topic, so it misses every message. Reconnect its consumer to restore the binding.";
        if (queue is { IsFull: true, Subscription: not null })
            yield return "It is full, so the publishers of its topic are blocked.";
        if (queue.MissingExchange is { } missing)
            yield return $"Its dead letters reach no target, because the exchange {missing} does not exist.";
    }

    private static GroupStatusText DiagnosisOfMessages(QueueInfo queue) =>
        queue switch
        {
            { IsDeclared: true, Figures.Ready: null } => new($"{queue.Name} is down: no node serves it now.", "logctl health"),
            { HasOnlyUnmatched: true, Figures.Ready: { } ready } => new(
                $"{queue.Name} has {Plural.Of(ready, "ready message")} that no consumer's selector matches.",
                queue.Group is null ? null : $"logctl queues peek {WordsFor(queue.Name, queue.Vhost)}"
            ),
            { Diagnosed: { } diagnosed } => GroupStatusText.Of(diagnosed),
            { Group: null } => new($"{queue.Name} is temporary, so it has no log and no status.", null),
            _ => new(
                $"The status of {queue.Name} requires permission to describe group {queue.Group}. Ask an administrator for that "
                    + "ACL, or for RabbitMQ permissions on the queue.",
                null
            ),
        };

    /// <summary>Returns a queue's status as one word.</summary>
    public static string ConditionOf(QueueInfo queue) =>
        queue switch
        {
            { IsDeclared: true, Figures.Ready: null } => "Down",
            { IsUnbound: true } => "Unbound",
            { HasOnlyUnmatched: true } => "Unmatched",
            { Diagnosed: { Status.Condition: Condition.Stopped or Condition.NoMembers } diagnosed } => HoldsDeadLetters(diagnosed)
                ? "DeadLetters"
                : "NoConsumers",
            { Diagnosed.Status.Condition: var condition } => $"{condition}",
            { Group: null } => "Temporary",
            _ => $"{Condition.Unknown}",
        };

    public static bool IsProblem(QueueInfo queue) =>
        queue is { IsDeclared: true, Figures.Ready: null } or { Diagnosed.Status.IsProblem: true } or { Diagnosed.Obstacle: not null }
        || LossesOf(queue).Any();

    /// <summary>Returns the shell-quoted command-line arguments that select a queue, including <c>--vhost</c> if required.</summary>
    public static string WordsFor(string name, string host, string options = "") =>
        SafeText.Arguments(
            name,
            host is "" or ManagementClient.DefaultHost ? options : $"{SafeText.Option("--vhost", host)} {options}".TrimEnd()
        );

    /// <summary>
    /// Returns an AMQP message's exchange and properties, prefixed with <c>amqp.</c>, and its non-text headers, for display. Empty for
    /// other records.
    /// </summary>
    public static List<(string Name, string Text)> PropertiesOf(IReadOnlyCollection<KeyValuePair<string, byte[]?>> headers)
    {
        if (MessageHead.Find(headers) is not { } head)
            return [];
        var known = headers.Select(header => header.Key).ToHashSet(StringComparer.Ordinal);
        var properties = head.Where(entry => entry.Key is not ("headers" or "routing_key") && TextOf(entry.Value) is not "");
        var typed = head["headers"]?.AsObject().Where(entry => !known.Contains(entry.Key)) ?? [];
        return
        [
            .. properties.Select(entry => ($"amqp.{entry.Key}", TextOf(entry.Value))),
            .. typed.Select(entry => (entry.Key, TextOf(entry.Value))),
        ];
    }

    internal static string TitleOf(SubscriptionRow subscription) =>
        (subscription.Name.Length > 0 ? $"subscription {subscription.Name}" : "subscriber")
        + (subscription.ClientId.Length > 0 ? $" of client {subscription.ClientId}" : "")
        + $" to the topic {subscription.Topic}";

    internal static string TitleOf(AmqpQueueStorage queue) =>
        queue.Vhost == ManagementClient.DefaultHost ? queue.Name : $"{queue.Name} of {queue.Vhost}";

    internal static string TitleOf(DiagnosedGroup group) => group.Declared is { } queue ? TitleOf(queue) : group.Description.Group;

    /// <summary>Returns the queue-specific status text; null if the general group text also fits.</summary>
    internal static GroupStatusText? Find(DiagnosedGroup diagnosed)
    {
        if (diagnosed is { Obstacle: { } obstacle, Status.IsProblem: false })
            return new($"{TitleOf(diagnosed)} cannot forward its dead letters: {obstacle}.", "logctl health");
        var (status, declared) = (diagnosed.Status, diagnosed.Declared);
        var (name, host) = (declared?.Name ?? diagnosed.Description.Group, declared?.Vhost ?? "");
        var words = WordsFor(name, host);
        var count = PartitionLag.TotalOf(diagnosed.Lags);
        var open = Plural.Of(count, "message");
        var stillMs = status.Partitions.Where(one => one.Condition == status.Condition).Min(one => one.StillSinceMs);
        var stuck =
            $"is stuck with {open}, and none has been acknowledged for {Units.Duration((status.Sample.AtMs - stillMs ?? 0) / 1000.0)}";
        (string? rest, string? next) = (status.Condition, diagnosed.Figures) switch
        {
            (Condition.Stopped or Condition.NoMembers, _) when HoldsDeadLetters(diagnosed) => (
                $"holds {Plural.Of(count, "dead letter")}",
                $"redrive {words}"
            ),
            (Condition.Stopped, _) => ($"has no consumers, and {open}", null),
            (Condition.NoMembers, _) => ($"has no consumers, but messages have arrived recently, and it has {open}", $"peek {words}"),
            (Condition.Held, _) => ($"is paused, with {open}", $"resume {words}"),
            (Condition.Stuck, { RedeliverRate: > 0 and var rate }) => (
                $"{stuck}: its consumers requeue in a loop, {rate:0.#} times per second",
                $"skip {words}"
            ),
            (Condition.Stuck, { Unacknowledged: > 0 and var held }) => (
                $"{stuck}: a consumer hangs, and neither acknowledges nor requeues {Plural.Of(held, "message")}",
                $"consumers {words}"
            ),
            (Condition.Stuck, _) => ($"{stuck}, although it has consumers", $"consumers {words}"),
            (Condition.TooSlow, _) => (
                "is too slow, and could use more consumers: they acknowledge "
                    + $"{status.Partitions.Sum(one => one.ReadPerSecond):0.#} messages/s while "
                    + $"{status.Partitions.Sum(one => one.WrittenPerSecond):0.#} arrive, and the queue has {open}",
                $"describe {WordsFor(name, host, "--watch")}"
            ),
            _ => (null, null),
        };
        return rest is null ? null : new($"{TitleOf(diagnosed)} {rest}.", next is null ? null : $"logctl queues {next}");
    }

    private static bool HoldsDeadLetters(DiagnosedGroup group) =>
        group.Declared is { HoldsDeadLetters: true } && PartitionLag.TotalOf(group.Lags) > 0;

    private static string TextOf(JsonNode? value) =>
        value?.GetValueKind() == JsonValueKind.String ? (string)value! : value?.ToJsonString(Readable) ?? "null";
}
