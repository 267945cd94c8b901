namespace LogCluster.Protocol.Generator.Model;

/// <summary>The declaration of an API, with the version ranges of its two messages.</summary>
internal sealed record ApiSchema
{
    public required int Key { get; init; }

    public required string Name { get; init; }

    public bool OnBroker { get; init; }

    public bool OnController { get; init; }

    public bool Forwardable { get; init; }

    public bool ClusterAction { get; init; }

    /// <summary>The lowest version that ApiVersions announces, if it differs from the lowest supported one.</summary>
    public short? AdvertisedFrom { get; init; }

    /// <summary>Whether the response header never has tagged fields.</summary>
    public bool ClassicResponseHeader { get; init; }

    public string? Comment { get; init; }

    public VersionRange Versions { get; init; }

    public bool LatestUnstable { get; init; }

    public VersionRange RequestFlexible { get; init; }

    public VersionRange ResponseFlexible { get; init; }
}
