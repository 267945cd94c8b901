using System.Buffers.Text;
using LogCluster.Protocol;

namespace LogCluster.Metadata.Images;

/// <summary>
/// Names and encodes the settings that store a standby's state (docs/internals/standby.md). Only the controller changes them. Pure.
/// </summary>
public static class StandbyKeys
{
    /// <summary>The cluster-wide setting with the <see cref="StandbyState"/>.</summary>
    public const string State = "logcluster.standby.state";

    /// <summary>The sensitive cluster-wide setting with the <see cref="SourceConfig"/>.</summary>
    public const string Config = "logcluster.standby.source.credentials";

    /// <summary>The topic setting that names the source topic of a copy.</summary>
    public const string Copy = "standby.copy";

    /// <summary>The topic setting that keeps an unavailable copy hidden after a promotion, from <c>logcluster.version</c> 4 on.</summary>
    public const string Deferred = "standby.deferred";

    public static IReadOnlyList<string> All { get; } = [State, Config, Copy, Deferred];

    /// <summary>Converts a message to the text of a setting.</summary>
    public static string Encode<T>(T message)
        where T : class, IMessage<T> => Convert.ToBase64String(VersionPrefix.Encode(message));

    /// <summary>Decodes a setting. A missing value, or text that a client has set on an older release, gives the defaults.</summary>
    public static T Decode<T>(string? text)
        where T : class, IMessage<T>, new() =>
        (text is not null && Base64.IsValid(text) ? VersionPrefix.Decode<T>(Convert.FromBase64String(text)) : null) ?? new();
}
