using System.Collections.Immutable;
using System.Globalization;
using System.Text;
using LogCluster.Core;
using LogCluster.DeliveryEngine.Routing;
using LogCluster.Protocol.Amqp;

namespace LogCluster.QueueService.Topologies;

/// <summary>
/// The binding index for consistent-hash exchanges, whose binding keys are weights. Uses weighted rendezvous hashing (Schindelhauer and
/// Schomaker): each binding scores the message, and the best score wins. All nodes agree without shared state, and adding or removing a
/// binding remaps only that binding's messages.
/// </summary>
internal sealed class HashIndex : IBindingIndex
{
    public const string Type = "x-consistent-hash";
    private const string HeaderArgument = "hash-header";
    private const string PropertyArgument = "hash-property";

    private readonly string? _header;
    private readonly string? _property;
    private readonly ImmutableSortedDictionary<AmqpBinding, (uint Seed, int Weight)> _bindings;

    public HashIndex(FieldTable arguments)
    {
        (_header, _property) = (arguments.Find(HeaderArgument)?.Text, arguments.Find(PropertyArgument)?.Text);
        _bindings = ImmutableSortedDictionary.Create<AmqpBinding, (uint, int)>(AmqpBinding.ByAge);
    }

    private HashIndex(HashIndex former, ImmutableSortedDictionary<AmqpBinding, (uint Seed, int Weight)> bindings) =>
        (_header, _property, _bindings) = (former._header, former._property, bindings);

    /// <summary>Returns why the exchange arguments are invalid, or null.</summary>
    public static string? FaultOf(FieldTable arguments) =>
        arguments.Find(PropertyArgument) switch
        {
            null => null,
            _ when arguments.Find(HeaderArgument) is not null => $"{HeaderArgument} and {PropertyArgument} are mutually exclusive",
            { Text: "correlation_id" or "message_id" or "timestamp" } => null,
            _ => $"{PropertyArgument} must be correlation_id, message_id or timestamp",
        };

    /// <summary>Parses a binding key as a weight. Returns null unless it is a positive integer.</summary>
    public static int? WeightOf(string key) =>
        int.TryParse(key, NumberStyles.None, CultureInfo.InvariantCulture, out var weight) && weight > 0 ? weight : null;

    public IBindingIndex With(AmqpBinding binding) =>
        new HashIndex(this, _bindings.Add(binding, (HashOf($"{binding.Record.Target}"), WeightOf(binding.Record.Key) ?? 1)));

    public IBindingIndex Without(AmqpBinding binding) => new HashIndex(this, _bindings.Remove(binding));

    public void Match(List<string> keys, MessageProperties properties, List<AmqpBinding> matches, RoutingWork work)
    {
        if (!work.TryRead(properties.Bytes.Length) || !work.TrySpend(_bindings.Count))
            return;
        var hash = _property switch
        {
            "correlation_id" => Crc32C.Compute(properties.ToBasic().EncodedCorrelationId),
            "message_id" => Crc32C.Compute(properties.ToBasic().EncodedMessageId),
            "timestamp" => Crc32C.Compute(properties.ToBasic().EncodedTimestamp),
            _ => HashOf(_header is null ? keys[0] : properties.FindHeader(_header)?.Identity ?? ""),
        };
        if (_bindings.Count > 0)
            matches.Add(_bindings.MaxBy(one => Math.Log(Draw(hash, one.Value.Seed)) / one.Value.Weight).Key);
    }

    private static uint HashOf(string text) => Crc32C.Compute(Encoding.UTF8.GetBytes(text));

    /// <summary>Hashes a message and a binding to a number in (0, 1], using the SplitMix64 finalizer.</summary>
    private static double Draw(uint hash, uint seed)
    {
        var bits = ((ulong)hash << 32) | seed;
        bits = (bits ^ (bits >> 30)) * 0xBF58476D1CE4E5B9;
        bits = (bits ^ (bits >> 27)) * 0x94D049BB133111EB;
        return Math.ScaleB(((bits ^ (bits >> 31)) >> 11) + 1, -53);
    }
}
