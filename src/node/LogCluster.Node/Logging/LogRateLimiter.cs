namespace LogCluster.Node.Logging;

/// <summary>
/// Rate-limits log lines that clients cause. Each owner, such as a user or an address, has a separate limit, so a noisy owner cannot hide
/// another. Identical lines appear once per minute. Suppressed lines are counted and reported per owner when the minute ends. Thread-safe.
/// </summary>
/// <typeparam name="TLine">The key that identifies identical lines of one owner.</typeparam>
/// <param name="ownersMax">Further owners in a minute share one allowance, under the name "others".</param>
/// <param name="linesMax">The maximum number of distinct lines per owner per minute.</param>
/// <param name="summarise">Receives the number of suppressed lines and their owner.</param>
internal sealed class LogRateLimiter<TLine>(int ownersMax, int linesMax, TimeProvider time, Action<long, string> summarise)
{
    private readonly Lock _lock = new();
    private SortedDictionary<string, Usage> _owners = new(StringComparer.Ordinal);
    private ITimer? _end;

    /// <summary>Counts a log line against its owner's rate limit. Returns true if the caller should log the line.</summary>
    public bool TryTake(string owner, TLine line)
    {
        lock (_lock)
        {
            _end ??= time.CreateTimer(_ => EndMinute(), null, TimeSpan.FromMinutes(1), Timeout.InfiniteTimeSpan);
            if (_owners.Count >= ownersMax && !_owners.ContainsKey(owner))
                owner = "others";
            if (!_owners.TryGetValue(owner, out var usage))
                _owners[owner] = usage = new();
            if (usage.Lines.Count < linesMax && !usage.Lines.Contains(line))
                return usage.Lines.Add(line);
            usage.LeftOut++;
            return false;
        }
    }

    private void EndMinute()
    {
        SortedDictionary<string, Usage> ended;
        lock (_lock)
        {
            _end?.Dispose();
            (ended, _owners, _end) = (_owners, new(StringComparer.Ordinal), null);
        }

        foreach (var (owner, usage) in ended.Where(owner => owner.Value.LeftOut > 0))
            summarise(usage.LeftOut, owner);
    }

    private sealed class Usage
    {
        public HashSet<TLine> Lines { get; } = [];

        public long LeftOut { get; set; }
    }
}
