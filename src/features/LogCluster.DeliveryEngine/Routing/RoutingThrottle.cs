using System.Runtime.CompilerServices;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;

namespace LogCluster.DeliveryEngine.Routing;

/// <summary>
/// Throttles users who cause costly routing, so that each uses only part of one thread. No quota needs to be configured. Ordinary messages
/// are not charged, and take no lock. Thread-safe.
/// </summary>
public sealed class RoutingThrottle(TimeProvider time)
{
    private const int StepsPerMs = 5_000;

    /// <summary>The burst allowance: routing work up to this duration causes no throttling.</summary>
    private const int BurstMs = 50;

    private static readonly Quota ForEachPayer = new(new(User: QuotaEntity.Default), "routing", StepsPerMs * 1_000);

    private readonly Lock _lock = new();

    /// <summary>The monotonic time at which each payer's routing debt reaches zero.</summary>
    private readonly QuotaAccounts<StrongBox<double>> _paidAtMs = new(() => new(), (paid, monotonicMs) => paid.Value < monotonicMs);

    /// <summary>Charges routing work to a payer, and returns the throttle time in milliseconds.</summary>
    /// <param name="steps">See <see cref="RoutingWork.ChargedSteps"/>.</param>
    public long Charge(string payer, long steps)
    {
        if (steps == 0)
            return 0;
        lock (_lock)
        {
            var monotonicMs = time.MonotonicMs();
            var paid = _paidAtMs.Open(ForEachPayer, new(payer), monotonicMs);
            paid.Value = Math.Max(paid.Value, monotonicMs) + ((double)steps / StepsPerMs);
            return Math.Max(0, (long)paid.Value - monotonicMs - BurstMs);
        }
    }
}
