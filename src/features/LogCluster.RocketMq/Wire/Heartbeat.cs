using System.Globalization;
using System.Text.Json;
using LogCluster.RocketMq.Messages;

namespace LogCluster.RocketMq.Wire;

/// <summary>The body of a heartbeat: all producer and consumer groups of one client.</summary>
/// <param name="Errors">The reasons why groups are missing from <paramref name="Consumers"/>.</param>
internal sealed record Heartbeat(
    string ClientId,
    List<string> ProducerGroups,
    List<(string Group, RocketMqGroup.Client Client)> Consumers,
    List<RemotingException> Errors
)
{
    public const string PullConsumer = "CONSUME_ACTIVELY";
    public const string PushConsumer = "CONSUME_PASSIVELY";

    private static readonly string[] ConsumeTypes = [PullConsumer, PushConsumer, "CONSUME_POP"];
    private static readonly string[] MessageModels = ["BROADCASTING", "CLUSTERING"];

    private static readonly string[] StartPositions =
    [
        "CONSUME_FROM_LAST_OFFSET",
        "CONSUME_FROM_LAST_OFFSET_AND_FROM_MIN_WHEN_BOOT_FIRST",
        "CONSUME_FROM_MIN_OFFSET",
        "CONSUME_FROM_MAX_OFFSET",
        "CONSUME_FROM_FIRST_OFFSET",
        "CONSUME_FROM_TIMESTAMP",
    ];

    /// <summary>Reads a heartbeat. One invalid group does not affect the client's other groups.</summary>
    /// <param name="describe">Describes the sender, given its client id.</param>
    public static Heartbeat Read(JsonElement json, Func<string, RocketMqGroup.Client> describe)
    {
        var producers = json.Items("producerDataSet").Select(producer => Names.Identifier(producer.Text("groupName")));
        var heartbeat = new Heartbeat(Names.Identifier(json.Text("clientID")), [.. producers], [], []);
        foreach (var consumer in json.Items("consumerDataSet").TakeWhile(_ => heartbeat.Errors.Count < 100))
        {
            try
            {
                var client = describe(heartbeat.ClientId);
                client.ConsumeType = Choice(consumer, "consumeType", ConsumeTypes) ?? PullConsumer;
                client.ConsumeFromWhere = Choice(consumer, "consumeFromWhere", StartPositions) ?? StartPositions[0];
                client.IsBroadcasting = Choice(consumer, "messageModel", MessageModels) == MessageModels[0];
                var subscriptions = consumer.Items("subscriptionDataSet").Select(ReadSubscription);
                client.Subscriptions = [.. subscriptions.DistinctBy(subscription => subscription.Topic, StringComparer.Ordinal)];
                var dialect = Dialect.Of(client.Language);
                if (dialect.OmitsFiltersFromHeartbeats || (dialect.HasManualPullConsumer && client.ConsumeType == PullConsumer))
                    client.Subscriptions.ForEach(subscription => subscription.IsPlaceholder = MatchesAll(subscription));
                heartbeat.Consumers.Add((Names.KafkaGroup(consumer.Text("groupName")), client));
            }
            catch (RemotingException e)
            {
                heartbeat.Errors.Add(e);
            }
        }

        return heartbeat;
    }

    public static RocketMqGroup.Subscription ReadSubscription(JsonElement json) =>
        json.Text("classFilterMode") == "true"
            ? throw RemotingException.Unsupported("filter classes")
            : SubscriptionOf(Names.KafkaTopic(json.Text("topic")), json.Text("expressionType"), json.Text("subString"));

    public static bool MatchesAll(RocketMqGroup.Subscription subscription) => subscription.Expression.AsSpan().Trim() is "" or "*";

    /// <summary>Validates a subscription. Throws <see cref="RemotingException"/> with the position of a syntax error.</summary>
    public static RocketMqGroup.Subscription SubscriptionOf(string topic, string? type, string expression)
    {
        type = string.IsNullOrEmpty(type) ? MessageFilter.TagType : type;
        if (type is not (MessageFilter.TagType or MessageFilter.SqlType))
            throw RemotingException.Unsupported($"the filter type {Excerpt.Of(type)}");
        try
        {
            _ = new MessageFilter(type, expression);
            return new()
            {
                Topic = topic,
                Type = type,
                Expression = expression,
            };
        }
        catch (FormatException e)
        {
            throw new RemotingException(
                ResponseCode.InvalidSubscription,
                $"Cannot parse the filter for {Names.WireTopic(topic)}: {e.Message}."
            );
        }
    }

    /// <summary>Reads an enumeration, which the C++ client sends as an ordinal and the Go client in mixed case.</summary>
    private static string? Choice(JsonElement json, string name, string[] values) =>
        json.Text(name) is var text && int.TryParse(text, CultureInfo.InvariantCulture, out var ordinal)
            ? values.ElementAtOrDefault(ordinal)
            : Array.Find(values, value => value.Equals(text, StringComparison.OrdinalIgnoreCase));
}
