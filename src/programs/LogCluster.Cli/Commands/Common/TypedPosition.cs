using LogCluster.Admin.Topics;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Common;

/// <summary>Parses an option value that specifies a log position, such as an offset or a time.</summary>
internal static class TypedPosition
{
    public static OffsetPosition Parse(string option, string text) =>
        PositionText.TryParse(text) ?? throw new WrongCommandLineException($"{option} {text}: use {PositionText.Help}.");
}
