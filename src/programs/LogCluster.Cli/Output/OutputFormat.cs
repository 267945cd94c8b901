using System.CommandLine.Parsing;

namespace LogCluster.Cli.Output;

/// <summary>The format of printed results.</summary>
internal enum OutputFormat
{
    /// <summary>A readable table.</summary>
    Table,

    /// <summary>One array of objects.</summary>
    Json,

    /// <summary>One object on each line.</summary>
    Jsonl,

    /// <summary>RFC 4180, with column names in the first line.</summary>
    Csv,
}

internal static class OutputFormats
{
    public const string Names = "table|json|jsonl|csv";

    public static OutputFormat Parse(ArgumentResult result)
    {
        switch (result.Tokens.Count == 0 ? "table" : result.Tokens[0].Value)
        {
            case "table":
                return OutputFormat.Table;
            case "json":
                return OutputFormat.Json;
            case "jsonl":
                return OutputFormat.Jsonl;
            case "csv":
                return OutputFormat.Csv;
            default:
                result.AddError(
                    $"--output {result.Tokens[0].Value}: valid formats are {Names.Replace("|", ", ", StringComparison.Ordinal)}."
                );
                return default;
        }
    }
}
