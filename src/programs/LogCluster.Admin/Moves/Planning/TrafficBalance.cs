namespace LogCluster.Admin.Moves.Planning;

/// <summary>
/// Evens out produce traffic by swapping a busy partition of the busiest broker for a quiet partition of another. A swap changes no replica
/// or leader count. It moves less traffic than the difference of the two brokers, so their sum of squares falls, and planning ends. Pure.
/// </summary>
internal static class TrafficBalance
{
    /// <summary>The minimum difference in bytes/s between two brokers that justifies a change.</summary>
    public const long UnevenBytesPerSecondMin = 100_000;

    /// <summary>A replica swap copies data, so it must remove at least one such part of the difference.</summary>
    private const int ReplicaSwapsPerGapMax = 100;

    /// <summary>Swaps replicas to even out the write load. It never makes the disks uneven. Returns whether it has swapped any.</summary>
    public static bool TrySwapReplicas(Placement placement)
    {
        var loads = placement.Takers.ToDictionary(taker => taker, taker => taker.BytesPerSecond);
        foreach (var (busy, quiet, gap, tolerance) in UnevenPairs(loads))
        {
            var pairs = Match(
                placement,
                busy.Partitions.Where(partition => placement.MayMove(partition, busy, quiet)),
                quiet.Partitions.Where(partition => placement.MayMove(partition, quiet, busy)),
                (gap, tolerance),
                (heavy, light, moved) => moved >= gap / ReplicaSwapsPerGapMax && KeepsDisksEven(placement, busy, quiet, heavy, light)
            );
            var hasSwapped = false;
            foreach (var (heavy, light) in pairs)
            {
                placement.Replace(heavy, busy.Broker.Id, quiet);
                placement.Replace(light, quiet.Broker.Id, busy);
                hasSwapped = true;
            }

            if (hasSwapped)
                return true;
        }

        return false;
    }

    /// <summary>Swaps preferred leaders to even out the load of serving clients. This copies nothing.</summary>
    public static void SwapLeaders(Placement placement)
    {
        for (var hasSwapped = true; hasSwapped; )
            hasSwapped = TrySwapLeaders(placement);
    }

    private static bool TrySwapLeaders(Placement placement)
    {
        var led = placement.Takers.ToDictionary(
            taker => taker,
            taker => taker.Partitions.Where(partition => placement.ReplicasOf(partition)[0] == taker.Broker.Id).ToList()
        );
        var loads = led.ToDictionary(one => one.Key, one => one.Value.Sum(partition => placement.Partition(partition).BytesPerSecond));
        foreach (var (busy, quiet, gap, tolerance) in UnevenPairs(loads))
        {
            var (heavy, light) = (led[busy].Where(quiet.Partitions.Contains), led[quiet].Where(busy.Partitions.Contains));
            var pairs = Match(placement, heavy, light, (gap, tolerance), (_, _, _) => true).ToList();
            foreach (var pair in pairs)
            {
                placement.Promote(pair.Heavy, quiet.Broker.Id);
                placement.Promote(pair.Light, busy.Broker.Id);
            }

            if (pairs.Count > 0)
                return true;
        }

        return false;
    }

    /// <summary>Lists the pairs of brokers whose loads differ by more than the tolerance, the busiest and the quietest first.</summary>
    private static IEnumerable<(BrokerLoad Busy, BrokerLoad Quiet, long Gap, long Tolerance)> UnevenPairs(
        Dictionary<BrokerLoad, long> loads
    )
    {
        var tolerance = Math.Max(UnevenBytesPerSecondMin, (long)(Placement.UnevenShareMin * loads.Values.DefaultIfEmpty().Average()));
        var sorted = loads.OrderBy(load => load.Value).ToList();
        return from busy in Enumerable.Reverse(sorted)
            from quiet in sorted.TakeWhile(other => busy.Value - other.Value >= tolerance)
            select (busy.Key, quiet.Key, busy.Value - quiet.Value, tolerance);
    }

    /// <summary>Pairs the busiest partitions of one broker with the quietest of another, until their loads are nearly equal.</summary>
    /// <param name="isAllowed">Receives both partitions and the bytes/s that their swap moves. It is called just before the swap.</param>
    private static IEnumerable<(int Heavy, int Light)> Match(
        Placement placement,
        IEnumerable<int> ofBusy,
        IEnumerable<int> ofQuiet,
        (long Gap, long Tolerance) load,
        Func<int, int, long, bool> isAllowed
    )
    {
        var (lights, gap) = (new Queue<int>(ofQuiet.OrderBy(TrafficOf)), load.Gap);
        foreach (var heavy in ofBusy.OrderByDescending(TrafficOf).ToList())
        {
            if (gap < load.Tolerance / 2 || !lights.TryPeek(out var light))
                yield break;
            var moved = TrafficOf(heavy) - TrafficOf(light);
            if (moved <= 0 || moved > gap * 3 / 4 || !isAllowed(heavy, light, moved))
                continue;
            gap -= 2 * moved;
            yield return (heavy, lights.Dequeue());
        }

        long TrafficOf(int partition) => placement.Partition(partition).BytesPerSecond;
    }

    /// <summary>Returns whether a swap brings two disks closer, or leaves all disks even. Otherwise the next plan would undo it.</summary>
    private static bool KeepsDisksEven(Placement placement, BrokerLoad busy, BrokerLoad quiet, int heavy, int light)
    {
        var movedBytes = placement.Partition(heavy).Bytes - placement.Partition(light).Bytes;
        var after = placement
            .Takers.Select(taker => taker.Bytes + (taker == quiet ? movedBytes : 0) - (taker == busy ? movedBytes : 0))
            .ToList();
        return Math.Abs(busy.Bytes - quiet.Bytes - (2 * movedBytes)) <= Math.Abs(busy.Bytes - quiet.Bytes)
            || !placement.IsUneven(after.Max() - after.Min());
    }
}
