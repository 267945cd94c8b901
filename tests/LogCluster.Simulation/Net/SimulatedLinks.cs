using LogCluster.Networking;

namespace LogCluster.Simulation.Net;

/// <summary>
/// The links between the machines of a world, separately for each direction. A blocked direction holds messages back, as TCP does without
/// acknowledgements. They arrive in order when the direction is opened.
/// </summary>
public sealed class SimulatedLinks(SimulatedWorld world)
{
    /// <summary>A frame takes between 50 microseconds and a millisecond, and one in a hundred up to 50 ms.</summary>
    private const int DelayMicrosecondsMin = 50;
    private const int DelayMicrosecondsMax = 1_000;
    private const int SlowDelayMicrosecondsMax = 50_000;

    private readonly SortedDictionary<string, List<Action>> _held = new(StringComparer.Ordinal);
    private readonly HashSet<string> _unplugged = new(StringComparer.Ordinal);

    /// <summary>
    /// Decides on a new connection, by the name of the machine that opens it and by its target. Responses always pass, so a link may
    /// work in one direction only.
    /// </summary>
    public Func<string, PeerAddress, FirewallAction> Firewall { get; set; } = (_, _) => FirewallAction.Accept;

    /// <summary>Null for a healthy network.</summary>
    public LinkQuality? Quality { get; set; }

    /// <summary>Returns a task for which a frame of this many bytes waits, as at a full socket buffer. Null for no waits.</summary>
    public Func<long, Task>? Backpressure { get; set; }

    public void Block(string from, string to) => _held.TryAdd(Direction(from, to), []);

    public void Open(string from, string to) => Open(Direction(from, to));

    public void OpenAll()
    {
        foreach (var direction in _held.Keys.ToList())
            Open(direction);
    }

    private void Open(string direction)
    {
        if (!_held.Remove(direction, out var waiting))
            return;
        foreach (var pass in waiting)
            pass();
    }

    /// <summary>From now on nothing reaches this address, and nothing leaves it.</summary>
    public void Unplug(string address) => _unplugged.Add(address);

    public bool IsBlocked(string from, string to) => IsUnplugged(from, to) || (_held.Count > 0 && _held.ContainsKey(Direction(from, to)));

    private bool IsUnplugged(string from, string to) => _unplugged.Contains(from) || _unplugged.Contains(to);

    /// <summary>Runs the action now, or when the direction is opened.</summary>
    internal void Pass(string from, string to, Action pass)
    {
        if (IsUnplugged(from, to))
            return;
        if (_held.Count > 0 && _held.TryGetValue(Direction(from, to), out var waiting))
            waiting.Add(pass);
        else
            pass();
    }

    /// <summary>The delay of the next frame.</summary>
    internal TimeSpan NextDelay()
    {
        var max = world.Random.Next(100) == 0 ? SlowDelayMicrosecondsMax : DelayMicrosecondsMax;
        var delay = TimeSpan.FromMicroseconds(world.Random.Next(DelayMicrosecondsMin, max));
        if (Quality is not { } quality)
            return delay;
        delay += TimeSpan.FromMilliseconds(world.Random.Next(quality.DelayMsMin, quality.DelayMsMax + 1));
        var isLost = world.Random.Next(100) < quality.LossPercent;
        return isLost
            ? delay + TimeSpan.FromMilliseconds(world.Random.Next(LinkQuality.RetransmissionMsMin, LinkQuality.RetransmissionMsMax))
            : delay;
    }

    private static string Direction(string from, string to) => $"{from}>{to}";
}

/// <summary>What a firewall does to a new connection.</summary>
public enum FirewallAction
{
    Accept,
    Drop,

    /// <summary>The caller sees a refusal, as it does when the address leads to another machine.</summary>
    Reject,
}

/// <summary>Additional delays and losses on all links.</summary>
/// <param name="LossPercent">The share of lost frames. TCP resends them, so they arrive late and hold up the frames after them.</param>
public sealed record LinkQuality(int DelayMsMin, int DelayMsMax, int LossPercent)
{
    /// <summary>A retransmission takes at least the minimum timeout of TCP, or several timeouts that double.</summary>
    public const int RetransmissionMsMin = 200;
    public const int RetransmissionMsMax = 1_500;
}
