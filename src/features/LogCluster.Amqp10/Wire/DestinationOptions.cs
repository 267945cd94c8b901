using System.Globalization;
using LogCluster.Core;
using LogCluster.Protocol.Amqp;
using LogCluster.Rules;

namespace LogCluster.Amqp10.Wire;

/// <summary>The consumer options that ActiveMQ and Artemis clients append to an address, as in <c>orders?consumer.priority=5</c>.</summary>
internal readonly record struct DestinationOptions(long? Priority, bool IsExclusive, bool NoLocal, string? Selector)
{
    /// <summary>Separates an address from its options. Throws <see cref="AmqpException"/> for an unsupported option.</summary>
    public static (string Name, DestinationOptions Options) Split(string address) =>
        AddressSyntax.IndexOfOptions(address) is >= 0 and var at && !AddressSyntax.IsPath(address)
            ? (address[..at], address[(at + 1)..].Split('&').Aggregate(default(DestinationOptions), Add))
            : (address, default);

    private static DestinationOptions Add(DestinationOptions options, string option) =>
        option.Split('=', 2) switch
        {
            // The client's link credit is its prefetch, and dispatch is always asynchronous.
            ["consumer.prefetchSize" or "consumer.dispatchAsync", _] or ["consumer.retroactive", "false"] => options,
            ["consumer.priority" or "consumer-priority", var text]
                when long.TryParse(text, CultureInfo.InvariantCulture, out var priority) => options with
            {
                Priority = priority,
            },
            ["consumer.exclusive", var text] when bool.TryParse(text, out var flag) => options with { IsExclusive = flag },
            ["consumer.noLocal", var text] when bool.TryParse(text, out var flag) => options with { NoLocal = flag },
            ["consumer.selector", var text] => options with { Selector = Uri.UnescapeDataString(text.Replace('+', ' ')) },
            _ => throw Errors.Unsupported($"the destination option '{Excerpt.Of(option)}'"),
        };
}
