using System.Text.RegularExpressions;
using LogCluster.AmqpComparison.Wire;

namespace LogCluster.AmqpComparison.Running;

/// <summary>Records the traffic of one step as text, with fixed names so that runs can be compared. Not thread-safe.</summary>
internal sealed partial class Transcript(string prefix)
{
    private readonly List<string> _sent = [];
    private readonly List<(string Stream, string Line)> _received = [];
    private readonly Dictionary<string, string> _aliases = [];

    /// <summary>Gives a fixed name to one that the server chose.</summary>
    public void Alias(string name, string alias) => _aliases.TryAdd(name, alias);

    public void Sent(string channel, object frame) => _sent.Add($"{channel} {frame}");

    /// <param name="stream">The order counts only among the lines of one stream of a channel.</param>
    public void Received(string channel, object line, string stream = "")
    {
        (line as Method)?.Values.Remove("text");
        _received.Add((channel + Normalize(stream), $"{channel} {line}"));
    }

    public Outcome ToOutcome(string counts) =>
        new(
            Normalize(string.Join('\n', _sent)),
            Normalize(string.Join('\n', _received.OrderBy(entry => entry.Stream, StringComparer.Ordinal).Select(entry => entry.Line))),
            Normalize(counts)
        );

    public void Clear()
    {
        _sent.Clear();
        _received.Clear();
    }

    [GeneratedRegex(@"(?<=,time=T):\d+", RegexOptions.None, matchTimeoutMilliseconds: -1)]
    private static partial Regex TimeOfDeath();

    private string Normalize(string text) =>
        _aliases
            .OrderByDescending(alias => alias.Key.Length)
            .Aggregate(TimeOfDeath().Replace(text.Replace(prefix, ""), ""), (rest, alias) =>
                rest.Replace(alias.Key.TrimEnd('='), alias.Value)
            );
}

/// <summary>The traffic of a step, and the counts of all queues after it.</summary>
internal sealed record Outcome(string Sent, string Received, string Counts)
{
    /// <summary>The sent methods may differ in their delivery tags.</summary>
    public bool Agrees(Outcome? other) => Received == other?.Received && Counts == other.Counts;
}
