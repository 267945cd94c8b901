namespace LogCluster.DeliveryEngine.Routing;

/// <summary>
/// Counts and limits the work of routing one message. One step examines one binding or trie branch, in roughly ten nanoseconds. Counting
/// steps instead of time gives the same result on every node. Not thread-safe.
/// </summary>
public sealed class RoutingWork(long stepsMax)
{
    /// <summary>The number of key or header bytes whose hashing or decoding counts as one step.</summary>
    private const int ReadCostDivisor = 8;

    /// <summary>The steps per message that are not charged. They cost about as much as the rest of a publish.</summary>
    public const int FreeSteps = 1_000;

    private long _steps;
    private long _selectorSteps;

    /// <summary>Whether matching stopped at the work limit. Its result is then incomplete and must not be used.</summary>
    public bool IsExceeded => _steps > stepsMax;

    /// <summary>
    /// The number of steps above the free per-message allowance, which <see cref="RoutingThrottle"/> charges to the publisher.
    /// </summary>
    public long ChargedSteps => Math.Max(0, _steps - FreeSteps) + Math.Max(0, _selectorSteps - stepsMax);

    /// <summary>Counts steps. Returns false if the limit is exceeded, and the caller must stop.</summary>
    public bool TrySpend(long steps) => (_steps += steps) <= stepsMax;

    /// <summary>Counts the work of reading a key or headers of this size. Returns false if the limit is exceeded.</summary>
    public bool TryRead(int bytes) => TrySpend(1 + (bytes / ReadCostDivisor));

    /// <summary>
    /// Counts the steps of a selector evaluation. Subscribers cause this work, so it never fails a publish. The publisher is charged only
    /// for steps above the limit.
    /// </summary>
    public void AddSelector(long steps) => _selectorSteps += steps;
}
