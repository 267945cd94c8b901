using LogCluster.Metadata.Configuration;

namespace LogCluster.Server.Tests.Validation;

/// <summary>Sound files of each kind of node, with changes: odd values for every key, and random mixes of roles and listeners.</summary>
internal static class GeneratedFiles
{
    private const int MixCount = 1_500;

    private static readonly string[][] Sound =
    [
        [
            "process.roles=broker,controller",
            "node.id=1",
            "controller.quorum.voters=1@n1:9093,2@n2:9093",
            "listeners=PLAINTEXT://:9092,CONTROLLER://:9093",
        ],
        [
            "process.roles=broker,controller",
            "node.id=1",
            "controller.quorum.bootstrap.servers=n1:9093",
            "listeners=PLAINTEXT://n1:9092,CONTROLLER://n1:9093",
        ],
        ["process.roles=broker", "node.id=3", "controller.quorum.voters=1@n1:9093", "listeners=PLAINTEXT://:9092"],
        ["process.roles=controller", "node.id=1", "controller.quorum.voters=1@n1:9093", "listeners=CONTROLLER://:9093"],
    ];

    private static readonly string[] OddValues = ["", "-1", "0", "1", "x", "2147483647", "2147483648"];

    private static readonly (string Key, string[] Values)[] Choices =
    [
        ("process.roles", ["broker", "controller", "controller, broker", "", "broker,broker"]),
        ("node.id", ["1", "3"]),
        ("broker.id", ["1", "3"]),
        ("controller.quorum.voters", ["1@n1:9093", "2@n2:9093", "1@[::1]:9093", "1@n1:9093,1@n2:9093", "n1:9093", "1@n1", ""]),
        ("controller.quorum.bootstrap.servers", ["n1:9093,n2:9093", "localhost:9093", "n1", "1@n1:9093"]),
        ("controller.quorum.auto.join.enable", ["true", "FALSE"]),
        ("controller.listener.names", ["CONTROLLER", "CONTROLLER,SECOND", "SECOND", "PLAINTEXT", ""]),
        (
            "listeners",
            [
                "PLAINTEXT://0.0.0.0:9092,CONTROLLER://0.0.0.0:9093",
                "PLAINTEXT://[::]:9092,CONTROLLER://:9093",
                "PLAINTEXT://0.0.0.0:9092",
                "PLAINTEXT://:9092,CONTROLLER://:9092",
                "PLAINTEXT://:9092,PLAINTEXT://:9094,CONTROLLER://:9093",
                "CONTROLLER://0.0.0.0:9093",
                "PLAINTEXT://10.0.0.1:9092,SECOND://[::1]:9092,CONTROLLER://:9093",
                "PLAINTEXT://10.0.0.1:9092,SECOND://10.0.0.2:9092",
                "SECOND://:9092,CONTROLLER://:9093",
                "SECOND://:9094,CONTROLLER://:9093,PLAINTEXT://:9092",
                "plaintext://n1:9092, controller://n1:9093",
                "SSL://:9092,CONTROLLER://:9093",
                "PLAINTEXT://n1,CONTROLLER://:9093",
                "n1:9092",
                "PLAINTEXT://n 1:9092",
                "PLAINTEXT://:0",
                "",
            ]
        ),
        (
            "advertised.listeners",
            [
                "PLAINTEXT://n1:9092",
                "PLAINTEXT://:9092",
                "PLAINTEXT://0.0.0.0:9092",
                "PLAINTEXT://n1:9092,CONTROLLER://n1:9093",
                "CONTROLLER://n1:9093",
                "SECOND://n1:9092",
                "PLAINTEXT://n1:9092,SECOND://n1:9092",
                "PLAINTEXT://n1:9092,CONTROLLER://0.0.0.0:9093",
                "PLAINTEXT://${HOST}:9092",
                "",
            ]
        ),
        (
            "listener.security.protocol.map",
            [
                "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SECOND:PLAINTEXT",
                "plaintext:plaintext, controller : plaintext",
                "PLAINTEXT:PLAINTEXT",
                "CONTROLLER:PLAINTEXT",
                "PLAINTEXT:PLAINTEXT,CONTROLLER:SSL",
                "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,OTHER:TLS",
                "PLAINTEXT",
            ]
        ),
        ("inter.broker.listener.name", ["PLAINTEXT", "PLAINTEXT ", "plaintext", "SECOND", "CONTROLLER"]),
        ("security.inter.broker.protocol", ["PLAINTEXT", "SSL"]),
        ("early.start.listeners", ["CONTROLLER", "SECOND"]),
        ("log.dirs", ["/a,/b", "/a, /b/"]),
        ("metadata.log.dir", ["/a", "/metadata"]),
        ("cordoned.log.dirs", ["/a", "*", "*,/a"]),
        ("listener.name.plaintext.max.connections", ["5000"]),
        ("zookeeper.connect", ["n1:2181"]),
    ];

    /// <summary>The lines of each file. A later line overrides an earlier one.</summary>
    public static IEnumerable<string[]> All()
    {
        string[][] sound = [.. Sound.Select(lines => (string[])[.. lines, "controller.listener.names=CONTROLLER"])];
        // Kafka would look for the classes, and does not know our own keys.
        foreach (var key in ConfigTable.Of(ConfigScope.Broker).Where(key => key.Type != ConfigType.Class && !IsOwn(key.Name)))
        {
            foreach (var value in key.Default is null ? OddValues : [.. OddValues, $"{key.Default} "])
                yield return [.. sound[0], $"{key.Name}={value}"];
        }

        var random = new Random(1);
        for (var i = 0; i < MixCount; i++)
        {
            var changes = random
                .GetItems(Choices, random.Next(5))
                .Select(choice => $"{choice.Key}={choice.Values[random.Next(choice.Values.Length)]}");
            yield return [.. sound[i % sound.Length], .. changes];
        }
    }

    private static bool IsOwn(string key) =>
        key.StartsWith("logcluster.", StringComparison.Ordinal)
        || key.StartsWith("amqp.", StringComparison.Ordinal)
        || key.StartsWith("rocketmq.", StringComparison.Ordinal)
        || key.StartsWith("schema.", StringComparison.Ordinal)
        || key is "log.flush.policy" or "super.users" or "allow.everyone.if.no.acl.found";
}
