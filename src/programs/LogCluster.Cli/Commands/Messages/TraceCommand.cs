using System.CommandLine;
using System.Globalization;
using LogCluster.Admin.Search;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Messages;

/// <summary><c>logctl trace</c>: shows how a record was produced, routed and consumed, with one row per step.</summary>
internal static class TraceCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var address = new Argument<string>("record") { Description = "TOPIC:PARTITION:OFFSET; logctl search finds them." };
        return new LogctlCommand(
            "trace",
            "Trace a record through its producer, consumer groups, exchanges and dead-letter topics.",
            "logctl trace orders:0:42"
        )
        {
            address,
        }.WithAction(common, async context =>
        {
            if (
                context.Get(address).Split(':') is not [var topic, var number, var place]
                || !int.TryParse(number, CultureInfo.InvariantCulture, out var index)
                || !long.TryParse(place, NumberStyles.None, CultureInfo.InvariantCulture, out var offset)
            )
                throw new WrongCommandLineException($"{context.Get(address)}: use TOPIC:PARTITION:OFFSET, such as orders:0:42.");
            var partition = (await TopicSelection.ResolveAsync(context.Admin, [(await context.Queues.TopicAsync(topic), [index])])).Min;
            var steps = await new RecordTrace(context.Admin, context.Cancellation).FollowAsync(partition, offset);
            using var rows = context.Rows("record", "time", "event", "details");
            foreach (var step in steps)
            {
                var (name, details) = TraceText.Describe(step);
                rows.Write(step.Record.Address, step is TraceStep.Written ? TimeText.ToIso(step.Record.TimestampMs) : null, name, details);
            }
        });
    }
}
