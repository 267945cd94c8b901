using LogCluster.Chaos.Histories;

namespace LogCluster.Chaos.Faults;

/// <summary>Something that goes wrong for a while. It is described first, and happens when it is injected.</summary>
/// <param name="Target">What it hits, such as a node.</param>
/// <param name="Begin">Completes when the fault is in force.</param>
/// <param name="End">Repairs it.</param>
internal sealed record Fault(string Name, string Target, TimeSpan Duration, Func<Task> Begin, Func<Task> End)
{
    /// <summary>Clients cannot make progress meanwhile, whatever the cluster does.</summary>
    public bool StopsService { get; init; }

    public async Task InjectAsync(HistoryWriter history)
    {
        var startMs = HistoryWriter.NowMs;
        try
        {
            await Begin();
            await RealTime.PassAsync(Duration);
            await End();
        }
        finally
        {
            history.Add(new FaultInjected(Name, Target, startMs, HistoryWriter.NowMs, StopsService));
        }
    }
}

internal static class RandomChoices
{
    /// <summary>A time between two numbers of seconds.</summary>
    public static TimeSpan Seconds(this Random random, double min, double max) =>
        TimeSpan.FromSeconds(min + (random.NextDouble() * (max - min)));

    public static T Any<T>(this Random random, IReadOnlyList<T> items) => items[random.Next(items.Count)];

    public static T[] InAnyOrder<T>(this Random random, IEnumerable<T> items)
    {
        T[] shuffled = [.. items];
        random.Shuffle(shuffled);
        return shuffled;
    }
}
