using System.Globalization;
using LogCluster.Core;

namespace LogCluster.Rules;

/// <summary>
/// The cluster-wide setting that identifies the object store of tiered storage (docs/internals/tiering.md#store-identity).
/// </summary>
public static class StoreIdSetting
{
    public const string Key = "logcluster.remote.log.storage.id";

    private const string AdoptionPrefix = "adopt:";

    /// <summary>Returns the value that instructs a broker to adopt its configured store without checking the segments.</summary>
    /// <param name="expiresMs">The wall-clock time from which the broker ignores the request.</param>
    /// <param name="currentId">The store id that stays in force until the adoption succeeds.</param>
    public static string AdoptionBy(NodeId broker, long expiresMs, string? currentId) =>
        $"{AdoptionPrefix}{broker}:{expiresMs}:{currentId}";

    /// <summary>Returns the broker that a value instructs to adopt its store; null if there is none, or the request has expired.</summary>
    public static NodeId? AdopterOf(string? value, long wallClockMs) =>
        !IsId(value)
        && value?.Split(':', 4) is [_, var broker, var expires, _]
        && wallClockMs < NumberOf(expires)
        && NumberOf(broker) is { } id
            ? new NodeId((int)id)
            : null;

    /// <summary>Returns the store id that is in force, also during an adoption; null if there is none.</summary>
    public static string? IdOf(string? value) =>
        IsId(value) ? value
        : value?.Split(':', 4) is [_, _, _, { Length: > 0 } id] ? id
        : null;

    /// <summary>Returns the id of an explicitly adopted store, which contains the time of the adoption.</summary>
    public static string AdoptedId(Uuid unique, long wallClockMs) => $"{unique}.{wallClockMs}";

    /// <summary>Returns the wall-clock time in an <see cref="AdoptedId"/>; null for the id of an automatic adoption.</summary>
    public static long? AdoptedMsOf(string id) => id.Split('.') is [_, var time] ? NumberOf(time) : null;

    private static long? NumberOf(string text) => long.TryParse(text, CultureInfo.InvariantCulture, out var number) ? number : null;

    /// <summary>Returns whether a value is a store id, and not empty or a pending adoption.</summary>
    public static bool IsId(string? value) => value is { Length: > 0 } && !value.StartsWith(AdoptionPrefix, StringComparison.Ordinal);
}
