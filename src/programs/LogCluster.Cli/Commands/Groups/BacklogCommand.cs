using System.CommandLine;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Exchanges;
using LogCluster.Admin.Positions;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Groups;

/// <summary><c>logctl backlog fan-out</c>: starts or continues a fan-out, shows its progress, and then resumes the group.</summary>
internal static class BacklogCommand
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromSeconds(1);

    public static LogctlCommand Create(CommonOptions common)
    {
        const string Example = "logctl backlog fan-out billing orders --partitions 30";
        var (name, execute) = (GroupArgument.One(), ExecuteOption.Create());
        var topic = new Argument<string>("topic") { Description = "The topic with the backlog." };
        var partitions = Parameter.WithValue<int>("--partitions", "N", "Number of consumers that will drain the backlog.");
        var cancel = new Option<bool>("--cancel")
        {
            Description = "Cancel a fan-out. The group then reads its whole backlog, including records that were already drained.",
        };
        var fanOut = new LogctlCommand(
            "fan-out",
            "Pause a group, copy its backlog to a topic with more partitions, wait for extra consumers to drain it, and resume the "
                + "group after the backlog.",
            Example,
            $"{Example} --execute"
        )
        {
            name,
            topic,
            partitions,
            cancel,
            execute,
        }.WithChange(common, async context =>
        {
            var work = new BacklogFanOut(context.Admin, context.Get(name), context.Get(topic));
            var running = await work.FindAsync();
            if (running is null && context.Get(cancel))
                throw new LogctlException(
                    $"No fan-out of {context.Get(name)} in {context.Get(topic)} is in progress. If the group is paused: logctl "
                        + "groups resume"
                );
            if (running is null && context.Get(partitions) < 1)
                throw new WrongCommandLineException("--partitions is required, with the number of consumers that will drain the backlog.");
            var source = running?.Source ?? await work.PlanAsync();
            var (value, text) =
                context.Get(cancel) ? ("cancel", "cancel")
                : running is null ? ("hold and fan out", "pause and fan out")
                : ("go on", "continue");
            using (var rows = context.Rows("group", "topic", "records", "target", "action"))
                rows.Write(
                    context.Get(name),
                    source.Topic,
                    source.Count,
                    work.Target,
                    new Shown(ExecuteOption.Action(context, execute, value), ExecuteOption.Action(context, execute, text))
                );
            if (context.Get(cancel))
                Say($"The group's offsets are unchanged, so it also reads the records that {work.Target} has drained.");
            ExecuteOption.Remind(context, execute);
            if (!context.Get(execute))
                return;
            await (
                context.Get(cancel)
                    ? work.EndAsync(running!)
                    : FollowAsync(context, work, running ?? await work.BeginAsync(context.Get(partitions)))
            );
            Say(
                $"Group {context.Get(name)} reads {source.Topic} again. Stop the other consumers, then run: "
                    + $"logctl topics delete {SafeText.Arguments(work.Target, "--execute")}"
            );
        });
        return new("backlog", "Spread a consumer group's backlog over more partitions.", Example) { fanOut };
    }

    private static async Task FollowAsync(CommandContext context, BacklogFanOut work, ExchangeInfo exchange)
    {
        Say(
            $"Start consumers of the topic {work.Target} with group.id={work.Target}. If this command is interrupted, the group "
                + "stays paused; rerun it to continue."
        );
        for (FanOutProgress? shown = null; shown is not { IsDone: true }; await Task.Delay(PollInterval, context.Cancellation))
        {
            var now = await WaitOption.RetryAsync(
                new(context.Cluster.Time, 10 * context.Cluster.Timeout),
                () => work.MeasureAsync(exchange),
                fault => fault is not (UnusableTopicException or { Fault: AdminFault.FanOutBroken }) && !fault.Error.IsDenial()
            );
            if (now != shown)
                Say(
                    $"{now.Uncopied} to copy, {now.Copied} copied, {now.Drained} "
                        + $"drained{(now.Lost > 0 ? $", {now.Lost} LOST to retention" : "")}"
                        + (now.WaitReason is null ? "" : $"; {now.WaitReason}")
                );
            shown = now;
        }

        await work.HandBackAsync(exchange);
    }

    private static void Say(string line) => CommandContext.Errors.WriteLine(line);
}
