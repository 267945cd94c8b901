using System.CommandLine;
using LogCluster.Admin.DeadLetters;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Commands.Messages;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Queues;

/// <summary><c>logctl deadletters</c></summary>
internal static class DeadLettersCommand
{
    private const int ShownAtOnce = 500;

    public static LogctlCommand Create(CommonOptions common) =>
        new(
            "deadletters",
            "Counts and shows dead letters, and sends them back.",
            "logctl deadletters list",
            "logctl deadletters redrive dlq.orders"
        )
        {
            List(common),
            Show(common),
            Redrive(common),
        };

    private static LogctlCommand List(CommonOptions common)
    {
        var topics = new Argument<string[]>("topic")
        {
            Description = "Dead-letter topics. Default: those of share groups, and those with names such as orders-dlt.",
            Arity = ArgumentArity.ZeroOrMore,
            DefaultValueFactory = _ => [],
        };
        var command = new LogctlCommand(
            "list",
            "Counts dead letters by origin and reason.",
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
                foreach (
                    var (kind, count, redriven, firstMs, lastMs) in await client.CountAsync(
                        selection.Read(context, topic),
                        context.Cancellation
                    )
                )
                    rows.Write(
                        topic,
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
        var count = new Option<int>("--count", "-n")
        {
            Description = "Stops after N records.",
            HelpName = "N",
            DefaultValueFactory = _ => 100,
        };
        var command = new LogctlCommand(
            "show",
            "Shows dead letters. It reads a record from its origin where the dead letter only points to it.",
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
                    .ReadAsync(selection.Read(context, context.Get(topic)), context.Cancellation)
                    .Take(context.Get(count))
                    .Chunk(ShownAtOnce)
            )
            {
                var restored = await client.RestoreAsync([.. chunk.Select(read => read.Letter)], context.Cancellation);
                foreach (var (letter, isRedriven) in restored.Zip(chunk.Select(read => read.IsRedriven)))
                {
                    var record = letter.Record;
                    rows.Write(
                        record.Partition.Partition,
                        record.Offset,
                        TimeText.ToIso(record.TimestampMs),
                        $"{letter.Topic}:{letter.Partition}:{letter.Offset}".TrimEnd(':'),
                        letter.Group,
                        letter.Attempts,
                        isRedriven,
                        letter.Message is null || letter.Reason == letter.Message ? letter.Reason : $"{letter.Reason}: {letter.Message}",
                        RecordPrinter.Text(record.Key),
                        letter.IsPointer ? new Shown(null, "(no longer in its origin)", Tone.Warning) : RecordPrinter.Text(record.Value),
                        letter.OwnHeaders.Select(header => $"{header.Key}={RecordPrinter.Text(header.Value)}").ToList()
                    );
                }
            }
        });
    }

    private static LogctlCommand Redrive(CommonOptions common)
    {
        var topic = new Argument<string>("topic") { Description = "The dead-letter topic." };
        var target = new Option<string?>("--target")
        {
            Description = "Sends the records to this topic instead of their origin.",
            HelpName = "TOPIC",
        };
        var execute = ExecuteOption.Create();
        var command = new LogctlCommand(
            "redrive",
            "Sends dead letters back with fresh attempts, each once. After an interruption, run it again.",
            "logctl deadletters redrive dlq.orders",
            "logctl deadletters redrive dlq.orders --reason timeout --target orders-again --execute"
        )
        {
            topic,
            target,
            execute,
        };
        var selection = new DeadLetterOptions(command);
        return command.WithChange(common, async context =>
        {
            var (query, to) = (selection.Read(context, context.Get(topic)), context.Get(target));
            var open = (await new DeadLetterClient(context.Admin).CountAsync(query, context.Cancellation)).FindAll(count =>
                count.Count > count.Redriven
            );
            if (to is null && open.Find(count => count.Kind.Topic is null) is { } unknown)
                throw new LogctlException(
                    $"{unknown.Count} records of {query.Topic} do not name their origin: add --target, or select others with --origin."
                );
            foreach (var name in open.Select(count => to ?? count.Kind.Topic!).Distinct(StringComparer.Ordinal))
                (await context.Cluster.DescribeAsync([name])).Require(name);
            using (
                var rows = context.List(
                    "No dead letters are left to send back.",
                    "origin",
                    "group",
                    "records",
                    "target",
                    "action",
                    "reason"
                )
            )
                open.ForEach(count =>
                    rows.Write(
                        count.Kind.Topic,
                        count.Kind.Group,
                        count.Count - count.Redriven,
                        to ?? count.Kind.Topic,
                        ExecuteOption.Action(context, execute, "send"),
                        count.Kind.Reason
                    )
                );
            if (open.Count == 0)
                return;
            if (context.Get(execute))
                await SendAsync(context, query, to, open.Sum(count => count.Count - count.Redriven));
            else if (to is null)
                CommandContext.Errors.WriteLine(
                    "Every group that reads the origin gets these records again. --target sends them to another topic."
                );
            ExecuteOption.Remind(context, execute);
        });
    }

    private static async Task SendAsync(CommandContext context, DeadLetterQuery query, string? target, long total)
    {
        using var redrive = new Redrive(context.Admin, query, target);
        using (var progress = Progress.Start("records sent", total))
            await redrive.RunAsync(progress.Add, context.Cancellation);
        CommandContext.Errors.WriteLine($"Sent {redrive.SentCount} records.");
        if (redrive.GoneCount > 0)
            throw new LogctlException($"{redrive.GoneCount} dead letters only point to records that their origin no longer has.");
    }
}

/// <summary>The options that select dead letters.</summary>
internal sealed class DeadLetterOptions
{
    private readonly Option<string?> _origin = new("--origin") { Description = "Only records from this topic.", HelpName = "TOPIC" };
    private readonly Option<string?> _group = new("--group", "-g")
    {
        Description = "Only records that failed in this group.",
        HelpName = "NAME",
    };
    private readonly Option<string?> _reason = new("--reason")
    {
        Description = "Only records whose reason contains this text.",
        HelpName = "TEXT",
    };
    private readonly RangeOptions _range;

    public DeadLetterOptions(Command command)
    {
        Array.ForEach([_origin, _group, _reason], command.Options.Add);
        _range = new(command);
    }

    public DeadLetterQuery Read(CommandContext context, string topic)
    {
        var (partition, from, to) = _range.Read(context);
        return new(topic, new(context.Get(_origin), context.Get(_group), context.Get(_reason)), partition, from, to);
    }
}
