using System.Globalization;
using LogCluster.Simulation.Scenarios;

namespace LogCluster.Simulation.Runner;

/// <summary>The command-line options.</summary>
internal sealed record RunnerOptions(Scenario Scenario, int SeedCount, int FirstSeed, int? Seed, string? Bug, bool IsQuiet, bool TriesBugs)
{
    public const string Usage =
        "usage: --seeds COUNT [--from SEED] | --seed SEED [--quiet]; with [--bug NAME] a bug is injected | --bugs tries "
        + "them all; [--scenario NAME] is node, groups, consumers, queues, share-defaults, exchanges, amqp, amqp-selectors, rocketmq, "
        + "amqp-limits, amqp-defaults, amqp-transactions, positions, transactions, durability, outages, clocks, damage, clones, "
        + "cluster, reassignments, unreplicated, expansion, network, journal, power, gateway, tiering, backup, standby or quorum";

    private const int DefaultSeedCount = 2_000;

    /// <summary>
    /// The scenarios that run besides one node if the user names none, and how many seeds of one node take as long as one of theirs.
    /// </summary>
    private static readonly (string Scenario, int Cost)[] Others =
    [
        ("groups", 5),
        ("transactions", 5),
        ("durability", 10),
        ("power", 20),
        ("consumers", 20),
        ("queues", 20),
        ("share-defaults", 20),
        ("exchanges", 20),
        ("amqp", 20),
        ("amqp-selectors", 40),
        ("rocketmq", 40),
        ("amqp-limits", 20),
        ("amqp-defaults", 20),
        ("amqp-transactions", 40),
        ("cluster", 20),
        ("positions", 40),
        ("clocks", 40),
        ("damage", 40),
        ("clones", 40),
        ("network", 20),
        ("gateway", 20),
        ("reassignments", 40),
        ("expansion", 40),
        ("outages", 40),
        ("tiering", 40),
        ("backup", 40),
        ("standby", 100),
        ("schemas", 40),
    ];

    /// <summary>The scenarios that run if the user names none.</summary>
    public IReadOnlyList<RunnerOptions> Sweeps =>
        IsNamed
            ? [this]
            :
            [
                this,
                .. Others.Select(other =>
                    this with
                    {
                        Scenario = Scenario.Find(other.Scenario)!,
                        SeedCount = Math.Max(1, SeedCount / other.Cost),
                    }
                ),
            ];

    /// <summary>True if the user named a scenario.</summary>
    private bool IsNamed { get; init; }

    public static RunnerOptions? TryParse(string[] args, out string? fault)
    {
        var options = new RunnerOptions(Scenario.All[0], DefaultSeedCount, 1, null, null, false, false);
        fault = null;
        for (var i = 0; i < args.Length; i++)
        {
            if (args[i] is "--quiet" or "--bugs")
            {
                options = args[i] == "--quiet" ? options with { IsQuiet = true } : options with { TriesBugs = true };
                continue;
            }

            if (i + 1 == args.Length)
            {
                fault = $"{args[i]} needs a value.";
                return null;
            }

            var (name, value) = (args[i], args[++i]);
            if (name == "--bug")
            {
                options = options with { Bug = value };
                continue;
            }

            if (name == "--scenario")
            {
                if (Scenario.Find(value) is not { } scenario)
                {
                    fault = $"{value} is not a scenario.";
                    return null;
                }

                options = options with { Scenario = scenario, IsNamed = true };
                continue;
            }

            if (!int.TryParse(value, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out var number))
            {
                fault = $"{value} is not a number.";
                return null;
            }

            switch (name)
            {
                case "--seeds":
                    options = options with { SeedCount = number };
                    break;
                case "--from":
                    options = options with { FirstSeed = number };
                    break;
                case "--seed":
                    options = options with { Seed = number };
                    break;
                default:
                    fault = $"{name} is not an option.";
                    return null;
            }
        }

        return options;
    }
}
