using System.CommandLine;
using LogCluster.Records;

namespace LogCluster.Cli.Commands.Messages;

/// <summary><c>--acks</c>: how many replicas must have a record before it counts as written.</summary>
internal static class AcksOption
{
    /// <summary>Creates the option, whose value is null if the user does not type it.</summary>
    public static Option<short?> Create()
    {
        var option = new Option<short?>("--acks")
        {
            Description = "Which replicas must acknowledge a record: all in-sync replicas, only the leader (1), none (0). Default: all.",
            HelpName = "all|1|0",
            CustomParser = result =>
            {
                switch (result.Tokens[0].Value)
                {
                    case "all" or "-1":
                        return -1;
                    case "1":
                        return 1;
                    case "0":
                        return 0;
                    default:
                        result.AddError($"--acks {result.Tokens[0].Value}: valid values are all, 1 and 0.");
                        return 0;
                }
            },
        };
        option.CompletionSources.Add("all", "1", "0");
        return option;
    }
}

/// <summary><c>--codec</c>: the compression of the batches that a command writes.</summary>
internal static class CodecOption
{
    private const string Names = "none|gzip|snappy|lz4|zstd";

    public static Option<CompressionCodec> Create()
    {
        var option = new Option<CompressionCodec>("--codec", "-z")
        {
            Description = "Compression codec for record batches.",
            HelpName = Names,
            CustomParser = result =>
            {
                var at = Array.IndexOf(Names.Split('|'), result.Tokens[0].Value);
                if (at < 0)
                    result.AddError(
                        $"--codec {result.Tokens[0].Value}: valid codecs are {Names.Replace("|", ", ", StringComparison.Ordinal)}."
                    );
                return (CompressionCodec)Math.Max(at, 0);
            },
        };
        option.CompletionSources.Add(Names.Split('|'));
        return option;
    }
}
