using System.Diagnostics.Metrics;
using LogCluster.Core;
using LogCluster.Storage.Disk;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Runtime;

/// <summary>
/// Logs and counts unexpected failures. The reporting unit recovers or is disabled, and the rest of the node continues
/// (docs/internals/runtime.md#failure-domains). A repeated failure is logged once per minute, with a count. Thread-safe.
/// </summary>
/// <param name="observer">Sees every failure. In the simulator a failure without a cause is a defect.</param>
public sealed partial class NodeFailures(
    TimeProvider time,
    ILogger logger,
    Counter<long>? counter = null,
    Action<FailureDomain, string, Exception>? observer = null
)
{
    private static readonly TimeSpan RepeatInterval = TimeSpan.FromMinutes(1);

    /// <summary>
    /// The maximum number of distinct failures tracked. Beyond it, the table is cleared, so each failure is logged again.
    /// </summary>
    private const int RememberedMax = 1_000;

    private readonly Lock _lock = new();
    private readonly Dictionary<(FailureDomain Domain, string Unit, Type Kind), (long LoggedAt, int Unlogged)> _known = [];

    /// <summary>Counts an unexpected failure, and logs it unless it was logged recently.</summary>
    /// <param name="unit">The failed unit within the domain, such as a partition, a loop or a client address.</param>
    public void Report(FailureDomain domain, string unit, Exception reason)
    {
        Count(domain, unit, reason);
        // The node logs a full disk once for each directory, and not for each partition.
        if (reason is IOException fault && DiskFull.Is(fault))
            return;
        if (ShouldLog((domain, unit, reason.GetType()), out var unlogged))
            LogUnexpectedFailure(reason, domain, unit, unlogged);
    }

    /// <summary>Counts a failure that the caller logs itself.</summary>
    public void Count(FailureDomain domain, string unit, Exception reason)
    {
        Add(1, domain, unit);
        observer?.Invoke(domain, unit, reason);
    }

    /// <summary>
    /// Initializes a unit's failure counter to 0. Otherwise its first failure would show no rate increase for an alert to detect.
    /// </summary>
    public void Expect(FailureDomain domain, string unit) => Add(0, domain, unit);

    private void Add(int count, FailureDomain domain, string unit) =>
        counter?.Add(count, new("domain", domain.ToString()), new("loop", domain == FailureDomain.BackgroundLoop ? unit : ""));

    private bool ShouldLog((FailureDomain Domain, string Unit, Type Kind) failure, out int unlogged)
    {
        lock (_lock)
        {
            unlogged = 0;
            if (_known.TryGetValue(failure, out var known))
            {
                unlogged = known.Unlogged;
                if (time.GetElapsedTime(known.LoggedAt) < RepeatInterval)
                {
                    _known[failure] = known with { Unlogged = unlogged + 1 };
                    return false;
                }
            }
            else if (_known.Count >= RememberedMax)
            {
                _known.Clear();
            }

            _known[failure] = (time.GetTimestamp(), 0);
            return true;
        }
    }

    [LoggerMessage(
        EventId = EventIds.UnexpectedFailure,
        Level = LogLevel.Error,
        Message = "Unexpected failure in {Domain} {Unit}; {Count} similar failures were not logged"
    )]
    private partial void LogUnexpectedFailure(Exception reason, FailureDomain domain, string unit, int count);
}

/// <summary>
/// The units of a node that can fail independently. The Node README describes the impact and recovery of each.
/// </summary>
public enum FailureDomain
{
    /// <summary>A request, its response, or the connection that carries them.</summary>
    Request,

    /// <summary>One replica on this node.</summary>
    Partition,

    /// <summary>The coordinator of one partition of an internal topic, such as <c>__consumer_offsets</c>.</summary>
    Coordinator,

    /// <summary>
    /// The local controller. A failure affects one command, or the whole controller until it has reloaded the metadata log.
    /// </summary>
    Controller,

    LogDirectory,

    BackgroundLoop,
}

public static class PartOfNode
{
    /// <summary>Calls <paramref name="fail"/> if a node component's task faults.</summary>
    /// <remarks>Use it in place of an async method without a task, whose exception would end the process.</remarks>
    public static void OnFailure(this Task part, Action<Exception> fail) => _ = WatchAsync(part, fail);

    private static async Task WatchAsync(Task part, Action<Exception> fail)
    {
        try
        {
            await part;
        }
        catch (Exception e)
        {
            fail(e);
        }
    }
}
