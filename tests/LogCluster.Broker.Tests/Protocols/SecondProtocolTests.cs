using LogCluster.Broker.Tests.Queues;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.DeliveryEngine;
using LogCluster.Metadata.Images;
using LogCluster.Networking;
using LogCluster.Protocol;
using LogCluster.SampleProtocol;
using static LogCluster.Broker.Tests.Support.AclRequests;

namespace LogCluster.Broker.Tests.Protocols;

/// <summary>
/// A protocol with another framing and without any checks of its own, on a simulated node. The services guard it all the same.
/// </summary>
public sealed class SecondProtocolTests : IDisposable
{
    private const int Port = 5672;
    private const string Disconnected = "disconnected";
    private const int Rate = 10_000;

    private readonly MessageBroker _node = new([.. WithLogins, ("allow.everyone.if.no.acl.found", "true")]) { User = "admin" };
    private IFrameChannel _channel = null!;

    public SecondProtocolTests()
    {
        OnNode(() => Task.FromResult(Serve(_node.Broker.Node, _node.Broker.Machine.Time, new("", Port))));
        Connect();
        Assert.Equal("None", Call("login shop p"));
        _node.Create(Worker.Topic);
    }

    [Fact]
    public void Both_protocols_share_the_log_and_the_queue()
    {
        var worker = JoinQueue();
        Assert.Equal(["None", "None"], [Call("put jobs x"), Call("put jobs y")]);
        Assert.Equal(["x", "y"], _node.Read(Worker.Topic).Select(record => record.Value));
        Assert.Equal("None 0", Call("take workers jobs"));
        Assert.Equal(["y#1"], worker.Fetch());
        // The session ends with its connection, which releases the record.
        _node.Broker.Run(() =>
        {
            _channel.Dispose();
            return Task.CompletedTask;
        });
        _node.Wait(1);
        Assert.Equal(["x#2"], worker.Fetch());
    }

    [Theory]
    [InlineData("put jobs x", AclOperation.Write, ResourceType.Topic, "TopicAuthorizationFailed")]
    [InlineData("get jobs", AclOperation.Read, ResourceType.Topic, "TopicAuthorizationFailed")]
    [InlineData("trim jobs", AclOperation.Delete, ResourceType.Topic, "TopicAuthorizationFailed")]
    [InlineData("take workers jobs", AclOperation.Read, ResourceType.Topic, "TopicAuthorizationFailed")]
    [InlineData("take workers jobs", AclOperation.Read, ResourceType.Group, "GroupAuthorizationFailed")]
    public void A_revoked_right_ends_the_access(string command, AclOperation operation, ResourceType type, string error)
    {
        JoinQueue();
        var resource = new Resource(type, type == ResourceType.Topic ? Worker.Topic : Worker.Group);
        Add(Allow(AclOperation.All, resource, "shop"));
        Assert.StartsWith("None", Call(command));
        Add(Deny(operation, resource) with { Principal = "User:shop" });
        Assert.Equal(error, Call(command));
    }

    [Theory]
    [InlineData("put __consumer_offsets x")]
    [InlineData("trim __consumer_offsets")]
    public void Internal_topics_refuse_changes(string command)
    {
        JoinQueue();
        Assert.Equal(nameof(ErrorCode.InvalidTopicException), Call(command));
    }

    [Theory]
    [InlineData(QuotaKeys.Produce, "put")]
    [InlineData(QuotaKeys.Consume, "get jobs")]
    [InlineData(QuotaKeys.Consume, "take workers jobs")]
    public void A_quota_slows_the_client_down(string key, string command)
    {
        const int Calls = 30;
        JoinQueue();
        var put = $"put jobs {new string('x', Rate)}";
        for (var i = 0; i < Calls; i++)
            Call(put);
        Assert.Null(_node.Call(QuotaOfText(key, Rate), version: 1).Entries[0].ErrorMessage);
        var startedMs = _node.NowMs;
        for (var served = 0; served < Calls; )
        {
            // A consumer that is above its quota gets a reply without records.
            if (Call(command == "put" ? put : command) is var reply && (command == "put" || reply is not "None" && reply is not "None 0"))
                served++;
        }

        // Each call carries the bytes of one second.
        Assert.InRange((_node.NowMs - startedMs) / 1_000, Calls - 12, Calls + 5);
    }

    [Fact]
    public void A_frame_of_Kafka_closes_only_its_connection()
    {
        _node.Broker.Run(async () =>
        {
            using var stranger = new TestConnection(await _node.Broker.OpenChannelAsync(Port));
            await stranger.SendAsync(new ApiVersionsRequest(), version: 0);
            Assert.Null(await stranger.ReceiveRawAsync());
        });
        Assert.Equal("None", Call("put jobs x"));
    }

    [Theory]
    [InlineData("put jobs x", "before authenticating")]
    [InlineData("login shop wrong", "Refused")]
    public void Nothing_passes_without_a_login(string command, string reason)
    {
        Connect();
        Assert.NotEqual("None", Call(command));
        Assert.Contains(_node.Broker.Log, line => $"{line}".Contains(reason, StringComparison.Ordinal));
        Assert.Equal(Disconnected, Call("put jobs x"));
        Assert.Empty(_node.Read(Worker.Topic));
    }

