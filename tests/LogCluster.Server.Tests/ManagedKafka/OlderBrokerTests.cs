using System.Text.RegularExpressions;
using static LogCluster.Server.Tests.ManagedKafka.KafkaService;

namespace LogCluster.Server.Tests.ManagedKafka;

/// <summary>logctl negotiates its request versions with older brokers.</summary>
[Trait("Category", "Slow")]
public sealed class OlderBrokerTests
{
    /// <summary>The differences of Apache Kafka 2.3, which has no flexible versions and no topic ids.</summary>
    private const string Kafka23 =
        Kafka28
        + " 0:7 1:11 2:5 3:8 8:7 9:5 10:2 11:5 12:3 13:2 14:3 15:3 16:2 18:2 19:3 20:3 21:1 22:1 23:3 29:1 30:1 31:1 32:2 33:1 34:1 35:1 "
        + "36:1 37:1 42:1 43:0 44:0 45:-1 46:-1 47:-1 48:-1 49:-1 50:-1 51:-1 57:-1 60:-1 61:-1";

    private static readonly (string Line, string Pattern)[] Commands =
    [
        ("topics list", "orders"),
        ("topics describe orders", @"\b100\b"),
        ("topics create other --partitions 2", "other"),
        ("consume orders", "^0\n(?s:.*)\n99\n$"),
        ("consume orders --group readers --from earliest --count 1", "^0\n$"),
        ("groups list", "billing"),
        ("groups describe billing", "billing"),
        ("offsets reset billing --topic orders --to 10 --execute", ""),
        ("offsets lag billing", "10 +100 +90"),
        ("config alter topic/orders --set retention.ms=3d", ""),
        ("config describe topic/orders", "retention.ms"),
        ("cluster describe", "127.0.0.1"),
        ("topics trim orders:0 --to 5 --execute", ""),
        ("topics delete other --execute", "other"),
        ("groups delete billing --execute", "billing"),
    ];

    [Theory]
    [InlineData(Kafka28)]
    [InlineData(Kafka23)]
    public async Task The_daily_commands_work(string versions)
    {
        await using var kafka = await StartAsync(versions);
        var failures = new List<string>();
        foreach (var (line, pattern) in Commands)
        {
            var (exitCode, output, errors) = await Logctl(kafka.Address, line).TryAsync();
            if (exitCode != 0 || !Regex.IsMatch(output, pattern, RegexOptions.None, Wait.DefaultTimeout))
                failures.Add($"{line}: {output}{errors}");
        }

        Assert.True(failures is [], string.Join('\n', failures));
        Assert.Empty(kafka.Rejected);
    }
}
