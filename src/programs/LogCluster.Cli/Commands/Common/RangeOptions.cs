using System.CommandLine;
using LogCluster.Admin.Topics;

namespace LogCluster.Cli.Commands.Common;

/// <summary>The options that limit a command to a part of a topic.</summary>
internal sealed class RangeOptions
{
    private readonly Option<int?> _partition = Parameter.WithValue<int?>("--partition", "N", "Only this partition.", "-p");
    private readonly Option<string?> _from = Parameter.WithValue<string?>("--from", "WHERE", $"Start position: {PositionText.Help}.");
    private readonly Option<string?> _to = Parameter.WithValue<string?>(
        "--to",
        "WHERE",
        "End position (exclusive), in the same format as --from."
    );

    public RangeOptions(Command command) => Array.ForEach<Option>([_partition, _from, _to], command.Options.Add);

    public (int? Partition, OffsetPosition From, OffsetPosition To) Read(CommandContext context) =>
        (
            context.Get(_partition),
            TypedPosition.Parse("--from", context.Get(_from) ?? "earliest"),
            TypedPosition.Parse("--to", context.Get(_to) ?? "latest")
        );
}

/// <summary>Creates the <c>--count N</c> option, which limits how many items a command processes.</summary>
internal static class CountOption
{
    public static Option<int> Create(string description, int byDefault)
    {
        var option = Parameter.WithValue<int>("--count", "N", description, "-n").ByDefault(byDefault);
        option.Validators.Add(result =>
        {
            if (result.Tokens is [var token] && int.TryParse(token.Value, out var count) && count < 1)
                result.AddError("--count must be at least 1.");
        });
        return option;
    }
}
