using LogCluster.Core;
using LogCluster.Records;

namespace LogCluster.Golden.Batches;

/// <summary>Reads, writes, validates and appends Kafka's golden batches.</summary>
public sealed class BatchesCheck : IGoldenCheck
{
    private const long BrokerTimeMs = 1_700_000_000_000;
    private const int ProduceVersion = 9;

    public string Folder => "batches";

    public IEnumerable<GoldenReport> Run(string folder) => [CheckValid(folder), CheckInvalid(folder), CheckAppended(folder)];

    private static GoldenReport CheckValid(string folder)
    {
        var report = new GoldenReport("batches/valid");
        foreach (var line in JsonLines.Read(folder, "valid.jsonl"))
            Judge(report, line.Text("name"), ValidBatch.FindDifference(line));
        return report;
    }

    private static GoldenReport CheckInvalid(string folder)
    {
        var report = new GoldenReport("batches/invalid");
        foreach (var line in JsonLines.Read(folder, "invalid.jsonl"))
        {
            var name = line.Text("name");
            var kafka = (ErrorCode)line.GetProperty("produceErrorCode").GetInt16();
            var expected = SpecificVerdicts.Find(name) ?? (kafka == ErrorCode.UnknownServerError ? (ErrorCode?)null : kafka);
            var options = OptionsOf(line.GetProperty("topicConfig"));
            using var validated = RecordBatchValidator.Validate(
                line.Hex("hex"),
                options,
                AppendOrigin.Client,
                ProduceVersion,
                BrokerTimeMs
            );
            Judge(
                report,
                name,
                validated.Error == expected
                    ? null
                    : $"expected {expected?.ToString() ?? "an entry"}, got {validated.Error}: {validated.Message}"
            );
        }

        return report;
    }

    private static BatchValidationOptions OptionsOf(System.Text.Json.JsonElement topicConfig)
    {
        var options = BatchValidationOptions.Default;
        foreach (var setting in topicConfig.EnumerateObject())
        {
            var value = setting.Value.GetString()!;
            options = setting.Name switch
            {
                "max.message.bytes" => options with { MessageBytesMax = int.Parse(value) },
                "message.timestamp.before.max.ms" => options with { TimestampBeforeMaxMs = long.Parse(value) },
                "message.timestamp.after.max.ms" => options with { TimestampAfterMaxMs = long.Parse(value) },
                "cleanup.policy" => options with { RequiresKeys = value.Contains("compact", StringComparison.Ordinal) },
                _ => throw new InvalidOperationException($"The check does not know the setting {setting.Name}"),
            };
        }

        return options;
    }

    private static GoldenReport CheckAppended(string folder)
    {
        var report = new GoldenReport("batches/appended");
        foreach (var line in JsonLines.Read(folder, "appended.jsonl"))
        {
            var isLogAppendTime = string.Equals(line.Text("messageTimestampType"), "LogAppendTime", StringComparison.Ordinal);
            var options = BatchValidationOptions.Default with
            {
                TimestampType = isLogAppendTime ? TimestampType.LogAppendTime : TimestampType.CreateTime,
            };
            var now = line.GetProperty("brokerTimeMs").GetInt64();
            using var validated = RecordBatchValidator.Validate(line.Hex("sentHex"), options, AppendOrigin.Client, ProduceVersion, now);
            Judge(report, line.Text("name"), FindDifference(validated, line, now));
        }

        return report;
    }

    private static string? FindDifference(in ValidatedBatch validated, System.Text.Json.JsonElement line, long nowMs)
    {
        if (!validated.IsValid)
            return $"rejected with {validated.Error}: {validated.Message}";
        var epoch = new LeaderEpoch(line.GetProperty("leaderEpoch").GetInt32());
        var maxTimestampMs = validated.AssignOffsets(line.GetProperty("logEndOffsetBefore").GetInt64(), epoch, nowMs);
        if (maxTimestampMs != line.GetProperty("maxTimestamp").GetInt64())
            return $"maximum timestamp {maxTimestampMs}";
        return validated.Bytes.Span.SequenceEqual(line.Hex("storedHex"))
            ? null
            : $"stored as {Convert.ToHexStringLower(validated.Bytes.Span)}";
    }

    private static void Judge(GoldenReport report, string name, string? difference)
    {
        if (difference is null)
            report.Pass();
        else
            report.Fail($"{name}: {difference}");
    }
}

/// <summary>Our error codes where they are not Kafka's. Each case in which Kafka returns UNKNOWN_SERVER_ERROR needs an entry.</summary>
public static class SpecificVerdicts
{
    private static readonly Dictionary<string, ErrorCode> Verdicts = new(StringComparer.Ordinal)
    {
        ["length-largest"] = ErrorCode.CorruptMessage,
        ["codec-5"] = ErrorCode.UnsupportedCompressionType,
        ["codec-6"] = ErrorCode.UnsupportedCompressionType,
        ["codec-7"] = ErrorCode.UnsupportedCompressionType,
        ["offset-deltas-with-gap-gzip"] = ErrorCode.InvalidRecord,
        ["record-length-varint-too-long"] = ErrorCode.InvalidRecord,
        ["gzip-garbage"] = ErrorCode.InvalidRecord,
        ["gzip-truncated"] = ErrorCode.InvalidRecord,
        ["gzip-empty"] = ErrorCode.InvalidRecord,
        ["gzip-trailer-checksum"] = ErrorCode.InvalidRecord,
        ["none-labelled-gzip"] = ErrorCode.InvalidRecord,
        ["snappy-garbage"] = ErrorCode.InvalidRecord,
        ["snappy-truncated"] = ErrorCode.InvalidRecord,
        ["snappy-empty"] = ErrorCode.InvalidRecord,
        ["none-labelled-snappy"] = ErrorCode.InvalidRecord,
        ["lz4-garbage"] = ErrorCode.InvalidRecord,
        ["lz4-truncated"] = ErrorCode.InvalidRecord,
        ["lz4-empty"] = ErrorCode.InvalidRecord,
        ["lz4-header-checksum"] = ErrorCode.InvalidRecord,
        ["none-labelled-lz4"] = ErrorCode.InvalidRecord,
        ["zstd-garbage"] = ErrorCode.InvalidRecord,
        ["zstd-truncated"] = ErrorCode.InvalidRecord,
        ["none-labelled-zstd"] = ErrorCode.InvalidRecord,

        // Kafka accepts these, and librdkafka's consumers then stop at them.
        ["key-length-minus-two"] = ErrorCode.InvalidRecord,
        ["value-length-minus-two"] = ErrorCode.InvalidRecord,
        ["header-value-minus-two"] = ErrorCode.InvalidRecord,
    };

    public static ErrorCode? Find(string name) => Verdicts.TryGetValue(name, out var verdict) ? verdict : null;
}
