using System.Collections.Immutable;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;

namespace LogCluster.Metadata.Images;

/// <summary>A registered broker. Immutable.</summary>
/// <param name="Epoch">The offset of its registration record, so every later registration has a higher epoch.</param>
/// <param name="IsFenced">
/// A fenced broker cannot be elected, and clients do not see it. It may keep partitions where it is alone in the ISR.
/// </param>
/// <param name="LogDirectories">The online directories (KIP-858).</param>
public sealed record BrokerImage(
    NodeId Id,
    long Epoch,
    Uuid IncarnationId,
    ImmutableArray<BrokerEndpoint> Endpoints,
    string? Rack,
    bool IsFenced,
    ImmutableArray<Uuid> LogDirectories
)
{
    /// <summary>
    /// The feature by which a broker announces that it runs the schema registry. It is never finalized, so Kafka only stores it.
    /// </summary>
    public const string SchemaRegistryFeature = "logcluster.schema.registry";

    /// <summary>Whether the broker has requested a controlled shutdown, which moves its leaderships to other brokers (KIP-841).</summary>
    public bool IsInControlledShutdown { get; init; }

    /// <summary>The feature version ranges that the broker supports (KIP-584).</summary>
    public ImmutableSortedDictionary<string, FeatureRange> Features { get; init; } = FeatureRange.None;

    /// <summary>Directories that take no new replicas (KIP-1066).</summary>
    public ImmutableArray<Uuid> CordonedLogDirectories { get; init; } = [];

    /// <summary>True when the broker may lead partitions and join the ISR.</summary>
    public bool IsActive => !IsFenced && !IsInControlledShutdown;

    /// <summary>Builds a record that changes this registration. An omitted argument leaves its field unchanged.</summary>
    internal BrokerRegistrationChangeRecord ChangeRecord(
        sbyte fenced = 0,
        sbyte inControlledShutdown = 0,
        List<Uuid>? online = null,
        List<Uuid>? cordoned = null
    ) =>
        new()
        {
            BrokerId = Id.Value,
            BrokerEpoch = Epoch,
            Fenced = fenced,
            InControlledShutdown = inControlledShutdown,
            LogDirs = online ?? [],
            CordonedLogDirs = cordoned,
        };
}

/// <summary>A registered controller (KIP-919). Immutable.</summary>
public sealed record ControllerImage(
    NodeId Id,
    Uuid IncarnationId,
    ImmutableArray<BrokerEndpoint> Endpoints,
    ImmutableSortedDictionary<string, FeatureRange> Features
);

/// <summary>The address of a broker for its clients. An empty host stands for the address that the client has already used.</summary>
public sealed record BrokerEndpoint(string Listener, string Host, int Port, short SecurityProtocol)
{
    public static BrokerEndpoint From(Shared.Listener listener) =>
        new(listener.Name, listener.Host, listener.Port, listener.SecurityProtocol);

    public Shared.Listener ToWire() =>
        new()
        {
            Name = Listener,
            Host = Host,
            Port = (ushort)Port,
            SecurityProtocol = SecurityProtocol,
        };
}

/// <summary>The versions of a feature that a node supports, both ends included (KIP-584).</summary>
public readonly record struct FeatureRange(short Min, short Max)
{
    public static ImmutableSortedDictionary<string, FeatureRange> None { get; } =
        ImmutableSortedDictionary.Create<string, FeatureRange>(StringComparer.Ordinal);

    public bool Contains(short version) => version >= Min && version <= Max;

    public Shared.Feature ToWire(string name) =>
        new()
        {
            Name = name,
            MinSupportedVersion = Min,
            MaxSupportedVersion = Max,
        };
}

/// <summary>Applies registration records to the sets of brokers and controllers.</summary>
internal static class BrokerChanges
{
    public static ImmutableSortedDictionary<NodeId, BrokerImage> Apply(
        ImmutableSortedDictionary<NodeId, BrokerImage> brokers,
        IMetadataRecord record
    ) =>
        record switch
        {
            RegisterBrokerRecord registered => brokers.SetItem(new NodeId(registered.BrokerId), Create(registered)),
            UnregisterBrokerRecord gone => brokers.Remove(new NodeId(gone.BrokerId)),
            FenceBrokerRecord fenced => Change(brokers, fenced.Id, broker => broker with { IsFenced = true }),
            UnfenceBrokerRecord unfenced => Change(brokers, unfenced.Id, broker => broker with { IsFenced = false }),
            BrokerRegistrationChangeRecord change => Change(brokers, change.BrokerId, broker => Merge(broker, change)),
            _ => brokers,
        };

    /// <summary>Copies a listener from a request, omitting unknown tagged fields, which must not enter the metadata log.</summary>
    public static Shared.Listener Copy(Shared.Listener listener) => BrokerEndpoint.From(listener).ToWire();

    public static Shared.Feature Copy(Shared.Feature feature) =>
        new FeatureRange(feature.MinSupportedVersion, feature.MaxSupportedVersion).ToWire(feature.Name);

    public static ControllerImage Create(RegisterControllerRecord record) =>
        new(
            new NodeId(record.ControllerId),
            record.IncarnationId,
            [.. record.EndPoints.Select(BrokerEndpoint.From)],
            Ranges(record.Features)
        );

    private static BrokerImage Create(RegisterBrokerRecord record) =>
        new(
            new NodeId(record.BrokerId),
            record.BrokerEpoch,
            record.IncarnationId,
            [.. record.EndPoints.Select(BrokerEndpoint.From)],
            record.Rack,
            record.Fenced,
            [.. record.LogDirs]
        )
        {
            IsInControlledShutdown = record.InControlledShutdown,
            Features = Ranges(record.Features),
            CordonedLogDirectories = [.. record.CordonedLogDirs ?? []],
        };

    /// <summary>
    /// Applies a registration change. A field is unchanged if its flag is 0, the directory list is empty, or the cordoned list is null.
    /// </summary>
    private static BrokerImage Merge(BrokerImage old, BrokerRegistrationChangeRecord change) =>
        old with
        {
            IsFenced = change.Fenced == 0 ? old.IsFenced : change.Fenced > 0,
            IsInControlledShutdown = old.IsInControlledShutdown || change.InControlledShutdown > 0,
            LogDirectories = change.LogDirs.Count == 0 ? old.LogDirectories : [.. change.LogDirs],
            CordonedLogDirectories = change.CordonedLogDirs is { } cordoned ? [.. cordoned] : old.CordonedLogDirectories,
        };

    private static ImmutableSortedDictionary<NodeId, BrokerImage> Change(
        ImmutableSortedDictionary<NodeId, BrokerImage> brokers,
        int id,
        Func<BrokerImage, BrokerImage> change
    ) => brokers.TryGetValue(new NodeId(id), out var broker) ? brokers.SetItem(broker.Id, change(broker)) : brokers;

    private static ImmutableSortedDictionary<string, FeatureRange> Ranges(List<Shared.Feature> features)
    {
        var ranges = FeatureRange.None.ToBuilder();
        foreach (var feature in features)
            ranges[feature.Name] = new FeatureRange(feature.MinSupportedVersion, feature.MaxSupportedVersion);
        return ranges.ToImmutable();
    }
}
