using LogCluster.Chaos.Histories;

namespace LogCluster.Chaos.Checks;

/// <summary>A time in which a client waited for a partition and nothing succeeded there.</summary>
/// <param name="Ms">Without the time in which a fault stopped the service.</param>
internal sealed record Silence(string Client, string Partition, long StartMs, long EndMs, long Ms);

/// <summary>
/// How long clients wait. A producer waits from the start of an operation until any operation on that partition succeeds. A consumer, or a
/// group, waits from the acknowledgement of a record until it has read that far.
/// </summary>
internal static class Availability
{
    public static IEnumerable<string> Violations(History history) =>
        from silences in Silences(history).GroupBy(silence => (silence.Client, silence.Partition))
        let silence = silences.MaxBy(silence => silence.Ms)
        where silence.Ms > history.Trial.SilenceMsMax
        select $"{silence.Client} waited {silence.Ms} ms for {silence.Partition}, "
            + $"{silence.StartMs - history.Trial.StartMs} ms after the start; the limit is {history.Trial.SilenceMsMax} ms";

    public static IEnumerable<Silence> Silences(History history)
    {
        var lastMs = history
            .Of<ClientsStopped>()
            .Select(stopped => stopped.AtMs)
            .FirstOrDefault(history.Of<Produced>().Select(produced => produced.EndMs).DefaultIfEmpty().Max());
        var stops = history.Of<FaultInjected>().Where(fault => fault.StopsService).ToList();
        return ProducerWaits(history, lastMs)
            .Concat(ReaderWaits(history, lastMs))
            // Those that end together are one silence, which the first of them began.
            .GroupBy(wait => (wait.Client, wait.Partition, wait.EndMs))
            .Select(waits => (waits.Key.Client, waits.Key.Partition, StartMs: waits.Min(wait => wait.StartMs), waits.Key.EndMs))
            .Select(wait => new Silence(
                wait.Client,
                wait.Partition,
                wait.StartMs,
                wait.EndMs,
                wait.EndMs - wait.StartMs - stops.Sum(stop => OverlapMs(stop, wait.StartMs, wait.EndMs))
            ));
    }

    private static long OverlapMs(FaultInjected fault, long startMs, long endMs) =>
        Math.Max(0, Math.Min(fault.EndMs, endMs) - Math.Max(fault.StartMs, startMs));

    private static IEnumerable<(string Client, string Partition, long StartMs, long EndMs)> ProducerWaits(History history, long lastMs)
    {
        foreach (var operations in history.Of<Produced>().GroupBy(produced => (produced.Client, produced.Partition)))
        {
            var successes = operations
                .Where(produced => produced.Outcome == Outcome.Ok)
                .Select(produced => produced.EndMs)
                .Order()
                .ToList();
            foreach (var produced in operations)
                yield return (
                    produced.Client,
                    produced.Partition,
                    produced.StartMs,
                    FirstFrom(successes, produced.StartMs) is var next && next < successes.Count ? successes[next] : lastMs
                );
        }
    }

    private static IEnumerable<(string Client, string Partition, long StartMs, long EndMs)> ReaderWaits(History history, long lastMs)
    {
        var committed = history
            .Of<Produced>()
            .Where(produced => produced.Offset is { } offset && history.Places[produced.Value].Any(place => place.Offset == offset))
            .ToLookup(produced => produced.Partition, StringComparer.Ordinal);
        var reads = history.Of<RecordRead>().ToLookup(read => (read.Reader, read.Partition));
        foreach (
            var reader in history
                .Of<ReaderStarted>()
                .SelectMany(started => started.Partitions.Select(partition => (started.Reader, Partition: partition)))
        )
        {
            var (offsets, times) = (new List<long>(), new List<long>());
            foreach (var read in reads[reader].OrderBy(read => read.AtMs).Where(read => offsets.Count == 0 || read.Offset > offsets[^1]))
            {
                offsets.Add(read.Offset);
                times.Add(read.AtMs);
            }

            foreach (var produced in committed[reader.Partition])
            {
                var next = FirstFrom(offsets, produced.Offset!.Value);
                var readMs = next < times.Count ? times[next] : lastMs;
                if (readMs > produced.EndMs)
                    yield return (reader.Reader, reader.Partition, produced.EndMs, readMs);
            }
        }
    }

    /// <summary>The index of the first number that is not smaller.</summary>
    private static int FirstFrom(List<long> ascending, long number)
    {
        var found = ascending.BinarySearch(number);
        if (found < 0)
            return ~found;
        while (found > 0 && ascending[found - 1] == number)
            found--;
        return found;
    }
}
