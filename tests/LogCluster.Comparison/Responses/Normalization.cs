using System.Collections;
using System.Globalization;
using System.Text.RegularExpressions;
using LogCluster.Core;

namespace LogCluster.Comparison.Responses;

/// <summary>
/// Replaces values that always differ between two brokers (random ids, ports, directories, times) by names that are the same for both. Each
/// broker has its own instance, which learns topic ids from responses.
/// </summary>
internal sealed partial class Normalization(int port, string directory, int nodeCount)
{
    private readonly Dictionary<Uuid, string> _topics = [];
    private readonly Dictionary<string, string> _drawn = new(StringComparer.Ordinal);

    /// <summary>Fields with a wall-clock time in ms. The special values -1 and 0 are compared.</summary>
    private static readonly string[] Times =
    [
        "Timestamp",
        "LastTimestamp",
        "LastFetchTimestamp",
        "LastCaughtUpTimestamp",
        "LogAppendTimeMs",
        "TransactionStartTimeMs",
    ];

    /// <summary>Numbers that depend on earlier writes: the metadata log, ids, the disk.</summary>
    private static readonly string[] Counters = ["SessionId", "FinalizedFeaturesEpoch", "TotalBytes", "UsableBytes", "BrokerEpoch"];

    public static Normalization None { get; } = new(0, "", 0);

    /// <summary>The zero id if no response had the id of the topic.</summary>
    public Uuid TopicId(string name) => _topics.FirstOrDefault(topic => topic.Value == name).Key;

    /// <summary>Gives the random part of a member id a name. The rest of the id is compared.</summary>
    public void NameDrawn(string memberId, string name)
    {
        if (DrawnPart().Match(memberId) is { Success: true, Value: var drawn })
            _drawn[drawn] = name;
    }

    /// <summary>The format of a random UUID in Java.</summary>
    [GeneratedRegex("[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}", RegexOptions.ExplicitCapture)]
    private static partial Regex DrawnPart();

    /// <summary>Learns topic ids from items that have both a name and an id.</summary>
    public void Learn(object part)
    {
        var name = Value(part, "Name") ?? Value(part, "Topic") ?? Value(part, "TopicName");
        if (name is string { Length: > 0 } topic && Value(part, "TopicId") is Uuid { IsZero: false } id && _topics.TryAdd(id, topic))
        {
            // An earlier topic with this name keeps its id under another label.
            foreach (var (old, _) in _topics.Where(known => known.Value == topic && known.Key != id).ToList())
                _topics[old] = $"former {topic}";
        }

        foreach (var property in ResponseLines.FieldsOf(part))
        {
            switch (property.GetValue(part))
            {
                case IList list:
                    foreach (var item in list.Cast<object>().Where(ResponseLines.IsPart))
                        Learn(item);
                    break;
                case { } inner when ResponseLines.IsPart(inner):
                    Learn(inner);
                    break;
                default:
                    break;
            }
        }
    }

    public string Text(string field, object? value, string shown) =>
        value switch
        {
            Uuid id => id.IsZero ? "none"
            : _topics.TryGetValue(id, out var topic) ? $"<id of {topic}>"
            : "<id>",
            string text => field == "ClusterId" ? "<cluster>" : Places(shown),
            int or ushort when field == "Port" => Places(shown),
            long or int when Times.Contains(field, StringComparer.Ordinal) && Number(value) > 0 => "<time>",
            long or int when Counters.Contains(field, StringComparer.Ordinal) && Number(value) > 0 => "<some>",
            // The first producer id is 0.
            long when field == "ProducerId" && Number(value) >= 0 => "<some>",
            _ => shown,
        };

    private string Places(string text)
    {
        text = DrawnPart()
            .Replace(text, drawn => $"<drawn for {_drawn.GetValueOrDefault(drawn.Value, "an unknown member")}>")
            .Replace(directory.Length > 0 ? directory : "\0", "<directory>", StringComparison.Ordinal);
        for (var i = 0; i < nodeCount; i++)
        {
            text = text.Replace(
                    (port + 1000 + i).ToString(CultureInfo.InvariantCulture),
                    $"<controller port {i + 1}>",
                    StringComparison.Ordinal
                )
                .Replace((port + i).ToString(CultureInfo.InvariantCulture), $"<port {i + 1}>", StringComparison.Ordinal);
        }

        return text;
    }

    private static long Number(object value) => Convert.ToInt64(value, CultureInfo.InvariantCulture);

    private static object? Value(object part, string field) => part.GetType().GetProperty(field)?.GetValue(part);
}
