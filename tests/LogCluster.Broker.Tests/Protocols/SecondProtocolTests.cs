using LogCluster.Broker.Tests.Queues;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Networking;
using LogCluster.Protocol;
using Microsoft.Extensions.Logging.Abstractions;
using static LogCluster.Broker.Tests.Support.AclRequests;

namespace LogCluster.Broker.Tests.Protocols;

/// <summary>
/// A protocol with another framing and without any checks of its own, on a simulated node. The services guard it all the same.
/// </summary>
public sealed class SecondProtocolTests : IDisposable
{
    private const int Port = 5672;
    private const int Rate = 10_000;

    private readonly MessageBroker _node = new(Open);
    private readonly ConnectionServer _server;
    private IFrameChannel _channel = null!;

    public SecondProtocolTests()
    {
        var machine = _node.Broker.Machine;
        var protocol = new TextProtocol(_node.Broker.Node.Services!, machine.Time);
        _server = new(machine.Network, protocol, new(), machine.Time, NullLogger.Instance, fault => _node.Broker.Failures.Add($"{fault}"));
        OnNode(() => Task.FromResult(_server.Listen("TEXT", new("", Port))));
        _node.Broker.Run(async () => _channel = await _node.Broker.OpenChannelAsync(Port));
        _channel.UseFraming(protocol.Framing);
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
        Add(Allow(AclOperation.All, resource));
        Assert.StartsWith("None", Call(command));
        Add(Deny(operation, resource));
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
        var quota = new AlterClientQuotasRequest.EntryData
        {
            Entity = [new() { EntityType = QuotaEntity.ClientIdType, EntityName = "text" }],
            Ops = [new() { Key = key, Value = Rate }],
        };
        Assert.Null(_node.Call(new AlterClientQuotasRequest { Entries = [quota] }, version: 1).Entries[0].ErrorMessage);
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

    public void Dispose()
    {
        OnNode(_server.StopAsync);
        _node.Dispose();
    }

    private Worker JoinQueue()
    {
        _node.Configure(ConfigResource.GroupType, Worker.Group, ("share.auto.offset.reset", "earliest"));
        return new(_node);
    }

    private string Call(string command)
    {
        var reply = "";
        _node.Broker.Run(async () =>
        {
            await _channel.SendAsync(TextFraming.Write(command));
            reply = TextFraming.Read((await _channel.ReceiveAsync())!);
        });
        return reply;
    }

    private void Add(Acl acl) => _node.Broker.Run(connection => connection.AddAclsAsync(acl));

    private void OnNode(Func<Task> work) =>
        _node.Broker.World.RunUntil(_node.Broker.Machine.Run(work), TimeSpan.FromMinutes(1), "The second protocol");
}
