using System.Text.Json;
using LogCluster.Core;
using LogCluster.Node.Logging;
using LogCluster.Server.Logging;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace LogCluster.Server.Tests;

public sealed class LineFormatterTests
{
    [Fact]
    public void Text_has_the_time_the_level_and_the_event() =>
        Assert.Matches(@"^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\.\d{3} WARN  \[controller 2011\] Broker 2 is fenced\n$", Format("text"));

    [Fact]
    public void Systemd_gets_a_priority_and_no_time() => Assert.Equal("<4>WARN  [controller 2011] Broker 2 is fenced\n", Format("systemd"));

    [Fact]
    public void Json_has_a_field_for_each_value()
    {
        var json = JsonElement.Parse(Format("json"));
        Assert.Equal(
            ["Time", "Level", "Area", "EventId", "Event", "Message", "Broker", "Duration", "PartitionCount", "Partitions"],
            json.EnumerateObject().Select(field => field.Name)
        );
        Assert.Equal(
            ("BrokerFenced", 2, 1_500, 1, "partition orders-0"),
            (
                json.GetProperty("Event").GetString(),
                json.GetProperty("Broker").GetInt32(),
                json.GetProperty("Duration").GetInt32(),
                json.GetProperty("PartitionCount").GetInt32(),
                json.GetProperty("Partitions").GetString()
            )
        );
    }

    [Fact]
    public void A_name_with_line_breaks_stays_on_its_line() => Assert.Equal("<4>WARN  [controller 2011] a b\n", Format("systemd", "a\nb"));

    private static string Format(string format, string message = "Broker 2 is fenced")
    {
        IReadOnlyList<KeyValuePair<string, object?>> fields =
        [
            new("broker", new NodeId(2)),
            new("duration", new Duration(TimeSpan.FromMilliseconds(1_500))),
            new("partitions", PartitionList.Of(["orders-0"])),
            new("{OriginalFormat}", "Broker {Broker} is fenced"),
        ];
        using var text = new StringWriter { NewLine = "\n" };
        new LineFormatter { Format = format }.Write(
            new LogEntry<IReadOnlyList<KeyValuePair<string, object?>>>(
                LogLevel.Warning,
                "controller",
                new EventId(2011, "LogBrokerFenced"),
                fields,
                null,
                (_, _) => message
            ),
            null,
            text
        );
        return text.ToString();
    }
}
