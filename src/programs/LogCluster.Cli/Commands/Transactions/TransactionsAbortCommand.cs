using System.CommandLine;
using LogCluster.Admin.Operations;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Transactions;

/// <summary>
/// <c>logctl txn abort</c>: aborts a transaction through its coordinator, or a hanging transaction in a single partition. Without
/// <c>--execute</c>, it shows only a preview.
/// </summary>
internal static class TransactionsAbortCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var ids = Parameter.Words("transactional-id", "Transactional ids. Their producers are fenced.");
        var partitions = new TransactionPartitions("The partition of a transaction that no coordinator knows; see txn find-hanging.");
        var startOffset = Parameter.WithValue<long?>("--start-offset", "OFFSET", "The first offset of that transaction.");
        var producerId = Parameter.WithValue<long?>("--producer-id", "ID", "The producer of that transaction.");
        var execute = ExecuteOption.Create();
        return new LogctlCommand(
            "abort",
            "Abort transactions to unblock read_committed consumers.",
            "logctl txn abort copier-1",
            "logctl txn abort copier-1 --execute",
            "logctl txn abort --topic orders --partition 0 --start-offset 42 --execute"
        )
        {
            ids,
            partitions.Topic,
            partitions.Partition,
            startOffset,
            producerId,
            execute,
        }.WithChange(common, async context =>
        {
            var hasPlace = context.Get(startOffset) is not null || context.Get(producerId) is not null;
            if (context.Get(ids).Length > 0 == hasPlace || hasPlace != partitions.IsGiven(context))
                throw new WrongCommandLineException(
                    "Specify the transactional ids, or --topic and --partition with --start-offset or --producer-id."
                );
            if (hasPlace)
                await AbortHangingAsync(
                    context,
                    await partitions.ResolveAsync(context),
                    context.Get(startOffset),
                    context.Get(producerId),
                    execute
                );
            else
                await AbortAsync(context, context.Get(ids), execute);
        });
    }

    private static async Task AbortAsync(CommandContext context, string[] ids, Option<bool> execute)
    {
        var abort = new TransactionAbort(context.Admin);
        var plans = new List<AbortPlan>();
        foreach (var id in ids)
            plans.Add(await abort.PlanAsync(id));
        using (var rows = context.Rows("transactionalId", "openSeconds|open", "partitions", "producerId", "action"))
        {
            foreach (var plan in plans)
            {
                if (context.Get(execute))
                    await abort.ApplyAsync(plan);
                var open = plan.Transaction;
                var partitions = open.Partitions.Select(partition => $"{partition}").ToList();
                rows.Write(
                    open.Id,
                    TransactionsCommand.ShowAge(open),
                    partitions,
                    open.ProducerId,
                    ExecuteOption.Action(context, execute, "abort")
                );
            }
        }

        ExecuteOption.Remind(context, execute, plans.SelectMany(plan => plan.Warnings));
    }

    private static async Task AbortHangingAsync(
        CommandContext context,
        IReadOnlyCollection<TopicPartition> partitions,
        long? startOffset,
        long? producerId,
        Option<bool> execute
    )
    {
        var hanging = await context.Admin.OpenTransactions.PlanAbortAsync(partitions, startOffset, producerId);
        var action = ExecuteOption.Action(context, execute, "abort");
        using (var rows = context.Rows("topic", "partition", "startOffset", "producerId", "action"))
        {
            foreach (var open in hanging)
            {
                if (context.Get(execute))
                    await context.Admin.OpenTransactions.AbortAsync(open);
                rows.Write(open.Partition.Topic, open.Partition.Partition, open.StartOffset, open.ProducerId, action);
            }
        }

        ExecuteOption.Remind(context, execute);
    }
}

/// <summary><c>logctl txn find-hanging</c>: lists transactions that block consumers and will not end by themselves.</summary>
internal static class TransactionsFindHangingCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var partitions = new TransactionPartitions("Only this topic, or partitions of it (orders:0,1); repeatable.");
        var broker = Parameter.WithValue<int?>("--broker-id", "ID", "Only partitions that this broker leads.");
        var longest = Parameter
            .WithValue<int>(
                "--max-transaction-timeout",
                "MINUTES",
                "The maximum transaction timeout, in minutes. Older open transactions are also reported as hanging."
            )
            .ByDefault(15);
        return new LogctlCommand(
            "find-hanging",
            "Find transactions that are open in a partition, but unknown to their coordinator or open for too long.",
            "logctl txn find-hanging",
            "logctl txn find-hanging --topic orders"
        )
        {
            partitions.Topic,
            partitions.Partition,
            broker,
            longest,
        }.WithAction(common, async context =>
        {
            var selected = await partitions.ResolveAsync(context);
            if (context.Get(broker) is { } id)
            {
                var metadata = await context.Cluster.DescribeCachedAsync([
                    .. selected.Select(partition => partition.Topic).Distinct(StringComparer.Ordinal),
                ]);
                if (!metadata.Brokers.ContainsKey(id))
                    throw new LogctlException($"The cluster has no active broker {id}. See: logctl cluster describe");
                selected.RemoveWhere(partition => metadata.Require(partition.Topic).Find(partition.Partition)?.Leader.Value != id);
            }

            var hanging = await context.Admin.OpenTransactions.FindHangingAsync(selected, TimeSpan.FromMinutes(context.Get(longest)));
            var waiting = await context.Admin.Transactions.FindWaitingAsync(hanging.Select(transaction => transaction.Partition));
            using var rows = context.List(
                "No hanging transactions.",
                "topic",
                "partition",
                "startOffset",
                "producerId",
                "epoch",
                "idleSeconds|idle",
                "waitingRecords",
                "transactionalId"
            );
            foreach (var transaction in hanging)
            {
                rows.Write(
                    transaction.Partition.Topic,
                    transaction.Partition.Partition,
                    transaction.StartOffset,
                    transaction.ProducerId,
                    transaction.ProducerEpoch,
                    Shown.Seconds(transaction.IdleSeconds),
                    waiting.TryGetValue(transaction.Partition, out var records) ? records.Count : null,
                    transaction.TransactionalId
                );
            }
        });
    }
}

/// <summary>Selects partitions for a transaction command from <c>--topic</c> and <c>--partition</c>, as in kafka-transactions.</summary>
internal sealed class TransactionPartitions(string description)
{
    public Option<string[]> Topic { get; } = Parameter.Repeatable("--topic", "NAME[:N,...]", description, "-t");

    public Option<int?> Partition { get; } =
        Parameter.WithValue<int?>("--partition", "N", "The partition of the topic, if --topic does not name it.");

    public bool IsGiven(CommandContext context) => context.IsGiven(Topic);

    /// <summary>Returns the selected partitions, or all partitions of the cluster if no topic was given.</summary>
    public async Task<SortedSet<TopicPartition>> ResolveAsync(CommandContext context)
    {
        var topics = context.Get(Topic) ?? [];
        if (context.Get(Partition) is { } partition)
            topics = topics is [var topic]
                ? [$"{topic}:{partition}"]
                : throw new WrongCommandLineException("--partition requires one --topic.");
        return topics.Length > 0
            ? await TopicSelection.ResolveAsync(context.Admin, TopicSelection.Parse(topics))
            : [.. (await context.Cluster.DescribeAsync(null)).Topics.Values.SelectMany(topic => topic.Places).Select(place => place.Id)];
    }
}
