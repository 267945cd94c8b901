using System.Text.RegularExpressions;
using LogCluster.Protocol.Amqp;

namespace LogCluster.Amqp.Management;

/// <summary>
/// A caller's regular expression for names. It may look ahead, as the patterns of policies do, and that needs backtracking. Any user can
/// send one, so all matches of such a pattern together get a short time. Its calls throw <see cref="AmqpException"/>.
/// </summary>
internal sealed class NamePattern
{
    private const int MatchingMsMax = 100;

    private readonly TimeProvider _time;
    private readonly Regex _regex;
    private TimeSpan _spent;

    public NamePattern(string pattern, RegexOptions options, TimeProvider time)
    {
        _time = time;
        try
        {
            _regex = Parse(JsonInput.Short(pattern), options | RegexOptions.CultureInvariant);
        }
        catch (ArgumentException e)
        {
            throw AmqpException.Precondition($"the pattern is no usable regular expression: {e.Message}");
        }
    }

    private static AmqpException TooSlow =>
        AmqpException.Precondition($"the pattern takes more than {MatchingMsMax} ms to match the names");

    public bool IsMatch(string name)
    {
        if (_regex.Options.HasFlag(RegexOptions.NonBacktracking))
            return _regex.IsMatch(name);
        var started = _time.GetTimestamp();
        try
        {
            return _spent.TotalMilliseconds < MatchingMsMax ? _regex.IsMatch(name) : throw TooSlow;
        }
        catch (RegexMatchTimeoutException)
        {
            throw TooSlow;
        }
        finally
        {
            _spent += _time.GetElapsedTime(started);
        }
    }

    private static Regex Parse(string pattern, RegexOptions options)
    {
        try
        {
            return new(pattern, options | RegexOptions.NonBacktracking);
        }
        catch (NotSupportedException)
        {
            return new(pattern, options, TimeSpan.FromMilliseconds(MatchingMsMax));
        }
    }
}
