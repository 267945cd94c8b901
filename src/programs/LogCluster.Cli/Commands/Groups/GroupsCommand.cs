using System.CommandLine;
using LogCluster.Admin.Groups;
using LogCluster.Admin.Operations;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Groups;

/// <summary><c>logctl groups</c>: lists, describes, diagnoses, pauses, resumes and deletes groups.</summary>
internal static class GroupsCommand
{
    public static LogctlCommand Create(CommonOptions common) =>
        new(
            "groups",
            "List, diagnose, pause, resume and delete consumer groups.",
            "logctl groups list",
            "logctl groups describe billing --watch"
        )
        {
            GroupsListCommand.Create(common),
            GroupsDescribeCommand.Create(common),
            GroupsDiagnoseCommand.Create(common),
            GroupsHoldCommand.Hold(common),
            GroupsHoldCommand.Release(common),
            GroupsDeleteCommand.Create(common),
        };
}

/// <summary><c>logctl groups list</c>: lists the groups of all brokers.</summary>
internal static class GroupsListCommand
{
    private static readonly string[] States =
    [
        "Stable",
        "Empty",
        "PreparingRebalance",
        "CompletingRebalance",
        "Dead",
        "Assigning",
        "Reconciling",
        "NotReady",
    ];
    private static readonly string[] Types = ["classic", "consumer", "share", "streams", "rocketmq"];

    public static LogctlCommand Create(CommonOptions common)
    {
        var states = Filter("--state", "Only groups in this state, such as Stable or Empty; repeatable.", "STATE", States);
        var types = Filter("--type", "Only groups of this type, such as classic or consumer; repeatable.", "TYPE", Types);
        var watch = WatchOption.Create();
        return new LogctlCommand(
            "list",
            "List groups.",
            "logctl groups list",
            "logctl groups list --state Stable --state PreparingRebalance"
        )
        {
            states,
            types,
            watch,
        }.WithAction(common, context => WatchOption.RunAsync(context, watch, async () =>
            {
                var (wantedStates, wantedTypes) = (Wanted(states, context.Get(states), States), Wanted(types, context.Get(types), Types));
                var groups = await context.Admin.Groups.ListAsync();
                using var rows = context.List(
                    wantedStates.Length + wantedTypes.Length == 0 ? "No groups." : "No such groups.",
                    "group",
                    "state",
                    "type",
                    "protocolType",
                    "coordinator"
                );
                foreach (var group in groups.Where(group => IsWanted(wantedStates, group.State) && IsWanted(wantedTypes, group.Type)))
                    rows.Write(group.Group, group.State, group.Type, group.ProtocolType, group.Coordinator.Value);
            }));
    }

    private static Option<string[]> Filter(string name, string description, string helpName, string[] known)
    {
        // Without a value it selects all, as in kafka-consumer-groups.
        var option = new Option<string[]>(name)
        {
            Description = description,
            HelpName = helpName,
            DefaultValueFactory = _ => [],
            Arity = ArgumentArity.ZeroOrMore,
        };
        option.CompletionSources.Add(known);
        return option;
    }

    private static string[] Wanted(Option option, string[]? typed, string[] known)
    {
        string[] wanted =
        [
            .. (typed ?? []).SelectMany(text => text.Split(',', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries)),
        ];
        return Array.Find(wanted, name => !known.Contains(name, StringComparer.OrdinalIgnoreCase)) is { } unknown
            ? throw new WrongCommandLineException($"{option.Name} {unknown}: use {string.Join(", ", known[..^1])} or {known[^1]}.")
            : wanted;
    }

    private static bool IsWanted(string[] wanted, string value) =>
        wanted.Length == 0 || wanted.Contains(value, StringComparer.OrdinalIgnoreCase);
}

