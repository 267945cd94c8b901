namespace LogCluster.AmqpComparison.Sequences;

/// <summary>Seeded choices. The sets of names, keys and headers are small, so that they often meet.</summary>
internal sealed class Dice(int seed) : Random(seed)
{
    /// <summary>A topic cannot have the last name.</summary>
    public static readonly string[] Queues = ["$q0", "$q.1", "$q2: é/"];

    public bool Percent(int chance) => Next(100) < chance;

    public T Of<T>(params T[] choices) => choices[Next(choices.Length)];

    public T Weighted<T>(params (int Weight, T Choice)[] choices) =>
        Of([.. choices.SelectMany(pair => Enumerable.Repeat(pair.Choice, pair.Weight))]);

    public string Queue() => Percent(94) ? Of(Queues) : Of("", "", "?", "?", "$missing", "amq.queue");

    public string Exchange() => Percent(96) ? $"$x{Next(Running.Run.ExchangeCount)}" : Of("", "amq.missing");

    public string Key() => Percent(50) ? "a" : Words("a", "a", "b", "b", "", "*", "é");

    public string Pattern() => Percent(40) ? "a" : Words("a", "b", "*", "*", "#", "#", "#", "", "a*");

    public Table Headers() =>
        new[] { "h", "k", "x-h" }
            .Where(_ => Percent(45))
            .ToDictionary(name => name, _ => Of<object>("1", "1", "1", 1, 1, ('l', 1), ('b', 1), ('x', "1"), 2, true, ('V', 0)));

    private string Words(params string[] words) => string.Join('.', GetItems(words, Next(4)));
}
