using System.CommandLine;
using System.Text;
using LogCluster.Admin.Search;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Messages;

/// <summary><c>logctl search</c>: prints the records that match all conditions, and reports how many were scanned.</summary>
internal sealed class SearchCommand
{
    private readonly Argument<string> _topic = new("topic") { Description = "The topic to search." };
    private readonly Option<string?> _key = Parameter.WithValue<string?>("--key", "TEXT", "The exact key.", "-k");
    private readonly Option<string?> _id = Parameter.WithValue<string?>(
        "--id",
        "ID",
        "The message id, in x-message-id or the header of a common framework."
    );
    private readonly Option<string?> _text = Parameter.WithValue<string?>(
        "--text",
        "TEXT",
        "A case-sensitive substring of the key, the value or a header."
    );
    private readonly Option<string[]> _headers = NamedValues.Option("--header", "A header with this value; repeatable.");
    private readonly Option<string[]> _fields = NamedValues.Option(
        "--json",
        "A field of a value in JSON, such as customer.id=42; repeatable."
    );
    private readonly Option<int> _count = CountOption.Create("Stop after N matches.", 100);
    private readonly PrintOptions _print = new(RecordFormat.Table);

    public static LogctlCommand Create(CommonOptions common)
    {
        var search = new SearchCommand();
        var command = new LogctlCommand(
            "search",
            "Find records by key, header, message id, text or JSON field.",
            "logctl search orders --key customer-42",
            "logctl search orders --json items.sku=A7 --from 2h --to 1h",
            "logctl search orders --text timeout --count 5 --hex"
        )
        {
            search._topic,
            search._key,
            search._id,
            search._text,
            search._headers,
            search._fields,
            search._count,
        };
        var range = new RangeOptions(command);
        search._print.AddTo(command);
        return command.WithAction(common, context => search.RunAsync(context, range));
    }

    private async Task<int> RunAsync(CommandContext context, RangeOptions range)
    {
        var (filter, (only, from, to), name) = (FilterOf(context), range.Read(context), context.Get(_topic));
        _print.CheckFormat(context);
        name = await context.Queues.TopicAsync(name);
        // A key can be in any partition, because partitions may have been added, and producers may choose one.
        var partitions = await TopicSelection.ResolveAsync(context.Admin, [(name, only is { } index ? [index] : null)]);
        var search = await RecordSearch.OpenAsync(
            context.Admin,
            await context.Cluster.Leaders.WithoutLostAsync([.. partitions]),
            filter,
            from,
            to
        );
        var matchCount = await PrintAsync(context, search);
        var rest =
            search.LeftCount > 0
                ? $" Stopped with up to {Plural.Of(search.LeftCount, "record")} unread"
                    + (context.Cancellation.IsCancellationRequested ? "." : "; raise --count for more.")
                : "";
        await CommandContext.Errors.WriteLineAsync(
            $"Found {Plural.Of(matchCount, "match")} in {Plural.Of(search.ReadCount, "record")} of "
                + $"{Excerpt.OfNames([.. search.Partitions.Select(id => $"{id}")])}.{rest}"
        );
        if (search.UndecodedCount > 0)
            await CommandContext.Errors.WriteLineAsync(
                $"The search could not decode {Plural.Of(search.UndecodedCount, "value")}, so it may have missed matches. "
                    + SafeText.Escape(search.DecodingFault ?? "If they have schemas, add --schema-registry URL.")
            );
        return context.Cancellation.IsCancellationRequested ? ExitCode.Failed : ExitCode.Done;
    }

    private async Task<int> PrintAsync(CommandContext context, RecordSearch search)
    {
        using var printer = _print.CreatePrinter(context);
        using var progress = Progress.Start("records read", search.LeftCount);
        var count = 0;
        try
        {
            await foreach (var record in search.FindAsync(() => progress.Add(1), context.Cancellation).Take(context.Get(_count)))
            {
                await printer.PrintAsync(record);
                printer.Flush();
                count++;
            }
        }
        catch (OperationCanceledException)
        {
            // Ctrl-C shows the matches so far.
        }

        return count;
    }

    private RecordFilter FilterOf(CommandContext context)
    {
        if (!Array.Exists<Option>([_key, _id, _text, _headers, _fields], context.IsGiven))
            throw new WrongCommandLineException("Specify what to search for: --key, --id, --header, --text or --json.");
        return new()
        {
            Key = context.Get(_key) is { } key ? Encoding.UTF8.GetBytes(key) : null,
            Text = context.Get(_text) is { } text ? Encoding.UTF8.GetBytes(text) : null,
            Id = context.Get(_id),
            Headers = NamedValues.Parse("--header", context.Get(_headers)),
            Fields =
            [
                .. NamedValues
                    .Parse("--json", context.Get(_fields))
                    .Select(field =>
                        JsonCondition.TryParse(field.Key, field.Value)
                        ?? throw new WrongCommandLineException($"--json {field.Key}: {JsonCondition.Help}")
                    ),
            ],
        };
    }
}
