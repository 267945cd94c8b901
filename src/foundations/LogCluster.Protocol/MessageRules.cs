using System.Diagnostics.CodeAnalysis;
using LogCluster.Core;
using LogCluster.Core.Wire;

namespace LogCluster.Protocol;

/// <summary>Assertions used by generated message writers. A violation indicates a bug in the code that populated the message.</summary>
internal static class MessageRules
{
    [DoesNotReturn]
    public static void NoSuchVersion(string message, short version) => Invariant.Fail($"{message} has no version {version}");

    [DoesNotReturn]
    public static void NotInVersion(string field, short version) =>
        Invariant.Fail($"{field} is set, but version {version} does not have it");

    [DoesNotReturn]
    public static void NullNotAllowed(string field, short version) =>
        Invariant.Fail($"{field} is null, but not nullable in version {version}");

    [return: NotNullIfNotNull(nameof(errorMessage))]
    public static string? Shorten(string? errorMessage) =>
        errorMessage is null ? null : Excerpt.OfBytes(errorMessage, WireLimits.StringBytesMax);

    public static T NotNull<T>(T? value, string field, short version)
        where T : class
    {
        if (value is null)
            NullNotAllowed(field, version);
        return value;
    }

    public static ReadOnlyMemory<byte> NotNull(ReadOnlyMemory<byte>? value, string field, short version)
    {
        if (value is null)
            NullNotAllowed(field, version);
        return value.Value;
    }

    public static RecordData NotNull(RecordData value, string field, short version)
    {
        if (value.IsNull)
            NullNotAllowed(field, version);
        return value;
    }
}

/// <summary>Writes unknown tags between the known ones, in the ascending order that KIP-482 requires.</summary>
internal static class TaggedFields
{
    /// <summary>Writes the tagged field section for a type whose schema declares no tags.</summary>
    public static void Write(WireWriter writer, List<UnknownTag>? tags)
    {
        writer.WriteUnsignedVarint((uint)(tags?.Count ?? 0));
        WriteRest(writer, tags, 0);
    }

    /// <summary>Writes the remaining unknown tags below <paramref name="limit"/>.</summary>
    public static void WriteBelow(WireWriter writer, List<UnknownTag>? tags, ref int written, int limit)
    {
        while (written < tags?.Count && tags[written].Tag < limit)
            WriteOne(writer, tags, written++);
        Invariant.Check(written >= (tags?.Count ?? 0) || tags![written].Tag > limit, "the schema does not know an unknown tag");
    }

    public static void WriteRest(WireWriter writer, List<UnknownTag>? tags, int written)
    {
        for (; written < tags?.Count; written++)
            WriteOne(writer, tags, written);
    }

    private static void WriteOne(WireWriter writer, List<UnknownTag> tags, int at)
    {
        Invariant.Check(at == 0 || tags[at - 1].Tag < tags[at].Tag, "unknown tags ascend");
        writer.WriteUnknownTag(tags[at]);
    }
}

/// <summary>The initial capacity of a list whose elements need more memory than their encoded bytes.</summary>
internal static class ArrayCapacity
{
    /// <summary>
    /// The largest capacity with which a list begins, which is enough for real messages. A longer list only grows as its elements are read.
    /// </summary>
    private const int FirstMax = 1_024;

    public static int For(int count) => Math.Min(count, FirstMax);
}