    [Fact]
    public void Creating_and_deleting_a_topic_need_their_rights_and_are_audited()
    {
        _node.Grant(Allow(AclOperation.All, Resource.Cluster, "other"), Allow(AclOperation.Describe, Resource.Topic("t"), "shop"));
        foreach (var (command, operation) in new[] { ("create", AclOperation.Create), ("delete", AclOperation.Delete) })
        {
            Assert.Equal(nameof(ErrorCode.TopicAuthorizationFailed), Call($"{command} t"));
            Add(Allow(operation, Resource.Topic("t"), "shop"));
            Assert.Equal("None", Call($"{command} t"));
            Assert.Contains(_node.Broker.Log, line =>
                $"{line}".Contains($"User:shop at client {command}d topic/t", StringComparison.Ordinal)
            );
        }
    }

    /// <summary>The guards that need other nodes.</summary>
    public sealed class InACluster
    {
        /// <summary>Without the gate the old leader would append the record, and fail only afterwards.</summary>
        [Fact]
        public void A_paused_leader_learns_of_its_successor_before_it_serves()
        {
            using var cluster = TestCluster.Combined(3);
            var paused = 0;
            cluster.Run(async () => paused = await cluster.CreateReplicatedAsync("t"));
            var (node, machine) = (cluster.Node(paused), cluster.Machine(paused));
            var listening = machine.Run(() => Task.FromResult(Serve(node, machine.Time, new("", Port))));
            cluster.World.RunUntil(listening, TimeSpan.FromMinutes(1), "The second protocol");
            cluster.Run(async () =>
            {
                using var channel = await SpeakTextAsync(cluster.OpenChannelAsync(paused, Port));
                Assert.Equal("None", await CallAsync(channel, "put t x"));
                machine.Pause(TimeSpan.FromSeconds(15));
                Assert.Equal(nameof(ErrorCode.NotLeaderOrFollower), await CallAsync(channel, "put t y"));
            });
        }

        /// <summary>On real threads: in virtual time no request takes time, and no disk blocks.</summary>
        [Fact]
        [Trait("Category", "Timing")]
        public async Task Request_time_counts_in_a_quota_and_a_stalled_disk_turns_clients_away()
        {
            using var answers = new ManualResetEventSlim();
            await using var cluster = await ThreadedCluster.StartAsync(3, ("log.dir.failure.timeout.ms", "2000"));
            var port = Serve(cluster.Node(1), TimeProvider.System, new(cluster.HostOf(1), 0)).Port;
            try
            {
                using var channel = await SpeakTextAsync(cluster.OpenChannelAsync(1, port));
                using var admin = await cluster.ConnectAsync(2);
                Assert.Equal("False", await CallAsync(channel, "muted"));
                await admin.CallAsync(QuotaOfText(QuotaKeys.RequestTime, 1e-6), version: 1);
                await Wait.UntilAsync(async () => await CallAsync(channel, "muted") == "True");

                cluster.Disk(1).Faults.Writing = _ => answers.Wait();
                await admin.SendAsync(Requests.CreateTopic("t", 3), version: 7);
                await Wait.UntilAsync(async () => await CallAsync(channel, "muted") == Disconnected);
            }
            finally
            {
                answers.Set();
            }
        }
    }

    public void Dispose() => _node.Dispose();

    private Worker JoinQueue()
    {
        _node.Configure(ConfigResource.GroupType, Worker.Group, ("share.auto.offset.reset", "earliest"));
        return new(_node);
    }

    private string Call(string command)
    {
        var reply = "";
        _node.Broker.Run(async () => reply = await CallAsync(_channel, command));
        return reply;
    }

    private void Connect() => _node.Broker.Run(async () => _channel = await SpeakTextAsync(_node.Broker.OpenChannelAsync(Port)));

    private static PeerAddress Serve(BrokerNode node, TimeProvider time, PeerAddress address) =>
        node.Services!.Listeners.Listen(
            node.Addresses[0].Name,
            address,
            new TextProtocol(node.Services, node.Part<ShareGroupPart>().Sessions, time),
            "text"
        );

    private static async Task<IFrameChannel> SpeakTextAsync(ValueTask<IFrameChannel> opening)
    {
        var channel = await opening;
        channel.UseFraming(new TextFraming());
        return channel;
    }

    private static async Task<string> CallAsync(IFrameChannel channel, string command)
    {
        try
        {
            await channel.SendAsync(TextFraming.Write(command));
            return await channel.ReceiveAsync() is { } reply ? TextFraming.Read(reply) : Disconnected;
        }
        catch (IOException)
        {
            return Disconnected;
        }
    }

    private static AlterClientQuotasRequest QuotaOfText(string key, double rate) =>
        new()
        {
            Entries =
            [
                new()
                {
                    Entity = [new() { EntityType = QuotaEntity.ClientIdType, EntityName = "text" }],
                    Ops = [new() { Key = key, Value = rate }],
                },
            ],
        };

    private void Add(Acl acl) => _node.Grant(acl);

    private void OnNode(Func<Task> work) =>
        _node.Broker.World.RunUntil(_node.Broker.Machine.Run(work), TimeSpan.FromMinutes(1), "The second protocol");
}
