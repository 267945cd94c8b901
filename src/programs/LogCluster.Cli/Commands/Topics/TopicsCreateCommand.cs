using System.CommandLine;
using System.Globalization;
using LogCluster.Admin.Configs;
using LogCluster.Admin.Operations;
using LogCluster.Admin.Topics;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Commands.Moves;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Topics;

/// <summary><c>logctl topics create</c>: creates topics, and shows them with the cluster defaults filled in.</summary>
internal static class TopicsCreateCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var names = new Argument<string[]>("topic") { Description = "Names of the topics.", Arity = ArgumentArity.OneOrMore };
        var partitions = Parameter.WithValue<int?>("--partitions", "N", "Number of partitions. Default: the cluster default.");
        var replicas = Parameter.WithValue<short?>("--replicas", "N", "Replication factor. Default: the cluster default.", "-r");
        var configs = NamedValues.Option("--config", "A topic setting; repeatable.");
        var assignment = AssignmentOption.Option();

        var ifAbsent = new Option<bool>("--if-absent") { Description = "Succeed if a topic already exists." };
        return new LogctlCommand(
            "create",
            "Create topics.",
            "logctl topics create orders --partitions 12 --replicas 3",
            "logctl topics create audit --config retention.ms=-1 --config cleanup.policy=compact",
            "logctl topics create pinned --assignment 1:2,2:1 --dry-run"
        )
        {
            names,
            partitions,
            replicas,
            configs,
            assignment,
            ifAbsent,
        }.WithChange(common, async context =>
        {
            var assigned = context.Get(assignment) is { } text ? AssignmentOption.Parse(text) : null;
            if (assigned is not null && (context.IsGiven(partitions) || context.IsGiven(replicas)))
                throw new WrongCommandLineException(
                    "--assignment determines the partitions and replicas: omit --partitions and --replicas."
                );
            var layout = new TopicLayout(
                context.Get(partitions),
                context.Get(replicas),
                NamedValues.ParseSettings("--config", context.Get(configs)),
                assigned
            );
            var creation = new TopicCreation(context.Admin, context.Get(names), layout);
            var outcomes = await (context.IsDryRun ? creation.PlanAsync() : creation.ApplyAsync());
            outcomes.RemoveAll(topic => topic.Error == ErrorCode.TopicAlreadyExists && context.Get(ifAbsent));
            using var rows = context.Rows("topic", "partitions", "replicas", "id");
            return TopicsCommand.Show(outcomes, topic =>
                rows.Write(topic.Name, topic.Partitions, topic.Replicas, context.IsDryRun ? null : $"{topic.Id}")
            );
        });
    }
}

