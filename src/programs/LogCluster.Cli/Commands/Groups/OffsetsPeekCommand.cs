using System.CommandLine;
using LogCluster.Admin.Operations;
using LogCluster.Admin.Positions;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Commands.Messages;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Groups;

/// <summary><c>logctl offsets peek</c>: prints the records that a group will consume next, without changing its offsets.</summary>
internal static class OffsetsPeekCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var (name, topics, print) = (GroupArgument.One(), TopicSelection.Option(), new PrintOptions(RecordFormat.Table));
        var count = CountOption.Create("Print N records per partition.", 1);
        var command = new LogctlCommand(
            "peek",
            "Print the records that a group reads next. To skip one: logctl offsets skip.",
            "logctl offsets peek billing",
            "logctl offsets peek billing --topic orders:0 --count 5 --hex"
        )
        {
            name,
            topics,
            count,
        };
        print.AddTo(command);
        return command.WithAction(common, async context =>
        {
            print.CheckFormat(context);
            var selected = await TopicSelection.ResolveAsync(
                context.Admin,
                await context.Queues.SelectAsync(TopicSelection.Parse(context.Get(topics) ?? []))
            );
            var position = new GroupPosition(context.Admin, await context.Queues.GroupAsync(context.Get(name)), context.Cancellation);
            using var printer = print.CreatePrinter(context);
            await ConsumeCommand.PrintAsync(
                position.PeekAsync(id => selected.Count == 0 || selected.Contains(id), context.Get(count)),
                printer,
                long.MaxValue
            );
        });
    }
}

/// <summary><c>logctl offsets skip</c>: moves a group past one record.</summary>
internal static class OffsetsSkipCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var (name, execute) = (GroupArgument.One(), ExecuteOption.Create());
        var partition = new Argument<string>("partition") { Description = "TOPIC:PARTITION" };
        var deadLetters = Parameter.WithValue<string?>(
            "--dead-letter",
            "TOPIC",
            "Copy the record to this topic first, for logctl deadletters."
        );
        var offset = Parameter.WithValue<long?>(
            "--offset",
            "N",
            "For a queue, the offset to skip. Default: the record with the most failed deliveries."
        );
        return new LogctlCommand(
            "skip",
            "Skip the next record of a stopped or paused group, such as a poison message.",
            "logctl offsets skip billing orders:0",
            "logctl offsets skip billing orders:0 --dead-letter dlq.orders --execute"
        )
        {
            name,
            partition,
            deadLetters,
            offset,
            execute,
        }.WithChange(common, async context =>
        {
            var selected = await context.Queues.SelectAsync(TopicSelection.Parse([context.Get(partition)]));
            if ((await TopicSelection.ResolveAsync(context.Admin, selected)).ToList() is not [var id])
                throw new WrongCommandLineException($"{context.Get(partition)}: specify one partition, such as orders:0.");
            var group = await context.Queues.GroupAsync(context.Get(name));
            var skip = new RecordSkip(context.Admin, group);
            var plan = await skip.PlanAsync(
                id,
                context.Get(offset),
                await context.Queues.OptionalTargetAsync(group, context.Get(deadLetters)),
                context.Cancellation
            );
            if (context.Get(execute))
                await skip.ApplyAsync(plan);
            var action = ExecuteOption.Action(context, execute, plan.DeadLetters is null ? "skip" : $"skip into {plan.DeadLetters.Name}");
            var record = await context.Admin.Schemas.DecodeAsync(plan.Record);
            using (var rows = context.Rows("group", "record", "key", "value", "action"))
                rows.Write(plan.Offsets.Group, plan.Record.Address, Shorten(record.ReadableKey), Shorten(record.ReadableValue), action);
            ExecuteOption.Remind(context, execute, plan.Offsets.Warnings);
        });

        static string? Shorten(byte[]? bytes) => RecordPrinter.Text(bytes) is { } text ? Excerpt.Of(text) : null;
    }
}
