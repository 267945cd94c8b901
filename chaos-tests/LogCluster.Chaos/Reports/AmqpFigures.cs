using LogCluster.Chaos.Histories;

namespace LogCluster.Chaos.Reports;

/// <summary>What the AMQP clients of a trial did, as lines of the report.</summary>
internal static class AmqpFigures
{
    public static IEnumerable<string> Of(History history)
    {
        var confirms = history.Of<AmqpConfirmed>().OrderBy(run => run.WaitMs).ToList();
        if (confirms.Count == 0)
            yield break;
        yield return $"AMQP: {confirms.Sum(run => run.Count):N0} messages confirmed, {history.Of<AmqpReceived>().Sum(run => run.Count):N0} "
            + $"delivered; a confirm took {confirms[confirms.Count / 2].WaitMs:N0} ms in the median, at most {confirms[^1].WaitMs:N0} ms";
        foreach (
            var (reason, count) in history.Of<AmqpForwarded>().Where(one => one.IsArchived).CountBy(one => one.Arrival.Reason ?? "due")
        )
            yield return $"{count:N0} messages were forwarded as: {reason}";
        foreach (var (reason, count) in history.Of<AmqpDisconnected>().CountBy(end => end.Reason ?? "a confirmed close"))
            yield return $"{count:N0} connections ended with: {reason}";
    }
}
