using LogCluster.Protocol.Amqp;
using LogCluster.Rules.Patterns;

namespace LogCluster.Amqp.Management;

/// <summary>
/// A caller's regular expression that filters a list. All its searches share one step limit. Throws <see cref="AmqpException"/>.
/// </summary>
internal sealed class NamePattern(string pattern)
{
    private readonly BoundedRegex _regex = BoundedRegex.TryParse(JsonInput.Short(pattern), out var regex, out var error)
        ? regex
        : throw AmqpException.Precondition($"the pattern is not a valid regular expression: {error}");

    /// <summary>The remaining match steps. The initial value suffices for an ordinary pattern on tens of thousands of names.</summary>
    private long _stepsLeft = 20_000_000;

    public bool IsMatch(string name) =>
        _regex.Match(name, ref _stepsLeft) is not RegexResult.LimitExceeded and var result
            ? result == RegexResult.Match
            : throw AmqpException.Precondition("the pattern takes too many steps to match the names");
}
