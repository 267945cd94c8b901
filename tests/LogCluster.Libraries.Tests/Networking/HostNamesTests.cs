using LogCluster.Simulation;
using LogCluster.Simulation.Net;

namespace LogCluster.Networking.Tests;

/// <summary>The machines "first" and "second" accept connections, "silent" never responds, and any other refuses.</summary>
public sealed class HostNamesTests
{
    private const string Name = "name";
    private const int Port = 9092;

    private readonly SimulatedWorld _world = new(seed: 1);
    private readonly SimulatedNode _client;

    public HostNamesTests()
    {
        _client = _world.AddNode("client");
        _world.AddNode("first").Network.Listen(new("", Port));
        _world.AddNode("second").Network.Listen(new("", Port));
        _world.Links.Unplug("silent");
        Names.Set(Name, "first");
    }

    private SimulatedNames Names => _world.Names;

    [Fact]
    public void A_look_up_outlives_the_attempts_that_time_out()
    {
        Names.Delay = TimeSpan.FromSeconds(5);
        Assert.Equal("Cannot connect to name:9092: The DNS server has not responded yet.", Fail().Message);
        Assert.False(ConnectFailures.IsRefusal(Fail()));
        Assert.Equal("first", Connect().Remote.Host);
        Assert.Equal(1, Names.LookUpCount);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_known_name_needs_no_prompt_name_server(bool isDown)
    {
        Connect();
        (Names.Delay, Names.IsDown) = (TimeSpan.FromSeconds(5), isDown);
        for (var i = 0; i < 3; i++)
        {
            var channel = Connect(timeoutMs: 150);
            _world.RunFor(TimeSpan.FromSeconds(10));
            Assert.False(channel.HasPeerClosed);
        }
    }

    [Fact]
    public void An_unknown_name_is_reported_as_such()
    {
        Change();
        Assert.Equal("Cannot connect to name:9092: Name or service not known.", Fail().Message);
    }

    [Fact]
    public void A_new_connection_follows_its_name()
    {
        Connect();
        Change("second");
        Assert.Equal("second", Connect().Remote.Host);
        Change();
        Assert.False(ConnectFailures.IsRefusal(Fail()));
    }

    [Fact]
    public void A_connection_to_an_outdated_address_ends_with_the_slow_look_up()
    {
        Connect();
        Change("second");
        Names.Delay = TimeSpan.FromSeconds(5);
        var outdated = Connect();
        _world.RunFor(Names.Delay);
        Assert.Equal(("first", true), (outdated.Remote.Host, outdated.HasPeerClosed));
        Assert.Equal("second", Connect().Remote.Host);
    }

    [Fact]
    public void A_late_address_joins_an_attempt_that_waits_for_the_old_one()
    {
        Connect();
        _world.Links.Unplug("first");
        Change("second");
        Names.Delay = TimeSpan.FromSeconds(1);
        Assert.Equal("second", Connect().Remote.Host);
    }

    [Fact]
    public void A_silent_address_delays_only_the_first_connection()
    {
        Change("silent", "refusing", "second");
        Assert.Equal("second", Connect(timeoutMs: 400).Remote.Host);
        Assert.Equal("second", Connect(timeoutMs: 100).Remote.Host);
    }

    [Theory]
    [InlineData("refusing too", true)]
    [InlineData("silent", false)]
    public void A_name_refuses_only_if_none_of_its_addresses_is_silent(string other, bool isRefusal)
    {
        Change("refusing", other);
        Assert.Equal(isRefusal, ConnectFailures.IsRefusal(Fail()));
    }

    private void Change(params string[] addresses)
    {
        Names.Set(Name, addresses);
        _world.RunFor(TimeSpan.FromSeconds(1));
    }

    private IOException Fail() => Run(() => Assert.ThrowsAsync<IOException>(() => ConnectAsync(timeoutMs: 2_000)));

    private IFrameChannel Connect(int timeoutMs = 2_000) => Run(() => ConnectAsync(timeoutMs));

    private async Task<IFrameChannel> ConnectAsync(int timeoutMs)
    {
        using var deadline = new CancellationTokenSource(TimeSpan.FromMilliseconds(timeoutMs), _client.Time);
        return await _client.Network.ConnectAsync(new(Name, Port), deadline.Token);
    }

    private T Run<T>(Func<Task<T>> step)
    {
        T result = default!;
        _world.RunUntil(_client.Run(async () => result = await step()), TimeSpan.FromSeconds(3), "An attempt to connect");
        return result;
    }
}
