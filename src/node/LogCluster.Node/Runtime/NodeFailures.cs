using System.Diagnostics.Metrics;
using LogCluster.Core;
using LogCluster.Storage.Disk;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Runtime;

/// <summary>
/// Logs and counts failures that a unit of the node did not expect. The unit that reports a failure recovers or retires; the rest of the
/// node continues (decision 0012). A failure that repeats is logged once a minute, with a count. Thread-safe.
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

    /// <summary>Different failures to remember. Beyond that number the node forgets them all, and logs the next failure of each.</summary>
    private const int RememberedMax = 1_000;

    private readonly Lock _lock = new();
    private readonly Dictionary<(FailureDomain Domain, string Unit, Type Kind), (long LoggedAt, int Unlogged)> _known = [];

    /// <param name="unit">Which one of the domain: a partition, a loop, a client's address.</param>
    public void Report(FailureDomain domain, string unit, Exception reason)
    {
        Count(domain, unit, reason);
        // The node logs a full disk once for each directory, and not for each partition.
        if (reason is IOException fault && DiskFull.Is(fault))
            return;
        if (ShouldLog((domain, unit, reason.GetType()), out var unlogged))
            LogUnexpectedFailure(reason, domain, unit, unlogged);
    }

    /// <summary>Reports a failure that has a line of its own in the log.</summary>
    public void Count(FailureDomain domain, string unit, Exception reason)
    {
        Add(1, domain, unit);
        observer?.Invoke(domain, unit, reason);
    }

    /// <summary>Counts from 0. A counter that began with its first failure would have no rate that an alert could notice.</summary>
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

/// <summary>The units of a node that fail alone. Decision 0012 says what each failure costs and how the unit recovers.</summary>
public enum FailureDomain
{
    /// <summary>A request, its response, or the connection that carries them.</summary>
    Request,

    /// <summary>One replica on this node.</summary>
    Partition,

    /// <summary>The groups of one partition of <c>__consumer_offsets</c>.</summary>
    Coordinator,

    /// <summary>The controller on this node: one command, or its whole state until it has read the metadata log again.</summary>
    Controller,

    LogDirectory,

    BackgroundLoop,
}

public static class PartOfNode
{
    /// <summary>Calls <paramref name="fail"/> if a part of the node ends with an exception.</summary>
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
