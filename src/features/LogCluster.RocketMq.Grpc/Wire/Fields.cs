using Google.Protobuf.WellKnownTypes;
using LogCluster.RocketMq.Messages;
using LogCluster.RocketMq.Wire;
using Duration = Google.Protobuf.WellKnownTypes.Duration;

namespace LogCluster.RocketMq.Grpc.Wire;

/// <summary>Converts and validates the fields that several requests share. An invalid field throws <see cref="StatusException"/>.</summary>
internal static class Fields
{
    /// <summary>The end of the year 9999, in Unix seconds.</summary>
    private const long SecondsMax = 253_402_300_799;

    /// <summary>Returns the Kafka name of a topic. Like RocketMQ's proxy, the node ignores the namespace field.</summary>
    public static string TopicOf(V2.Resource? topic) => NameOf(topic, Names.KafkaTopic, V2.Code.IllegalTopic);

    /// <summary>Returns the Kafka name of a group.</summary>
    public static string GroupOf(V2.Resource? group) => NameOf(group, Names.KafkaGroup, V2.Code.IllegalConsumerGroup);

    /// <summary>Returns a filter as its type, a colon and its expression.</summary>
    public static string FilterOf(V2.FilterExpression? filter) =>
        filter?.Type switch
        {
            null or V2.FilterType.Unspecified or V2.FilterType.Tag => $"{MessageFilter.TagType}:{filter?.Expression}",
            V2.FilterType.Sql => $"{MessageFilter.SqlType}:{filter.Expression}",
            var other => throw new StatusException(V2.Code.IllegalFilterExpression, $"The filter type {other} is unknown."),
        };

    /// <summary>Parses the result of <see cref="FilterOf"/>.</summary>
    public static MessageFilter ParseFilter(string filter)
    {
        var parts = filter.Split(':', 2);
        try
        {
            return new(parts[0], parts[1]);
        }
        catch (FormatException e)
        {
            throw new StatusException(V2.Code.IllegalFilterExpression, $"The filter '{Excerpt.Of(parts[1])}' is invalid: {e.Message}.");
        }
    }

    /// <summary>Returns a duration in milliseconds, rounded up; null if it is missing, negative or above the limit.</summary>
    public static int? MsOf(Duration? duration, int msMax) =>
        duration is { Seconds: >= 0 and <= int.MaxValue, Nanos: >= 0 } && MsOf(duration.Seconds, duration.Nanos) is var ms && ms <= msMax
            ? (int)ms
            : null;

    /// <summary>Returns a time in Unix milliseconds, rounded up; null if it is missing or out of range.</summary>
    public static long? MsOf(Timestamp? time) =>
        time is { Seconds: >= 0 and < SecondsMax, Nanos: >= 0 and < 1_000_000_000 } ? MsOf(time.Seconds, time.Nanos) : null;

    public static Duration DurationOf(long ms) => Duration.FromTimeSpan(TimeSpan.FromMilliseconds(ms));

    /// <summary>Converts Unix milliseconds. It clamps them, because a Kafka producer can set any timestamp.</summary>
    public static Timestamp TimeOf(long ms) =>
        Timestamp.FromDateTimeOffset(DateTimeOffset.FromUnixTimeMilliseconds(Math.Clamp(ms, 0, SecondsMax * 1_000)));

    private static long MsOf(long seconds, long nanos) => (seconds * 1_000) + ((nanos + 999_999) / 1_000_000);

    private static string NameOf(V2.Resource? resource, Func<string, string> map, V2.Code code)
    {
        try
        {
            return map(resource?.Name ?? "");
        }
        catch (RemotingException e)
        {
            throw new StatusException(code, e.Message);
        }
    }
}
