using LogCluster.Admin.Topics;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Common;

/// <summary>A position in a log as the value of an option.</summary>
internal static class TypedPosition
{
    public static OffsetPosition Parse(string option, string text) =>
        PositionText.TryParse(text) ?? throw new WrongCommandLineException($"{option} {text}: use {PositionText.Help}.");
}
