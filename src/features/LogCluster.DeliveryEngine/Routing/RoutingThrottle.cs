using System.Runtime.CompilerServices;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;

namespace LogCluster.DeliveryEngine.Routing;

/// <summary>
/// Makes those who cause costly routing pause for it, so that each gets only a part of one thread. It needs no quota to be set. Ordinary
/// messages are free, and take no lock. Thread-safe.
/// </summary>
public sealed class RoutingThrottle(TimeProvider time)
{
    private const int StepsPerMs = 5_000;

    /// <summary>A debt that is paid within this time causes no pause.</summary>
    private const int BurstMs = 50;

    private static readonly Quota ForEachPayer = new(new(User: QuotaEntity.Default), "routing", StepsPerMs * 1_000);

    private readonly Lock _lock = new();

    /// <summary>When the debt of each payer is paid, on the monotonic clock.</summary>
    private readonly QuotaAccounts<StrongBox<double>> _paidAtMs = new(() => new(), (paid, monotonicMs) => paid.Value < monotonicMs);

    /// <summary>Adds to a debt, and returns for how many ms the payer must route nothing more.</summary>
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
