using LogCluster.Amqp.Wire;
using LogCluster.AmqpComparison.Wire;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core.Security;
using LogCluster.Simulation.Amqp;
using static LogCluster.Broker.Tests.Support.AclRequests;

namespace LogCluster.Broker.Tests.Amqp;

/// <summary>The user shop takes all that it can get of a small node, and admin must not notice.</summary>
public sealed class AmqpShareTests : IDisposable
{
    private static readonly AmqpLogin Shop = new("shop", "p");

    private readonly TestBroker _broker = new([.. WithLogins, ("amqp.listeners", $"SASL_PLAINTEXT://:{AmqpClient.Port}")]);

    public void Dispose() => _broker.Dispose();

    [Fact]
    public void Bodies_that_never_come_block_only_their_user() =>
        Run(async () =>
        {
            var admin = await _broker.OpenAmqpAsync(new("admin", "p"));
            await admin.FillAsync(await admin.DeclareAsync("pay"), "first");
            var header = Content.Of(new byte[_broker.Node.Budgets!.AmqpPublishes.LimitBytes / 4], []).Header;
            for (var i = 0; i < 8; i++)
            {
                var rude = await _broker.OpenAmqpAsync(Shop);
                rude.Send("basic.publish", "", "nowhere");
                rude.Client.Send(AmqpClient.Frame(FrameType.Header, 1, header));
            }

            await _broker.Delay(TimeSpan.FromMilliseconds(100));
            var startedAt = _broker.World.Now;
            await admin.FillAsync("pay", "second");
            Assert.InRange((_broker.World.Now - startedAt).TotalSeconds, 0, 1);
        });

    [Theory]
    [InlineData(50_000, true)]
    [InlineData(100, false)]
    public void A_slow_body_is_judged_by_its_progress_while_others_wait(int bytesPerSecond, bool isHealthy) =>
        Run(async () =>
        {
            var slow = await _broker.OpenAmqpAsync(Shop);
            slow.Send("basic.publish", "", "nowhere");
            slow.Client.Send(AmqpClient.Frame(FrameType.Header, 1, Content.Of(new byte[1_500_000], []).Header));
            await _broker.Delay(TimeSpan.FromMilliseconds(100));
            var waiting = await _broker.OpenAmqpAsync(Shop);
            waiting.Send("basic.publish", "", "nowhere");
            waiting.Client.Send(AmqpClient.Frame(FrameType.Header, 1, Content.Of(new byte[1_500_000], []).Header));
            for (var second = 0; second < 15 && !slow.Client.Disconnected.IsCompleted; second++)
            {
                slow.Client.Send(AmqpClient.Frame(FrameType.Body, 1, new byte[bytesPerSecond]));
                await _broker.Delay(TimeSpan.FromSeconds(1));
            }

            Assert.Equal(isHealthy, slow.End is null);
        });

    [Fact]
    public void Many_keys_for_the_default_exchange_slow_their_sender() =>
        Run(async () =>
        {
            var channel = await _broker.OpenAmqpAsync(Shop);
            var headers = new Table { ["CC"] = Enumerable.Range(0, 5_000).Select(index => $"n{index}").ToArray<object>() };
            var startedAt = _broker.World.Now;
            for (var i = 0; i < 6; i++)
                await channel.PublishAsync("", "nowhere", "", new() { ["headers"] = headers });
            Assert.InRange((_broker.World.Now - startedAt).TotalSeconds, 0.5, 2);
        });

    [Fact]
    public void The_channels_of_one_user_leave_room_for_others() =>
        Run(async () =>
        {
            for (var count = 1; count > 0; )
                count = await LeakChannelsAsync();
            var admin = await _broker.OpenAmqpAsync(new("admin", "p"));
            await admin.ConsumeAsync(await admin.DeclareAsync("pay"));
        });

    [Fact]
    public void The_unacknowledged_messages_of_one_user_leave_room_for_those_of_others() =>
        Run(async () =>
        {
            var share = _broker.Node.Budgets!.Queues.ShareOf(Principal.User("shop"));
            share.Charge(share.FreeBytes);
            Assert.InRange(await HoldAsync(await _broker.OpenAmqpAsync(Shop), "tasks"), 1, 50);
            Assert.Equal(300, await HoldAsync(await _broker.OpenAmqpAsync(new("admin", "p")), "pay"));
        });

    /// <summary>Returns how many of 300 messages a consumer gets that acknowledges none.</summary>
    private async Task<int> HoldAsync(AmqpChannel channel, string queue)
    {
        await channel.FillAsync(await channel.DeclareAsync(queue), Enumerable.Repeat("task", 300));
        await channel.ConsumeAsync(queue);
        await _broker.Delay(TimeSpan.FromSeconds(2));
        return channel.Pushes.Count;
    }

    /// <summary>Fills half of the room that a new connection of shop finds, and returns the number of its channels.</summary>
    private async Task<int> LeakChannelsAsync()
    {
        var share = _broker.Node.Budgets!.AmqpObjects.ShareOf(Principal.User("shop"));
        var count = (int)Math.Min(1_000, share.FreeBytes / 3_000);
        var client = count > 0 ? (await _broker.OpenAmqpAsync(Shop)).Client : null;
        for (var i = 1; i < count; i++)
            await client!.OpenAsync(confirms: false);
        return count;
    }

    private void Run(Func<Task> scenario)
    {
        _broker.Stop();
        _broker.Limits = _broker.Limits with { MemoryBytes = 32 << 20 };
        _broker.Start();
        _broker.Run(async () =>
        {
            using var kafka = await _broker.ConnectAsync();
            await kafka.LogInAsync("admin");
            await kafka.AddAclsAsync(
                Allow(AclOperation.All, Resource.Topic("*"), "shop"),
                Allow(AclOperation.All, new(ResourceType.Group, "*"), "shop")
            );
            await scenario();
        });
    }
}
