using LogCluster.Metadata.Configuration;
using LogCluster.Node.Settings;
using LogCluster.Server.Development;

namespace LogCluster.Server.Tests;

public sealed class DevPortsTests
{
    [Fact]
    public void A_declared_listener_gets_its_setting_and_advice_on_a_port_that_follows_the_Kafka_port()
    {
        var port = Ports.Free();
        var kind = new ListenerKind("text.listeners", DefaultPort: port - 10, "Text clients");
        var layout = DevPorts.AddTo(new(Port: DevLayout.DefaultPort + 10), [kind], NodeConfig.Defaults, TextWriter.Null);
        Assert.Contains($"text.listeners=PLAINTEXT://localhost:{port}", layout.SettingsOf(1));
        Assert.Contains($"Text clients connect to localhost:{port}\n", layout.Advice, StringComparison.Ordinal);
    }
}
