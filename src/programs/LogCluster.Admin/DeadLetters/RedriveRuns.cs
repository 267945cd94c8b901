using System.IO.Compression;
using System.Text.Json;
using System.Text.Json.Serialization;

namespace LogCluster.Admin.DeadLetters;

/// <summary>
/// Encodes a partition's redriven ranges as offset metadata, limited to 4,096 characters (<c>offset.metadata.max.bytes</c>). Short lists
/// are plain JSON. Longer lists are delta-encoded, compressed and stored in Base64.
/// </summary>
internal static partial class RedriveRuns
{
    /// <summary>The encoded length above which the metadata has room for only one more chunk's entries.</summary>
    public const int CrowdedLength = 3_072;

    /// <summary>
    /// The prefix of the packed format. It resembles JSON, so that an older tool fails instead of sending everything again.
    /// </summary>
    private const string PackedPrefix = "[packed]";

    public static string Encode(List<RedriveRun> runs)
    {
        var json = JsonSerializer.Serialize(runs, Json.Default.ListRedriveRun);
        if (json.Length <= CrowdedLength)
            return json;
        var sorted = runs.OrderBy(run => run.From).ToList();
        var distances = sorted.Select(
            (run, index) =>
                run with
                {
                    From = run.From - (index == 0 ? 0 : sorted[index - 1].From),
                    SentEnd = run.SentEnd - run.From,
                    AttemptedEnd = run.AttemptedEnd - run.SentEnd,
                }
        );
        using var packed = new MemoryStream();
        using (var deflate = new DeflateStream(packed, CompressionLevel.SmallestSize))
            JsonSerializer.Serialize(deflate, [.. distances], Json.Default.ListRedriveRun);
        return PackedPrefix + Convert.ToBase64String(packed.ToArray());
    }

    /// <summary>Decodes the runs in offset metadata; empty if no redrive wrote the metadata.</summary>
    public static List<RedriveRun> Decode(string? metadata)
    {
        if (metadata is not ['[', ..])
            return [];
        if (!metadata.StartsWith(PackedPrefix, StringComparison.Ordinal))
            return JsonSerializer.Deserialize(metadata, Json.Default.ListRedriveRun)!;
        using var deflate = new DeflateStream(
            new MemoryStream(Convert.FromBase64String(metadata[PackedPrefix.Length..])),
            CompressionMode.Decompress
        );
        var runs = new List<RedriveRun>();
        foreach (var run in JsonSerializer.Deserialize(deflate, Json.Default.ListRedriveRun)!)
        {
            var first = run.From + (runs.Count == 0 ? 0 : runs[^1].From);
            runs.Add(run with { From = first, SentEnd = first + run.SentEnd, AttemptedEnd = first + run.SentEnd + run.AttemptedEnd });
        }

        return runs;
    }

    [JsonSerializable(typeof(List<RedriveRun>))]
    [JsonSourceGenerationOptions(DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull)]
    private sealed partial class Json : JsonSerializerContext;
}
