namespace LogCluster.Core;

/// <summary>Formats counts with a singular or plural noun for user-facing messages.</summary>
public static class Plural
{
    /// <summary>A number with its noun, such as <c>1 record</c> or <c>2 records</c>. Null becomes <c>some records</c>.</summary>
    public static string Of(long? count, string noun) =>
        $"{count as object ?? "some"} {noun}{(count == 1 ? "" : noun is [.., 'c', 'h'] ? "es" : "s")}";
}
