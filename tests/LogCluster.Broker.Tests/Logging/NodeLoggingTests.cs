using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Node.Logging;
using LogCluster.Node.Settings;
using LogCluster.Simulation;
using Microsoft.Extensions.Logging;

namespace LogCluster.Broker.Tests.Logging;

public sealed class NodeLoggingTests
{
    private readonly SimulatedWorld _world = new(seed: 1);
    private readonly List<LogEntry> _log = [];

    [Fact]
    public void An_event_that_repeats_is_summarised_less_and_less_often()
    {
        var node = _world.AddNode("node");
        var logging = new NodeLogging(new CollectedLog(1, _log), new LogLevels(), node.Time);
        _world.RunUntil(
            node.Run(async () =>
            {
                for (var second = 0; second < 3_600; second++)
                {
                    logging.Of(LogArea.Network).Log(LogLevel.Warning, new EventId(EventIds.InvalidFrame, "LogInvalidFrame"), "again");
                    await Task.Delay(TimeSpan.FromSeconds(1), node.Time);
                }
            }),
            TimeSpan.FromHours(2),
            "The hour"
        );
        Assert.InRange(_log.Count, 50, 150);
        var summaries = _log.FindAll(entry => entry.EventId == EventIds.EventsLeftOut);
        Assert.Matches(@"^Suppressed in the last .*: \d+ more events InvalidFrame$", summaries[0].Message);
        Assert.Contains("Suppressed in the last 10 min: ", summaries[^1].Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("controller")]
    [InlineData("controler:debug")]
    [InlineData("controller:loud")]
    public void A_wrong_level_is_named_in_one_sentence(string levels)
    {
        var fault = Assert.Throws<BrokerConfigurationException>(() => LogLevels.From(NodeConfig.Of(("logcluster.log.levels", levels))));
        Assert.Equal(
            $"logcluster.log.levels has {levels}, but requires AREA:LEVEL with an area of node, controller, storage, replication, "
                + "groups, network, transactions, audit and a level of fatal, error, warn, info, debug, trace.",
            fault.Message
        );
    }

    [Theory]
    [InlineData(35, "35 ms")]
    [InlineData(4_250, "4.3 s")]
    [InlineData(600_000, "10 min")]
    [InlineData(18_000_000, "5 h")]
    public void Durations_are_short_texts(int ms, string text) =>
        Assert.Equal(text, new Duration(TimeSpan.FromMilliseconds(ms)).ToString());
}
