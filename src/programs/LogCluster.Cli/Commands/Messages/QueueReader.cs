using System.CommandLine;
using LogCluster.Admin.Consumers;
using LogCluster.Admin.Topics;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;
using LogCluster.Protocol;

namespace LogCluster.Cli.Commands.Messages;

/// <summary><c>logctl consume --share-group</c>: prints records, and acknowledges them after the output is flushed.</summary>
internal static class QueueReader
{
    private const int RecordsPerPoll = 500;

    public static async Task RunAsync(CommandContext context, ConsumeOptions options, string group, OffsetPosition start)
    {
        if (Array.Find<Option>([options.Group, options.Partitions, options.To, options.Committed], context.IsGiven) is { } other)
            throw new WrongCommandLineException($"With --share-group the group and its settings choose the records: omit {other.Name}.");
        var outcome = Enum.Parse<AcknowledgeType>(context.Get(options.Ack) ?? "accept", ignoreCase: true);
        var topics = await context.Queues.TopicsAsync(context.Get(options.Topics));
        await using var consumer = new ShareConsumer(context.Admin, await context.Queues.GroupForAsync(group, topics), topics);
        if (context.IsGiven(options.From) || !await consumer.HasOwnStartAsync())
            await consumer.StartAtAsync(start);
        using var printer = options.Print.CreatePrinter(context);
        var (printed, count) = (0L, context.Get(options.Count) ?? long.MaxValue);
        while (printed < count && !context.Cancellation.IsCancellationRequested)
        {
            var records = await consumer.PollAsync((int)Math.Min(count - printed, RecordsPerPoll));
            foreach (var record in records ?? [])
                await printer.PrintAsync(record);
            printer.Flush();
            printed += records?.Count ?? 0;
            // A record that is released before the end would come back here at once, until it has no attempts left.
            if (outcome != AcknowledgeType.Release)
                await AcknowledgeAsync(consumer, outcome);
            if (records is [] && !context.Get(options.Follow))
                break;
        }

        if (printed == 0)
            CommandContext.Errors.WriteLine("No records.");
        else if (outcome == AcknowledgeType.Release)
            CommandContext.Errors.WriteLine(
                $"Warning: this cost {(printed == 1 ? "the record" : $"each of the {printed} records")} a delivery attempt. After "
                    + "share.delivery.count.limit attempts (default 5), a record is no longer delivered. To browse without consuming, "
                    + "omit --share-group."
            );
        else if (!context.IsGiven(options.Ack))
            CommandContext.Errors.WriteLine(
                $"Accepted {Plural.Of(printed, "record")}, which no other consumer will receive. To browse without consuming, omit "
                    + "--share-group."
            );
    }

    private static async Task AcknowledgeAsync(ShareConsumer consumer, AcknowledgeType outcome)
    {
        if (!await consumer.TryAcknowledgeAsync(outcome))
            CommandContext.Errors.WriteLine("The leader did not confirm the last acknowledgements, so those records may be redelivered.");
    }
}
