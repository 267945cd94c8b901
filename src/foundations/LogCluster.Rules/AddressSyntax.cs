namespace LogCluster.Rules;

/// <summary>Recognizes the names that AMQP 1.0 links interpret as addresses of RabbitMQ, ActiveMQ or Artemis. Pure.</summary>
public static class AddressSyntax
{
    /// <summary>Returns whether a name has a path, a scheme, a queue qualifier or options.</summary>
    public static bool IsStructured(string name) =>
        IsPath(name)
        || name.Contains("://", StringComparison.Ordinal)
        || name.Contains("::", StringComparison.Ordinal)
        || IndexOfOptions(name) >= 0;

    /// <summary>Returns whether a name begins like a RabbitMQ address of version 1 or 2.</summary>
    public static bool IsPath(string name) =>
        name.StartsWith('/')
        && name.Split('/', 4)
            is [_, "queue"]
                or [_, "queues" or "exchanges" or "queue" or "exchange" or "topic", _, ..]
                or [_, "amq", "queue", _];

    /// <summary>Returns the position of the question mark in <c>NAME?KEY=VALUE</c>, or -1.</summary>
    public static int IndexOfOptions(string name) =>
        name.IndexOf('?', StringComparison.Ordinal) is >= 0 and var at && name.AsSpan(at).Contains('=') ? at : -1;

    /// <summary>Returns whether one of the words between the dots of a name is a wildcard.</summary>
    public static bool HasWildcard(string name) =>
        name.AsSpan().ContainsAny('*', '#', '>') && Array.Exists(name.Split('.'), word => word is "*" or "#" or ">");

    /// <summary>Returns the unsupported feature that a queue or topic name selects, or null.</summary>
    public static string? FindUnsupported(string name, bool isQueue) =>
        name.Contains(',', StringComparison.Ordinal) ? "composite destinations"
        : name.StartsWith("ActiveMQ.Advisory.", StringComparison.Ordinal) ? "advisory topics"
        : name.StartsWith('/') && name.Split('/') is [_, "temp-queue" or "reply-queue", _, ..] ? "STOMP reply queues"
        : name.Contains(';', StringComparison.Ordinal) && name.EndsWith('}') ? "Qpid address options"
        : name is "activemq.management" or "activemq.notifications" ? "Artemis management"
        : isQueue && HasWildcard(name) && VirtualTopicOf(name) is null ? "queue wildcards"
        : null;

    /// <summary>Returns the topic of an ActiveMQ consumer queue, <c>Consumer.NAME.VirtualTopic.TOPIC</c>; null for other names.</summary>
    public static string? VirtualTopicOf(string queue) =>
        queue.StartsWith("Consumer.", StringComparison.Ordinal)
        && queue.IndexOf(".VirtualTopic.", StringComparison.Ordinal) is > 0 and var at
            ? queue[(at + 1)..]
            : null;
}
