using System.Globalization;

namespace LogCluster.Fuzz;

/// <summary>
/// The command-line options: how long to run, from which seed, and whether to test a single frame, or nodes instead of the decoder.
/// </summary>
internal sealed record FuzzOptions(int Seconds, int Seed, string? FrameHex)
{
    private const int DefaultSeconds = 60;

    /// <summary>The number of nodes to fuzz; 0 fuzzes the decoder.</summary>
    public int Nodes { get; private init; }

    /// <summary>The first of three ports for each node; null for any free ports.</summary>
    public int? Port { get; private init; }

    /// <summary>The APIs whose cost to check, by name and with commas, or <c>all</c>.</summary>
    public string? Costs { get; private init; }

    /// <summary>The protocol whose listener to fuzz on one node, amqp or rocketmq; null for Kafka.</summary>
    public string? Protocol { get; private init; }

    /// <summary>Null if the arguments are invalid.</summary>
    public static FuzzOptions? Parse(string[] args)
    {
        var options = new FuzzOptions(DefaultSeconds, Environment.TickCount, null);
        for (var i = 0; i + 1 < args.Length; i += 2)
        {
            var value = args[i + 1];
            var isNumber = int.TryParse(value, NumberStyles.Integer, CultureInfo.InvariantCulture, out var number);
            switch (args[i])
            {
                case "--seconds" when isNumber && number > 0:
                    options = options with { Seconds = number };
                    break;
                case "--seed" when isNumber:
                    options = options with { Seed = number };
                    break;
                case "--nodes" when isNumber && number >= 0:
                    options = options with { Nodes = number };
                    break;
                case "--port" when isNumber && number > 0:
                    options = options with { Port = number };
                    break;
                case "--costs":
                    options = options with { Costs = value };
                    break;
                case "--protocol" when value is "amqp" or "rocketmq":
                    options = options with { Protocol = value };
                    break;
                case "--frame":
                    options = options with { FrameHex = value };
                    break;
                default:
                    return null;
            }
        }

        return args.Length % 2 == 0 ? options : null;
    }
}
