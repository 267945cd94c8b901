using System.Text.RegularExpressions;

namespace LogCluster.Architecture.Tests;

public sealed partial class KnobTests
{
    /// <summary>The simulator has no real sockets, and the programs are outside of it.</summary>
    private static readonly string[] Outside =
    [
        "src/programs/LogCluster.Cli/",
        "src/programs/LogCluster.Server/",
        "src/foundations/LogCluster.Networking/Tcp/",
    ];

    [Fact]
    public void The_simulator_can_draw_every_size_of_a_buffer_a_chunk_or_a_turn()
    {
        var constants = Repository
            .Code("src")
            .Where(file => !Outside.Any(Repository.Relative(file).StartsWith))
            .SelectMany(file =>
                SizeConstant().Matches(File.ReadAllText(file)).Select(match => $"{Repository.Relative(file)}: {match.Value}")
            )
            .ToList();
        Assert.True(constants.Count == 0, $"Use Knob.Of, so that small data crosses this boundary too:\n{string.Join('\n', constants)}");
    }

    [GeneratedRegex(@"const (int|long) \w*((Buffer|Chunk|Step|Window|Turn)Bytes|Per(Turn|Step))\w*", RegexOptions.ExplicitCapture)]
    private static partial Regex SizeConstant();
}