/// <summary><c>logctl topics alter</c>: adds partitions, or changes the replication factor or the configuration.</summary>
internal static class TopicsAlterCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var typed = new Argument<string>("topic") { Description = "Name of the topic, or a regular expression." };
        var partitions = Parameter.WithValue<int?>("--partitions", "N", "The new number of partitions.");
        var assignment = AssignmentOption.Option();
        var changes = new ConfigChangeOptions();
        var replicas = Parameter.WithValue<short?>(
            "--replicas",
            "N",
            "The new replication factor. The command copies the records, and balances the leaders. Lowering it requires --execute.",
            "-r"
        );
        var moves = new MoveOptions();
        moves.Execute.Description = "Required if the change deletes existing records or removes replicas.";
        var ifExists = IfExistsOption.Create();
        var command = new LogctlCommand(
            "alter",
            "Change a topic's settings or replication factor, or add partitions.",
            "logctl topics alter orders --partitions 24",
            "logctl topics alter orders --replication-factor 3 --throttle 50MB",
            "logctl topics alter orders --set retention.ms=1d --unset segment.ms --append cleanup.policy=compact"
        )
        {
            typed,
            partitions,
            assignment,
            replicas,
            moves.Throttle,
            moves.Wait,
            moves.Execute,
            changes.Set,
            changes.Unset,
            changes.Append,
            changes.Subtract,
            ifExists,
        };
        return command.WithChange(common, async context =>
        {
            var configs = changes.Read(context);
            if (context.Get(partitions) is null && context.Get(replicas) is null && configs.Count == 0)
                throw new WrongCommandLineException("Specify a change: --partitions, --replicas, --set, --unset, --append or --subtract.");
            if (context.Get(replicas) < 1)
                throw new WrongCommandLineException("The replication factor must be at least 1.");
            if (context.Get(replicas) is null && moves.Read(context) is { BytesPerSecond: not null } or { WaitTimeout: not null })
                throw new WrongCommandLineException("--throttle and --wait apply only with --replicas.");
            var plans = new List<(string Topic, ChangePlan? Growth, SettingsPlan? Settings)>();
            foreach (
                var name in (
                    await TypedPattern.FindTopicsAsync(context.Admin, [context.Get(typed)], context.Get(ifExists))
                ).DefaultIfEmpty()
            )
            {
                if (name is null || (context.Get(ifExists) && IfExistsOption.IsMissing(await context.Cluster.DescribeAsync([name]), name)))
                {
                    CommandContext.Errors.WriteLine("There is no such topic, so nothing was changed.");
                    return;
                }

                var assigned = context.Get(assignment) is { } text ? AssignmentOption.Parse(text) : null;
                plans.Add(
                    (
                        name,
                        context.Get(partitions) is { } count
                            ? await new PartitionAddition(context.Admin, name).PlanAsync(count, assigned)
                            : null,
                        configs.Count > 0
                            ? await ConfigChangeOptions.PlanAsync(context, moves.Execute, ResourceName.Topic(name), configs)
                            : null
                    )
                );
            }

            var warnings = plans.SelectMany(plan => plan.Settings?.Warnings ?? []).ToList();
            var applies = ExecuteOption.Applies(context, moves.Execute, warnings);
            foreach (var (name, growth, settings) in plans)
            {
                if (growth is not null && applies)
                    await growth.ApplyAsync();
                else if (growth is not null)
                    context.Preview($"give topic {name} {Plural.Of(context.Get(partitions), "partition")}");
                if (settings is not null)
                    await ConfigChangeOptions.RunAsync(context, ResourceName.Topic(name), settings, applies);
            }

            warnings.AddRange(applies ? [] : plans.SelectMany(plan => plan.Growth?.Warnings ?? []).Distinct());
            if (context.Get(replicas) is { } factor && (applies || context.IsDryRun))
            {
                context.Warn(warnings);
                await ReplicationFactorChange.RunAsync(
                    context,
                    moves,
                    plans.Select(plan => plan.Topic).ToHashSet(StringComparer.Ordinal),
                    factor
                );
            }
            else
            {
                ExecuteOption.Conclude(context, moves.Execute, warnings);
            }
        });
    }
}

/// <summary>
/// <c>--assignment</c>: the brokers of each partition separated by ':', the partitions by ','. The first broker of each is the preferred
/// leader.
/// </summary>
internal static class AssignmentOption
{
    public static Option<string?> Option() =>
        Parameter.WithValue<string?>(
            "--assignment",
            "1:2,2:1",
            "The replicas of each partition: brokers separated by ':', partitions by ','."
        );

    public static List<List<int>> Parse(string text)
    {
        var partitions = new List<List<int>>();
        foreach (var partition in text.Split(','))
        {
            var replicas = new List<int>();
            foreach (var broker in partition.Split(':'))
            {
                if (!int.TryParse(broker, NumberStyles.None, CultureInfo.InvariantCulture, out var id))
                    throw new WrongCommandLineException(
                        $"--assignment {text}: \"{broker}\" is not a broker id; use 1:2,2:1 for two partitions with two replicas."
                    );
                replicas.Add(id);
            }

            partitions.Add(replicas);
        }

        return partitions;
    }
}
