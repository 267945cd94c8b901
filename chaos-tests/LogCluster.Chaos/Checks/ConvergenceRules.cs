using LogCluster.Chaos.Histories;

namespace LogCluster.Chaos.Checks;

/// <summary>After each fault the cluster heals by itself, in time and completely.</summary>
internal static class ConvergenceRules
{
    public static IEnumerable<string> Violations(History history)
    {
        foreach (var interrupted in history.Of<Interrupted>())
            yield return interrupted.Reason;
        if (!history.Of<ReplicasInSync>().Any())
            yield return "the replicas were never in sync";
        foreach (var fault in history.Of<FaultInjected>())
        {
            var inSync = history.Of<ReplicasInSync>().FirstOrDefault(inSync => inSync.AtMs >= fault.EndMs);
            if (inSync is null)
                yield return $"some replicas did not get in sync after the fault \"{fault.Name}\" of {fault.Target}";
            else if (inSync.AtMs - fault.EndMs > history.Trial.ConvergenceMsMax)
                yield return $"the replicas were in sync only {inSync.AtMs - fault.EndMs} ms after the fault \"{fault.Name}\" of "
                    + $"{fault.Target}; the limit is {history.Trial.ConvergenceMsMax} ms";
        }

        foreach (var end in history.Of<LogEnd>())
        {
            var readTo = history.Logs.TryGetValue(end.Partition, out var log) ? log.Keys[^1] + 1 : 0;
            if (readTo != end.Offset)
                yield return $"{end.Partition} can be read up to offset {readTo} only, but ends at {end.Offset}";
        }

        foreach (
            var replicas in history
                .Of<ReplicaContent>()
                .GroupBy(replica => replica.Partition, StringComparer.Ordinal)
                .Where(replicas => replicas.DistinctBy(replica => replica.Checksum).Skip(1).Any())
        )
            yield return $"the replicas of {replicas.Key} differ: "
                + $"{string.Join(", ", replicas.Select(replica => $"{replica.Checksum} on node {replica.Node}"))}";
        foreach (var faulty in history.Of<DirectoryVerified>().Where(verified => verified.ExitCode != 0))
            yield return $"logctl log verify finds faults on node {faulty.Node}: {faulty.Output}";
    }

    public static IEnumerable<string> EndedNodes(History history) =>
        from ended in history.Of<NodeEnded>()
        select $"node {ended.Node} ended with exit code {ended.ExitCode}, {ended.AtMs - history.Trial.StartMs} ms after the start";

    public static IEnumerable<string> EndedClients(History history) =>
        from ended in history.Of<ClientEnded>()
        select $"{ended.Client} ended {ended.AtMs - history.Trial.StartMs} ms after the start: {ended.Reason}";

    public static IEnumerable<string> Failures(History history) =>
        from failure in history.Of<FailureReported>()
        select $"node {failure.Node}: {failure.Line}";
}
