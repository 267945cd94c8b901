using System.CommandLine;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Messages;

/// <summary>The options of the commands that print records.</summary>
internal sealed class PrintOptions(RecordFormat byDefault)
{
    private const string FormatNames = "text|raw|json|jsonl|csv|table";

    private Option<bool> Keys { get; } = new("--keys") { Description = "In text, print the key and a tab before the value." };

    private Option<bool> Strings { get; } =
        new("--strings") { Description = "In JSON, print all keys and values as text, with replacement characters for other bytes." };

    private Option<bool> Base64 { get; } =
        new("--base64") { Description = "In JSON, print all keys and values in base64, including text." };

    private Option<string?> Format { get; } =
        Parameter.WithValue<string?>(
            "--format",
            $"{FormatNames}|TEMPLATE",
            $"The format of the records, like --output, or a template: {RecordTemplate.Help}.",
            "-f"
        );

    private Option<bool> Hex { get; } = new("--hex") { Description = "Print keys, values and header values in hex." };

    private Option<bool> NoDecode { get; } =
        new("--no-decode") { Description = "Print raw bytes instead of decoding keys and values with their schemas." };

    public void AddTo(Command command)
    {
        Format.CompletionSources.Add(FormatNames.Split('|'));
        Array.ForEach<Option>([Keys, Strings, Base64, Hex, NoDecode, Format], command.Options.Add);
    }

    /// <summary>Validates the output format options, so that the command fails before reading any records.</summary>
    public void CheckFormat(CommandContext context)
    {
        if (context.Get(Strings) && context.Get(Base64))
            throw new WrongCommandLineException("Use --strings or --base64, not both.");
        if (context.Get(Hex) && context.Get(Base64))
            throw new WrongCommandLineException("Use --hex or --base64, not both.");
        TemplateOf(context);
        FormatOf(context);
    }

    public RecordPrinter CreatePrinter(CommandContext context)
    {
        var bytes =
            context.Get(Strings) ? BytesInJson.Text
            : context.Get(Base64) ? BytesInJson.Base64
            : BytesInJson.TextIfPossible;
        return new RecordPrinter(FormatOf(context), TemplateOf(context), context.Output, context.Get(Keys), bytes)
        {
            FoldsLongCells = !context.HasFormat && !context.IsGiven(Format),
            IsHex = context.Get(Hex),
            Schemas = context.Get(NoDecode) ? null : context.Admin.Schemas,
        };
    }

    private RecordTemplate? TemplateOf(CommandContext context) =>
        RecordTemplate.IsTemplate(context.Get(Format)) ? RecordTemplate.Parse(context.Get(Format)!) : null;

    private RecordFormat FormatOf(CommandContext context)
    {
        if (context.Get(Format) is { } format)
        {
            var at = RecordTemplate.IsTemplate(format) ? 0 : Array.IndexOf(FormatNames.Split('|'), format);
            return at >= 0
                ? (RecordFormat)at
                : throw new WrongCommandLineException(
                    $"--format {format}: valid formats are {FormatNames.Replace("|", ", ", StringComparison.Ordinal)}, "
                        + "or a template such as '%k %v\\n'."
                );
        }

        if (!context.HasFormat)
            return byDefault;
        return context.Format switch
        {
            OutputFormat.Json => RecordFormat.Json,
            OutputFormat.Jsonl => RecordFormat.Jsonl,
            OutputFormat.Csv => RecordFormat.Csv,
            _ => RecordFormat.Table,
        };
    }
}
