using LogCluster.Broker.Tests.Support;
using LogCluster.Metadata.Configuration;
using LogCluster.Node.Authentication;
using LogCluster.Node.Settings;

namespace LogCluster.Broker.Tests.Credentials;

public sealed class SecurityWarningTests
{
    [Theory]
    [InlineData("listener.name.ssl.host.ssl.client.auth", "required", true)]
    [InlineData("listener.name.ssl.plain.ssl.client.auth", "required", true)]
    [InlineData("listener.name.ssl.ssl.client.auth", "required", false)]
    [InlineData("listener.name.sasl_ssl.plain.sasl.jaas.config", "x", false)]
    public void A_prefix_must_match_exactly(string key, string value, bool warns) =>
        Assert.Equal(warns, LogOf((key, value)).Contains(key, StringComparison.Ordinal));

    [Theory]
    [InlineData(":9464", true)]
    [InlineData("http://10.0.0.1:9464", true)]
    [InlineData("http://127.0.0.1:9464", false)]
    public void Pages_that_anybody_can_read_are_named(string listener, bool warns)
    {
        Assert.Equal(warns, LogOf((HttpListenerAddress.Key, listener)).Contains("HTTP://", StringComparison.Ordinal));
        Assert.DoesNotMatch("HTTP://", LogOf([(HttpListenerAddress.Key, listener), .. AclRequests.Open]));
    }

    private static string LogOf(params (string, string)[] settings)
    {
        var (config, entries) = (NodeConfig.Of(settings), new List<LogEntry>());
        using var log = new CollectedLog(1, entries);
        var logger = log.CreateLogger("node");
        new IdleSettings(logger).LogStatic(config);
        new NodeAuthentication(config, TimeProvider.System, logger, meter: null).Open(NodeSettings.From(config, "/"));
        return string.Concat(entries.Select(entry => entry.Message));
    }
}
