namespace LogCluster.DeliveryEngine.Routing;

/// <summary>
/// Counts and bounds the work of routing one message. A step is a look at one binding or branch, and takes some ten nanoseconds. Steps
/// stand in for time, so that every node comes to the same result. Not thread-safe.
/// </summary>
public sealed class RoutingWork(long stepsMax)
{
    /// <summary>Hashing or decoding so many bytes of a key or a header costs as much as one step.</summary>
    private const int ReadCostDivisor = 8;

    /// <summary>These cost about as much as the rest of a publish.</summary>
    public const int FreeSteps = 1_000;

    private long _steps;
    private long _selectorSteps;

    /// <summary>The match has stopped early, so its result is incomplete and must not be used.</summary>
    public bool IsExceeded => _steps > stepsMax;

    /// <summary>The steps beyond those that any message may take; see <see cref="RoutingThrottle"/>.</summary>
    public long ChargedSteps => Math.Max(0, _steps - FreeSteps) + Math.Max(0, _selectorSteps - stepsMax);

    /// <summary>False if the caller must stop instead.</summary>
    public bool TrySpend(long steps) => (_steps += steps) <= stepsMax;

    /// <summary>The same for reading a key or headers of this size.</summary>
    public bool TryRead(int bytes) => TrySpend(1 + (bytes / ReadCostDivisor));

    /// <summary>
    /// Counts the evaluation of a selector. Subscribers cause this work, so it fails no message, and only its excess over the limit is
    /// charged to the publisher.
    /// </summary>
    public void AddSelector(long steps) => _selectorSteps += steps;
}