/// <summary>
/// <c>logctl groups describe</c>: shows each partition's member and lag, or one row per member. Unassigned members and empty groups also
/// appear.
/// </summary>
internal static class GroupsDescribeCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var names = GroupArgument.Many();
        var members = new Option<bool>("--members") { Description = "Show one row per member, without the lag." };
        var watch = WatchOption.Create();
        return new LogctlCommand(
            "describe",
            "Show the partition assignment and consumer lag of groups. For a share group, show record counts by state.",
            "logctl groups describe billing",
            "logctl groups describe billing --members -o json"
        )
        {
            names,
            members,
            watch,
        }.WithAction(common, context => WatchOption.RunAsync(context, watch, async () =>
            {
                var groups = await context.Queues.GroupsAsync(context.Get(names));
                if (context.Get(members))
                    ShowMembers(context, await context.Admin.Groups.DescribeManyAsync(groups, context.Cancellation));
                else
                    await ShowPartitionsAsync(context, groups);
            }));
    }

    private static async Task ShowPartitionsAsync(CommandContext context, string[] names)
    {
        var (lags, gaps) = await context.Admin.Lag.ReportAsync(names, context.Cancellation);
        context.ShowAfterOutput(gaps);
        if (names.Length > 0)
            await context.Queues.NoteGroupsAsync(lags.Select(lag => lag.Description));
        if (lags.Count > 0 && lags.All(lag => lag.Description.IsQueue))
        {
            ShowQueues(context, lags);
            return;
        }

        using var rows = context.List(
            "No groups.",
            "group",
            "state",
            "topic",
            "partition",
            "committed",
            "end",
            "lag",
            "lagSeconds|behind",
            "member",
            "client",
            "host"
        );
        foreach (var (group, partitions) in lags)
        {
            foreach (var lag in partitions)
            {
                var member = group.Members.FirstOrDefault(member => member.Partitions?.Contains(lag.Partition) == true);
                rows.Write(
                    group.Group,
                    Tinted(group),
                    lag.Partition.Topic,
                    lag.Partition.Partition,
                    lag.Committed,
                    lag.EndOffset,
                    LagCell.ShowRecords(lag),
                    LagCell.ShowSeconds(lag.LagSeconds),
                    member?.MemberId,
                    member?.ClientId,
                    member?.Host
                );
            }

            foreach (var idle in group.Members.Where(member => partitions.Count == 0 || member.Partitions is null or []))
                rows.Write(group.Group, Tinted(group), null, null, null, null, null, null, idle.MemberId, idle.ClientId, idle.Host);
            if (partitions.Count == 0 && group.Members.Count == 0)
                rows.Write(group.Group, Tinted(group), null, null, null, null, null, null, null, null, null);
        }
    }

    private static void ShowQueues(CommandContext context, IReadOnlyList<GroupLag> queues)
    {
        using var rows = context.List(
            "No member has fetched yet.",
            "group",
            "state",
            "topic",
            "partition",
            "start",
            "end",
            "available",
            "acquired",
            "waiting",
            "dead",
            "oldestSeconds|oldest",
            "members"
        );
        foreach (var queue in queues)
        {
            foreach (var lag in queue.Partitions)
            {
                var (group, state) = (queue.Description, queue.Offsets.GetValueOrDefault(lag.Partition).Queue);
                rows.Write(
                    group.Group,
                    Tinted(group),
                    lag.Partition.Topic,
                    lag.Partition.Partition,
                    lag.Committed,
                    lag.EndOffset,
                    state?.Available,
                    state?.Acquired,
                    state?.Waiting,
                    state?.Dead,
                    LagCell.ShowSeconds(lag.LagSeconds),
                    group.Members.Count(member => member.Partitions!.Contains(lag.Partition))
                );
            }
        }
    }

    private static void ShowMembers(CommandContext context, List<GroupDescription> groups)
    {
        string[] columns = ["group", "state", "protocol", "member", "instance", "client", "host", "partitions"];
        if (groups.Exists(group => group.Epoch is not null))
            columns = [.. columns, "target", "type", "epoch", "targetEpoch", "groupEpoch", "subscription"];
        using var rows = context.List("No groups.", columns);
        foreach (var group in groups)
        {
            foreach (var member in group.Members.DefaultIfEmpty())
            {
                object?[] cells =
                [
                    group.Group,
                    Tinted(group),
                    group.Protocol,
                    member?.MemberId,
                    member?.InstanceId,
                    member?.ClientId,
                    member?.Host,
                    Names(member?.Partitions),
                    Names(member?.Target),
                    member is { IsClassic: true } ? "classic" : group.Type,
                    new Shown(member?.Epoch, member?.Epoch < 0 ? "away" : null),
                    group.TargetEpoch,
                    group.Epoch,
                    member?.Regex is { Length: > 0 } regex ? [.. member.Topics, $"/{regex}/"] : member?.Topics,
                ];
                rows.Write(cells[..columns.Length]);
            }
        }

        static List<string>? Names(IEnumerable<TopicPartition>? partitions) =>
            partitions?.Select(partition => partition.ToString()).ToList();
    }

    private static Shown Tinted(GroupDescription group) =>
        new(
            group.State,
            Tone: group.State switch
            {
                "Stable" => Tone.Good,
                "Empty" => Tone.Plain,
                "NoCoordinator" => Tone.Bad,
                _ => Tone.Warning,
            }
        );
}

