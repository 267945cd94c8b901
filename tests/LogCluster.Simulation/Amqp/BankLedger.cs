namespace LogCluster.Simulation.Amqp;

/// <summary>Checks the atomicity of transactions, from what the clients of <see cref="BankScenario"/> have seen.</summary>
internal sealed class BankLedger
{
    public const string Orders = "orders";

    /// <summary>The queues in which a teller books each order.</summary>
    public static readonly string[] Books = ["debits", "credits", "reminders"];

    /// <summary>The transactions that have placed orders.</summary>
    public List<BankTransaction> Placements { get; } = [];

    /// <summary>The transactions that have received and booked orders.</summary>
    public List<BankTransaction> Transfers { get; } = [];

    /// <summary>The entries in each book. An entry names its order and its transfer.</summary>
    public HashSet<(string Book, string Entry)> Entries { get; } = [];

    /// <summary>The transactions that have acknowledged entries.</summary>
    public List<BankTransaction> Audits { get; } = [];

    /// <summary>Whether the clients should stop.</summary>
    public bool IsClosed { get; set; }

    /// <summary>Returns the first violation. Messages that are still in transit cause one too, so the caller retries for a while.</summary>
    public string? FindViolation()
    {
        var booked = new HashSet<string>(StringComparer.Ordinal);
        foreach (var transfer in Transfers)
        {
            var count = transfer.Items.Sum(order => Books.Count(book => Entries.Contains((book, transfer.EntryOf(order)))));
            if (transfer.Check(count, Books.Length * transfer.Items.Count) is { } violation)
                return violation;
            foreach (var order in count > 0 ? transfer.Items : [])
            {
                if (!booked.Add(order))
                    return $"the order {order} was booked twice";
            }
        }

        var repeated = Audits
            .Where(audit => audit.IsCommitted == true)
            .SelectMany(audit => audit.Items)
            .CountBy(entry => entry, StringComparer.Ordinal)
            .Where(entry => entry.Value > 1)
            .Select(entry => $"the entry {entry.Key} was acknowledged twice");
        return Placements
            .Select(one => one.Check(one.Items.Count(booked.Contains), one.Items.Count))
            .Concat(repeated)
            .FirstOrDefault(violation => violation is not null);
    }
}

/// <summary>A transaction as its client saw it.</summary>
internal sealed class BankTransaction(string name)
{
    public List<string> Items { get; } = [];

    /// <summary>Null if the client has requested the commit, but has no response.</summary>
    public bool? IsCommitted { get; set; } = false;

    public string EntryOf(string item) => $"{item}/{name}";

    public string? Check(int appliedCount, int count) =>
        (appliedCount == count && IsCommitted != false) || (appliedCount == 0 && IsCommitted != true)
            ? null
            : $"the transaction {name} has {appliedCount} of its {count} effects; committed: {IsCommitted?.ToString() ?? "unknown"}";
}
