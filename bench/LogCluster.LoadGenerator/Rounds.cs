namespace LogCluster.LoadGenerator;

/// <summary>Measures brokers in turn, so that other work on the machine affects all of them alike.</summary>
internal static class Rounds
{
    /// <summary>Begins each round with the next broker. Returns the rounds of each broker, in the order of the brokers.</summary>
    /// <param name="measure">Gets the number of the round, from 1.</param>
    /// <param name="prefaults">False for latencies; see <see cref="PageCache.Prefault"/>.</param>
    public static async Task<List<List<TFigures>>> AlternateAsync<TBroker, TFigures>(
        List<TBroker> brokers,
        int count,
        Func<TBroker, int, Task<TFigures>> measure,
        bool prefaults = true
    )
    {
        var rounds = brokers.ConvertAll(_ => new List<TFigures>());
        for (var round = 0; round < count; round++)
        {
            foreach (var index in Enumerable.Range(round, brokers.Count).Select(turn => turn % brokers.Count))
            {
                if (prefaults)
                    PageCache.Prefault();
                else
                    PageCache.Flush();
                rounds[index].Add(await measure(brokers[index], round + 1));
            }
        }

        return rounds;
    }

    /// <summary>Returns the value of each round, for a measurement that has no other broker.</summary>
    public static async Task<double[]> RepeatAsync(int count, Func<Task<double>> measure)
    {
        var values = new double[count];
        for (var round = 0; round < count; round++)
            values[round] = await measure();
        return values;
    }
}
