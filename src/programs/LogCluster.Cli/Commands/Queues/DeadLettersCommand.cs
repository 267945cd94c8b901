using System.CommandLine;
using LogCluster.Admin.DeadLetters;
using LogCluster.Admin.Operations;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Commands.Messages;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Queues;

/// <summary><c>logctl deadletters</c>: counts, shows and redrives dead letters.</summary>
internal static class DeadLettersCommand
{
    private const int ShownAtOnce = 500;

    public static LogctlCommand Create(CommonOptions common) =>
        new("deadletters", "Inspect and redrive dead letters (DLQ).", "logctl deadletters list", "logctl deadletters redrive dlq.orders")
        {
            List(common),
            Show(common),
            Redrive(common),
        };

    private static LogctlCommand List(CommonOptions common)
    {
        var topics = Parameter.Words(
            "topic",
            "Dead-letter topics. Default: those of share groups, and those with names such as orders-dlt."
        );
        var command = new LogctlCommand(
            "list",
            "Count dead letters by origin and reason.",
            "logctl deadletters list",
            "logctl deadletters list dlq.orders --from 2h"
        )
        {
            topics,
        };
        var selection = new DeadLetterOptions(command);
        return command.WithAction(common, async context =>
        {
            var client = new DeadLetterClient(context.Admin);
            using var rows = context.List("No dead letters.", "topic", "origin", "group", "records", "redriven", "first", "last", "reason");
            foreach (var topic in context.Get(topics) is [_, ..] named ? [.. named] : await client.FindTopicsAsync())
            {
                var query = await selection.ReadAsync(context, topic);
                foreach (var (kind, count, redriven, firstMs, lastMs) in await client.CountAsync(query, context.Cancellation))
                    rows.Write(
                        query.Topic,
                        kind.Topic,
                        kind.Group,
                        count,
                        redriven,
                        TimeText.ToIso(firstMs),
                        TimeText.ToIso(lastMs),
                        kind.Reason
                    );
            }
        });
    }

    private static LogctlCommand Show(CommonOptions common)
    {
        var topic = new Argument<string>("topic") { Description = "The dead-letter topic." };
        var count = Parameter.WithValue<int>("--count", "N", "Stop after N records.", "-n").ByDefault(100);
        var command = new LogctlCommand(
            "show",
            "Show dead letters. If a dead letter only references its record, the record is read from the origin topic.",
            "logctl deadletters show dlq.orders --reason rejected"
        )
        {
            topic,
            count,
        };
        var selection = new DeadLetterOptions(command);
        return command.WithAction(common, async context =>
        {
            var client = new DeadLetterClient(context.Admin);
            using var rows = context.List(
                "No dead letters.",
                "partition",
                "offset",
                "time",
                "origin",
                "group",
                "attempts",
                "redriven",
                "reason",
                "key",
                "value",
                "headers"
            );
            await foreach (
                var chunk in client
                    .ReadAsync(await selection.ReadAsync(context, context.Get(topic)), context.Cancellation)
                    .Take(context.Get(count))
                    .Chunk(ShownAtOnce)
            )
            {
                var restored = await client.RestoreAsync([.. chunk.Select(read => read.Letter)], context.Cancellation);
                foreach (var (letter, isRedriven) in restored.Zip(chunk.Select(read => read.IsRedriven)))
                {
                    var record = await context.Admin.Schemas.DecodeAsync(letter.Record);
                    rows.Write(
                        record.Partition.Partition,
                        record.Offset,
                        TimeText.ToIso(record.TimestampMs),
                        $"{letter.Topic}:{letter.Partition}:{letter.Offset}".TrimEnd(':'),
                        letter.Group,
                        letter.Attempts,
                        isRedriven,
                        letter.Message is null || letter.Reason == letter.Message ? letter.Reason : $"{letter.Reason}: {letter.Message}",
                        RecordPrinter.Text(record.ReadableKey),
                        letter.IsPointer
                            ? new Shown(null, "(no longer in its origin)", Tone.Warning)
                            : RecordPrinter.Text(record.ReadableValue),
                        RecordPrinter.ShowHeaders(letter.OwnHeaders)
                    );
                }
            }
        });
    }

    private static LogctlCommand Redrive(CommonOptions common)
    {
        var topic = new Argument<string>("topic") { Description = "The dead-letter topic." };
        var target = Parameter.WithValue<string?>("--target", "TOPIC", "Send the records to this topic instead of their origin.");
        var (allowExpired, execute) = (AllowExpiredOption.Create(), ExecuteOption.Create());
        var command = new LogctlCommand(
            "redrive",
            "Redrive each dead letter to its origin once, with a reset delivery count. If interrupted, rerun it to resume.",
            "logctl deadletters redrive dlq.orders",
            "logctl deadletters redrive dlq.orders --reason timeout --target orders-again --execute"
        )
        {
            topic,
            target,
            allowExpired,
            execute,
        };
        var selection = new DeadLetterOptions(command);
        return command.WithChange(common, async context =>
        {
            var query = await selection.ReadAsync(context, context.Get(topic));
            var to = await context.Queues.OptionalTargetAsync(query.Topic, context.Get(target));
            using var redrive = new Redrive(context.Admin, query, to);
            var plan = await redrive.PlanAsync(context.Cancellation);
            if (context.Get(execute))
                AllowExpiredOption.Require(context, allowExpired, plan);
            var action = ExecuteOption.Action(context, execute, "send");
            using (
                var rows = context.List("No dead letters are left to redrive.", "origin", "group", "records", "target", "action", "reason")
            )
            {
                foreach (var count in plan.Open)
                    rows.Write(count.Kind.Topic, count.Kind.Group, count.Waiting, to ?? count.Kind.Topic, action, count.Kind.Reason);
            }

            if (plan.Open.Count == 0)
                return;
            if (context.Get(execute))
                CommandContext.Errors.WriteLine($"Sent {Plural.Of(await SendAsync(redrive, plan, context.Cancellation), "record")}.");
            ExecuteOption.Remind(context, execute, plan.Warnings);
        });
    }

    private static async Task<long> SendAsync(Redrive redrive, RedrivePlan plan, CancellationToken cancellation)
    {
        using var progress = Progress.Start("records sent", plan.Open.Sum(count => count.Waiting));
        return await redrive.ApplyAsync(plan, progress.Add, cancellation);
    }
}

/// <summary>The options that select dead letters.</summary>
internal sealed class DeadLetterOptions
{
    private readonly Option<string?> _origin = Parameter.WithValue<string?>("--origin", "TOPIC", "Only records from this topic.");
    private readonly Option<string?> _group = Parameter.WithValue<string?>(
        "--group",
        "NAME",
        "Only records that failed in this group.",
        "-g"
    );
    private readonly Option<string?> _reason = Parameter.WithValue<string?>(
        "--reason",
        "TEXT",
        "Only records whose reason contains this text."
    );
    private readonly RangeOptions _range;

    public DeadLetterOptions(Command command)
    {
        Array.ForEach([_origin, _group, _reason], command.Options.Add);
        _range = new(command);
    }

    public async Task<DeadLetterQuery> ReadAsync(CommandContext context, string topic)
    {
        var (partition, from, to) = _range.Read(context);
        var origin = await context.Queues.OptionalTopicAsync(context.Get(_origin));
        var group = context.Get(_group) is { } typed ? await context.Queues.GroupAsync(typed) : null;
        return new(await context.Queues.TopicAsync(topic), new(origin, group, context.Get(_reason)), partition, from, to);
    }
}
