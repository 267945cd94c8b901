using LogCluster.Broker.Tests.Support;
using LogCluster.Node.Coordination;
using LogCluster.Node.Modules;
using LogCluster.Node.Settings;
using LogCluster.SampleProtocol;

namespace LogCluster.Broker.Tests.Protocols;

/// <summary>A feature requires only its module, an entry in the module list, and its setting.</summary>
public sealed class ModuleTests
{
    [Fact]
    public void A_protocol_gets_its_port_with_the_authentication_and_ACLs_of_the_named_listener()
    {
        using var broker = new TestBroker(AclRequests.WithLogins);
        Restart(broker, $"{broker.Node.Addresses[0].Name}://:7070", new TextModule());
        Assert.Equal(7070, Assert.Single(broker.Node.AddressesOf(TextModule.Listener)).Address.Port);
        Assert.Equal(["refused"], Call(broker, "login admin wrong"));
        Assert.Equal(["None", "None", "None"], Call(broker, "login admin p", "create t", "put t x"));
        Assert.Equal(["None", "TopicAuthorizationFailed"], Call(broker, "login shop p", "put t x"));
    }

    [Fact]
    public void The_setting_is_optional_validated_and_checked_for_authentication()
    {
        using var broker = new TestBroker();
        Restart(broker, "", new TextModule());
        Assert.Empty(broker.Node.AddressesOf(TextModule.Listener));

        Restart(broker, "PLAINTEXT://:7070", new TextModule());
        Assert.Contains(broker.Log, entry => $"{entry}".Contains("PLAINTEXT://:7070", StringComparison.Ordinal));

        var failure = Assert.ThrowsAny<Exception>(() => Restart(broker, "TYPO://:7070", new TextModule()));
        Assert.Contains("text.listeners has the name TYPO", $"{failure}", StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(null)]
    [InlineData(nameof(INodeModule.Install))]
    [InlineData(nameof(INodePart.CheckMetadata))]
    [InlineData(nameof(INodePart.OnUnfencedAsync))]
    public void Modules_stop_in_reverse_order_with_closed_routers_even_after_a_failed_startup(string? failingStep)
    {
        using var broker = new TestBroker();
        var stopped = new List<string>();
        var failure = Record.Exception(() =>
            Restart(broker, "", new Recorder("a", stopped, null), new Recorder("b", stopped, failingStep))
        );
        Assert.Equal(failingStep, failure?.GetBaseException().Message);
        if (failure is null)
            broker.Stop();
        Assert.Equal(["b", "a"], stopped);

        broker.Modules = NodeModules.Default;
        broker.Start();
    }

    private static void Restart(TestBroker broker, string listeners, params INodeModule[] added)
    {
        broker.Stop();
        broker.Modules = new([.. NodeModules.Default.All, .. added]);
        // A default replaces the row in the configuration table, which a test cannot add.
        broker.Config = broker.Config.WithDefault(TextModule.Listener.Key, listeners, "test");
        broker.Start();
    }

    private static List<string> Call(TestBroker broker, params string[] commands)
    {
        var replies = new List<string>();
        broker.Run(async () =>
        {
            using var channel = await broker.OpenChannelAsync(7070);
            channel.UseFraming(new TextFraming());
            foreach (var command in commands)
            {
                await channel.SendAsync(TextFraming.Write(command));
                replies.Add(TextFraming.Read((await channel.ReceiveAsync())!));
            }
        });
        return replies;
    }

    private sealed class Recorder(string name, List<string> stopped, string? failingStep) : INodeModule, INodePart
    {
        private LeaderRouter? _router;

        public void Install(ModuleHost host)
        {
            _router = host.OpenRouter(name);
            host.Parts.Add(this);
            FailIn(nameof(Install));
        }

        public void CheckMetadata() => FailIn(nameof(CheckMetadata));

        public Task OnUnfencedAsync(CancellationToken stop)
        {
            FailIn(nameof(OnUnfencedAsync));
            return Task.CompletedTask;
        }

        public Task StopAsync()
        {
            stopped.Add(_router!.IsStopped ? name : $"{name} with an open router");
            return Task.CompletedTask;
        }

        private void FailIn(string step)
        {
            if (step == failingStep)
                throw new BrokerConfigurationException(step);
        }
    }
}
