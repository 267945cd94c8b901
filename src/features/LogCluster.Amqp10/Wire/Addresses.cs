using System.Text;
using LogCluster.Core;
using LogCluster.QueueService.Protocols;

namespace LogCluster.Amqp10.Wire;

/// <summary>Parses and formats addresses: RabbitMQ's version 2 paths, and bare names.</summary>
internal static class Addresses
{
    public const string Management = "/management";

    /// <summary>Parses a link or message address.</summary>
    /// <param name="isTopic">Whether a bare name is a topic.</param>
    public static LinkAddress Parse(string address, bool isTopic) =>
        address.Split('/', 5) switch
        {
            ["", "queues", { Length: > 0 } queue] => new(AddressKind.Queue, Decode(queue)),
            ["", "exchanges", { Length: > 0 } exchange] => new(AddressKind.Exchange, Decode(exchange)),
            ["", "exchanges", { Length: > 0 } exchange, var key] => new(AddressKind.Exchange, Decode(exchange), Decode(key)),
            ["", "queues" or "exchanges", _, ..] => throw Errors.InvalidField(
                $"the address '{Excerpt.Of(address)}' must be /queues/QUEUE or /exchanges/EXCHANGE/KEY, with percent-encoded names"
            ),
            _ => new(isTopic ? AddressKind.Topic : AddressKind.AutoCreatedQueue, Checked(address)),
        };

    public static string OfQueue(string name) => $"/queues/{Uri.EscapeDataString(name)}";

    /// <summary>Decodes a percent-encoded name or routing key.</summary>
    public static string Decode(string segment) => Checked(Uri.UnescapeDataString(segment));

    /// <summary>Returns a name or routing key, or throws if it is too long.</summary>
    public static string Checked(string name) =>
        Encoding.UTF8.GetByteCount(name) <= byte.MaxValue
            ? name
            : throw Errors.InvalidField($"'{Excerpt.Of(name)}' is longer than 255 bytes");
}