/// <summary>
/// <c>logctl groups delete</c>: shows what would be deleted, and deletes it with <c>--execute</c>. Fails while the group has members.
/// </summary>
internal static class GroupsDeleteCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var names = new Argument<string[]>("group") { Description = "Names of the groups.", Arity = ArgumentArity.OneOrMore };
        var execute = ExecuteOption.Create();
        return new LogctlCommand(
            "delete",
            "Delete groups and their committed offsets.",
            "logctl groups delete billing",
            "logctl groups delete billing --execute"
        )
        {
            names,
            execute,
        }.WithChange(common, async context =>
        {
            var groups = new List<GroupDescription>();
            foreach (var name in await context.Queues.GroupsAsync(context.Get(names)))
                groups.Add(await context.Admin.Groups.DescribeAsync(name));
            await context.Queues.NoteGroupsAsync(groups);
            var plans = new List<(string Group, GroupDeletion Deletion, int OffsetCount)>();
            foreach (var group in groups)
            {
                var deletion = new GroupDeletion(context.Admin, group.Group) { AcceptsQueues = true };
                plans.Add((group.Group, deletion, (await deletion.PlanAsync()).Count));
            }

            using (var rows = context.Rows("group", "committedPartitions", "action"))
            {
                foreach (var (group, deletion, offsetCount) in plans)
                {
                    if (context.Get(execute))
                        await deletion.ApplyAsync();
                    rows.Write(group, offsetCount, ExecuteOption.Action(context, execute, "delete"));
                }
            }

            ExecuteOption.Remind(context, execute);
        });
    }
}

/// <summary><c>logctl groups pause</c> and <c>resume</c>: suspend and resume a group's consumption.</summary>
internal static class GroupsHoldCommand
{
    public static LogctlCommand Hold(CommonOptions common) =>
        Create(
            common,
            "pause",
            "Pause a group, so that you can change its offsets. Its members stay connected, but their partitions are revoked."
        );

    public static LogctlCommand Release(CommonOptions common) =>
        Create(common, "resume", "Resume a paused group from its committed offsets.");

    private static LogctlCommand Create(CommonOptions common, string verb, string description)
    {
        var name = GroupArgument.One();
        var uncommitted = Parameter.WithValue<string?>(
            "--uncommitted",
            "WHERE",
            "Where to resume in partitions that have records but no committed offset: earliest, or latest for the current log end offset."
        );
        var command = new LogctlCommand(verb, description, $"logctl groups {verb} billing") { name };
        if (verb == "pause")
            command.Options.Add(uncommitted);
        return command.WithChange(common, async context =>
        {
            var position = context.Get(uncommitted) is { } typed ? TypedPosition.Parse(uncommitted.Name, typed) : null;
            var group = await context.Queues.GroupAsync(context.Get(name));
            var hold = new GroupHold(context.Admin, group);
            var plan = await hold.PlanAsync(isHeld: verb == "pause", position);
            context.Warn(plan.Warnings);
            if (context.OnlyPreviews($"{verb} group {group}"))
                return;
            var hasChanged = await hold.ApplyAsync(plan);
            var state = plan.IsHeld || hasChanged ? "" : $", and is {(await context.Admin.Groups.DescribeAsync(group)).State}";
            using var rows = context.Rows("group", "action");
            rows.Write(group, Shown.PauseOutcome(plan.IsHeld, hasChanged, state));
        });
    }
}

/// <summary>The argument that names groups.</summary>
internal static class GroupArgument
{
    public static Argument<string> One() => new("group") { Description = "Name of the group." };

    public static Argument<string[]> Many() => Parameter.Words("group", "Names of the groups. Default: all groups.");
}
