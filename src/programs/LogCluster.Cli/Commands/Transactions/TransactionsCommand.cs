using System.CommandLine;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Transactions;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Transactions;

/// <summary><c>logctl txn</c>: lists, describes and aborts transactions.</summary>
internal static class TransactionsCommand
{
    public static LogctlCommand Create(CommonOptions common) =>
        new("txn", "List, describe and abort transactions.", "logctl txn list --older-than 1m", "logctl txn abort copier-1 --execute")
        {
            TransactionsListCommand.Create(common),
            TransactionsDescribeCommand.Create(common),
            TransactionsAbortCommand.Create(common),
            TransactionsFindHangingCommand.Create(common),
        };

    /// <summary>Shows how long a transaction has been open, in yellow once the coordinator should have aborted it.</summary>
    public static Shown ShowAge(TransactionInfo transaction) =>
        Shown.Seconds(transaction.OpenSeconds, transaction.OpenSeconds * 1000 > transaction.TimeoutMs ? Tone.Warning : Tone.Plain);
}

/// <summary><c>logctl txn list</c>: lists all transactional ids, with the number of records that each open transaction blocks.</summary>
internal static class TransactionsListCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var olderThan = Parameter.WithValue<string?>(
            "--older-than",
            "DURATION",
            "Only transactions that have been open for at least this long (30s, 5m)."
        );
        var pattern = Parameter.WithValue<string?>(
            "--pattern",
            "REGEX",
            "Only transactional ids that match this regular expression as a whole."
        );
        var watch = WatchOption.Create();
        return new LogctlCommand(
            "list",
            "List transactional ids, the age of their open transactions, and how many records they block for read_committed consumers.",
            "logctl txn list",
            "logctl txn list --older-than 1m --watch"
        )
        {
            olderThan,
            pattern,
            watch,
        }.WithAction(common, context =>
        {
            var openFor = ParseAge(context.Get(olderThan));
            var wanted = context.Get(pattern) is { } typed ? TypedPattern.Parse(typed, $"--pattern {typed}") : null;
            return WatchOption.RunAsync(context, watch, async () =>
            {
                var transactions = await context.Admin.Transactions.DescribeManyAsync(wanted is null ? null : wanted.IsMatch, openFor);
                var waiting = await context.Admin.Transactions.FindWaitingAsync(
                    transactions.SelectMany(transaction => transaction.Partitions)
                );
                using var rows = context.List(
                    "No such transactions.",
                    "transactionalId",
                    "state",
                    "openSeconds|open",
                    "partitions",
                    "waitingRecords",
                    "producerId",
                    "coordinator"
                );
                foreach (var transaction in transactions)
                {
                    rows.Write(
                        transaction.Id,
                        transaction.State,
                        TransactionsCommand.ShowAge(transaction),
                        transaction.Partitions.Count,
                        CountWaiting(transaction, waiting),
                        transaction.ProducerId,
                        transaction.Coordinator.Value
                    );
                }
            });
        });
    }

    /// <summary>
    /// Counts the records that a transaction blocks; null if any partition's count is unknown, because 0 would look healthy.
    /// </summary>
    private static long? CountWaiting(TransactionInfo transaction, SortedDictionary<TopicPartition, WaitingRecords> waiting) =>
        transaction.Partitions.All(partition => partition.Topic == CoordinatorKind.Group.Topic || waiting.ContainsKey(partition))
            ? transaction.Partitions.Sum(partition => waiting.GetValueOrDefault(partition).Count)
            : null;

    private static TimeSpan? ParseAge(string? text) =>
        text is null
            ? null
            : Units.ParseDuration(text)
                ?? (
                    long.TryParse(text, out var milliseconds) && milliseconds >= 0
                        ? TimeSpan.FromMilliseconds(milliseconds)
                        : throw new WrongCommandLineException($"--older-than {text} is not a duration such as 30s or 5m.")
                );
}

/// <summary>
/// <c>logctl txn describe</c>: prints one row for each partition of a transaction. A transactional id without an open transaction has a
/// row, too.
/// </summary>
internal static class TransactionsDescribeCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var ids = new Argument<string[]>("transactional-id") { Description = "Transactional ids.", Arity = ArgumentArity.OneOrMore };
        var watch = WatchOption.Create();
        return new LogctlCommand(
            "describe",
            "Describe transactions: their producer, their partitions, and the records and groups that they block.",
            "logctl txn describe copier-1"
        )
        {
            ids,
            watch,
        }.WithAction(common, context => WatchOption.RunAsync(context, watch, async () =>
            {
                var transactions = new List<TransactionInfo>();
                foreach (var id in context.Get(ids))
                    transactions.Add(await context.Admin.Transactions.DescribeAsync(id));
                var waiting = await context.Admin.Transactions.FindWaitingAsync(
                    transactions.SelectMany(transaction => transaction.Partitions)
                );
                var groups = await context.Admin.Transactions.FindWaitingGroupsAsync(waiting);
                using var rows = context.Rows(
                    "transactionalId",
                    "state",
                    "openSeconds|open",
                    "timeoutSeconds|timeout",
                    "producerId",
                    "epoch",
                    "topic",
                    "partition",
                    "waitingRecords",
                    "waitingGroups"
                );
                foreach (var transaction in transactions)
                {
                    foreach (var partition in transaction.Partitions.Select(partition => (TopicPartition?)partition).DefaultIfEmpty())
                    {
                        rows.Write(
                            transaction.Id,
                            transaction.State,
                            TransactionsCommand.ShowAge(transaction),
                            Shown.Seconds(transaction.TimeoutMs / 1000.0),
                            transaction.ProducerId,
                            transaction.ProducerEpoch,
                            partition?.Topic,
                            partition?.Partition,
                            partition is { } known && waiting.TryGetValue(known, out var records) ? records.Count : null,
                            partition is { } read && groups.TryGetValue(read, out var names) ? names : null
                        );
                    }
                }
            }));
    }
}
