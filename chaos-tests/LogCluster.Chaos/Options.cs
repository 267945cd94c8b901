using System.Globalization;
using LogCluster.Chaos.Scenarios;

namespace LogCluster.Chaos;

/// <summary>The command line.</summary>
internal sealed record Options(IReadOnlyList<Scenario> Scenarios, int Seed, TimeSpan? Duration, bool ComparesKafka)
{
    public static string Usage =>
        "usage: chaos-tests/run [--scenario NAME[,NAME]] [--seed N] [--hours H] [--kafka yes]; "
        + $"the scenarios are {string.Join(", ", Scenario.All.Select(scenario => scenario.Name))}";

    /// <summary>Null if the arguments are wrong.</summary>
    public static Options? TryParse(string[] args)
    {
        var options = new Options(DefaultScenarios(), Random.Shared.Next(1_000_000), null, false);
        for (var i = 0; i + 1 < args.Length; i += 2)
        {
            var value = args[i + 1];
            switch (args[i])
            {
                case "--scenario":
                    var found = value.Split(',').Select(name => Scenario.All.FirstOrDefault(scenario => scenario.Name == name)).ToList();
                    if (found.Contains(null))
                        return null;
                    options = options with { Scenarios = [.. found.OfType<Scenario>()] };
                    break;
                case "--seed" when int.TryParse(value, CultureInfo.InvariantCulture, out var seed):
                    options = options with { Seed = seed };
                    break;
                case "--hours" when double.TryParse(value, CultureInfo.InvariantCulture, out var hours):
                    options = options with { Duration = TimeSpan.FromHours(hours) };
                    break;
                case "--kafka":
                    options = options with { ComparesKafka = true };
                    break;
                default:
                    return null;
            }
        }

        return args.Length % 2 == 0 ? options : null;
    }

    /// <summary>The README explains why some scenarios run only by name. The sample replaces those that the rotation omits.</summary>
    private static List<Scenario> DefaultScenarios()
    {
        var all = Scenario
            .All.Where(scenario => scenario is not (Sample or AmqpCrowd or Gateway or LoopDevices or LongOutages or LongStandby))
            .ToList();
        var selected = Rotation.Select(all).ToList();
        return selected.Count == all.Count ? all : [.. selected, new Sample()];
    }
}
