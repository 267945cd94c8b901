using System.Text.RegularExpressions;

namespace LogCluster.Architecture.Tests;

/// <summary>
/// Only <c>TopicKinds</c> classifies topics. Other code asks for a topic's role or kind, so that the rules of protocols cannot diverge.
/// </summary>
public sealed class TopicMarkerTests
{
    private static readonly string[] Definitions =
    [
        "LogCluster.Rules/AmqpTopics.cs",
        "LogCluster.Rules/RocketMqTopics.cs",
        "LogCluster.Rules/TopicKinds.cs",
    ];

    /// <summary>The code that creates topics with markers, or validates who may set them.</summary>
    private static readonly string[] MarkerUsers =
    [
        .. Definitions,
        "LogCluster.Metadata/Configuration/",
        "LogCluster.Metadata/Controllers/ExchangeGraph.cs",
        "LogCluster.Metadata/Controllers/ProtectedSettings.cs",
        "LogCluster.KafkaApi/Groups/StreamsGroupApis.cs",
        "LogCluster.Node/Controllers/ManagedTopic",
        "LogCluster.QueueService/Topologies/QueueProvisioner.cs",
        // A restore and a standby recreate managed topics from saved settings.
        "LogCluster.Backup/Restoring/",
        "LogCluster.Standby/Following/IndexedPoint.cs",
        "LogCluster.Standby/Promoting/",
        "LogCluster.Admin/Exchanges/ExchangeClient.cs",
        // An error message names the setting that lists the sources.
        "LogCluster.RocketMq/Clients/Request.cs",
    ];

    [Theory]
    [InlineData(@"""(amqp\.queue\.id|rocketmq\.managed|rocketmq\.source\.topics|exchange\.type)""")]
    [InlineData(@"[""}](-queue|-delayed|-due|\.rmq\.\w+)""")]
    public void Marker_keys_and_name_suffixes_are_spelled_out_only_in_Rules(string literal) =>
        Assert.Equal([], FilesThatMatch(literal, Definitions));

    [Fact]
    public void Only_the_code_that_creates_managed_topics_uses_their_markers() =>
        Assert.Equal(
            [],
            FilesThatMatch(
                @"\b(QueueIdKey|RocketMqTopics\.(Managed|Sources)Key|ExchangeTypeKey|ExchangeSettings\.TypeKey|"
                    + @"AmqpQueueId|RocketmqManaged|RocketmqSourceTopics)\b",
                MarkerUsers
            )
        );

    [Fact]
    public void Only_a_role_looks_up_a_system_topic() =>
        Assert.Equal([], FilesThatMatch(@"\bSystemTopic\s*\.Find\(", ["LogCluster.Metadata/Controllers/TopicRole.cs"]));

    /// <summary>Returns the source files whose code, without comment lines, matches a pattern.</summary>
    private static List<string> FilesThatMatch(string pattern, string[] allowed)
    {
        var matching = Repository
            .Code("src")
            .Where(file =>
                Regex.IsMatch(
                    string.Join('\n', File.ReadLines(file).Where(line => !line.TrimStart().StartsWith("//", StringComparison.Ordinal))),
                    pattern,
                    RegexOptions.ExplicitCapture,
                    TimeSpan.FromMinutes(1)
                )
            )
            .Select(Repository.Relative)
            .ToList();
        Assert.NotEmpty(matching);
        return matching.FindAll(file => !Array.Exists(allowed, place => file.Contains(place, StringComparison.Ordinal)));
    }
}
