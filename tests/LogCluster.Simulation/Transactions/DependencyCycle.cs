namespace LogCluster.Simulation.Transactions;

/// <summary>
/// Finds transactions that depend on each other in a circle: G0 if each wrote after the next one, G1c if some read what another one wrote.
/// Transactions that were open at the same time may interleave their writes, as in Kafka, so the order of these writes is no dependency.
/// </summary>
internal sealed class DependencyCycle
{
    private readonly Dictionary<SentTransaction, List<(SentTransaction On, bool IsRead)>> _dependencies;
    private readonly HashSet<SentTransaction> _done = [];
    private readonly List<(SentTransaction Transaction, bool IsRead)> _path = [];

    private DependencyCycle(IReadOnlyList<SentTransaction> transactions, IEnumerable<IReadOnlyList<SentTransaction>> orders)
    {
        _dependencies = transactions.ToDictionary(
            transaction => transaction,
            transaction => transaction.Read.Select(read => (read, true)).ToList()
        );
        foreach (
            var (before, after) in orders
                .SelectMany(order => order.Zip(order.Skip(1)))
                .Where(pair => !WereOpenTogether(pair.First, pair.Second))
        )
            _dependencies[after].Add((before, false));
    }

    private static bool WereOpenTogether(SentTransaction one, SentTransaction other) =>
        one == other || (one.BeganAt < other.EndedAt && other.BeganAt < one.EndedAt);

    /// <summary>Describes a cycle; null if there is none.</summary>
    /// <param name="orders">For each partition, the transaction of each element.</param>
    public static string? Find(IReadOnlyList<SentTransaction> transactions, IEnumerable<IReadOnlyList<SentTransaction>> orders)
    {
        var search = new DependencyCycle(transactions, orders);
        return transactions.Select(search.From).FirstOrDefault(cycle => cycle is not null);
    }

    private string? From(SentTransaction transaction)
    {
        if (_path.FindIndex(step => step.Transaction == transaction) is var start and >= 0)
        {
            var cycle = _path[start..];
            return $"{(cycle.Exists(step => step.IsRead) ? "G1c" : "G0")}: "
                + $"{string.Join(" depends on ", cycle.Select(step => step.Transaction).Append(transaction))}";
        }

        if (!_done.Add(transaction))
            return null;
        foreach (var (on, isRead) in _dependencies[transaction])
        {
            _path.Add((transaction, isRead));
            if (From(on) is { } found)
                return found;
            _path.RemoveAt(_path.Count - 1);
        }

        return null;
    }
}
