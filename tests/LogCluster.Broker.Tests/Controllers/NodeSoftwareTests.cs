using System.Text.Json;
using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Core.Wire;
using LogCluster.Golden;
using LogCluster.Networking;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Rules;
using LogCluster.Storage.Checkpoints;

namespace LogCluster.Broker.Tests.Controllers;

/// <summary>Telling nodes of Kafka from those of LogCluster, in the middle of a move.</summary>
public sealed class NodeSoftwareTests
{
    private const int KafkaId = 9;

    [Fact]
    public void The_Kafka_version_is_derived_from_its_features() =>
        Assert.Equal(new(IsKafka: true, "4.4"), NodeSoftware.Of(ResponseOfKafka()));

    [Fact]
    public void A_broker_states_its_version_on_request_and_asks_a_controller_for_its_own()
    {
        using var cluster = new TestCluster(["controller", "broker"]);
        cluster.Run(2, async connection =>
        {
            var request = NodeSoftware.NewRequest();
            Assert.Equal(cluster.Node(2).Version, (await connection.CallAsync(request, NodeSoftware.RequestVersion)).LogClusterVersion);
            request.WantsProgram = false;
            Assert.Empty((await connection.CallAsync(request, NodeSoftware.RequestVersion)).LogClusterVersion);
            var controller = Assert.Single(
                (await new TestRpc(connection).CallAsync(RpcCalls.DescribeControllers, new() { NodeIds = [1, 7] })).Response!.Controllers
            );
            Assert.Equal((1, false, cluster.Node(1).Version), (controller.NodeId, controller.IsKafka, controller.Version));
        });
    }

    [Fact]
    public void A_broker_of_kafka_is_asked_once_and_gets_no_message_of_amqp()
    {
        using var cluster = TestCluster.Combined(1, AmqpNodes.Listener, ("broker.session.timeout.ms", "600000"));
        cluster.RunAmqp(1, channel => channel.DeclareAsync("jobs"));
        var requests = new List<ApiKey>();
        var kafka = cluster.World.AddNode("kafka");
        _ = kafka.Run(() => ServeAsync(kafka.Network.Listen(new("kafka", TestCluster.BrokerPort)), requests));
        cluster.Run(() => RegisterKafkaAsync(cluster));

        for (var i = 0; i < 3; i++)
        {
            var survey = cluster.Machine(1).Run(() => cluster.Node(1).ManageAmqpAsync(new(Caller.Anonymous(""), "GET", "connections")));
            cluster.World.RunUntil(survey, TimeSpan.FromSeconds(5), "The survey");
        }

        Assert.Equal([ApiKey.ApiVersions], requests);
        Assert.Single(cluster.Log, entry => entry.EventId == EventIds.AmqpPeerRunsKafka);
    }

    private static async Task RegisterKafkaAsync(TestCluster cluster)
    {
        var controller = await cluster.ConnectAsync(1, TestCluster.ControllerPort);
        var registration = new BrokerRegistrationRequest
        {
            BrokerId = KafkaId,
            ClusterId = MetaProperties.Read(cluster.Machine(1).Disk, "/data")!.ClusterId,
            IncarnationId = new Uuid(1_000),
            LogDirs = [new Uuid(1_001)],
            Listeners = [(cluster.Image.Brokers[new(1)].Endpoints[0] with { Host = "kafka" }).ToWire()],
            Features =
            [
                .. SupportedFeatures.All.Select(feature => new Shared.Feature
                {
                    Name = feature.Name,
                    MinSupportedVersion = feature.Min,
                    MaxSupportedVersion = feature.Max,
                }),
            ],
        };
        var epoch = (await controller.CallAsync(registration, version: 4)).BrokerEpoch;
        var heartbeat = new BrokerHeartbeatRequest
        {
            BrokerId = KafkaId,
            BrokerEpoch = epoch,
            CurrentMetadataOffset = epoch,
        };
        Assert.False((await controller.CallAsync(heartbeat, version: 1)).IsFenced);
        await cluster.Delay(TimeSpan.FromSeconds(1));
    }

    private static async Task ServeAsync(IFrameListener listener, List<ApiKey> requests)
    {
        while (await listener.AcceptAsync() is { } channel)
            _ = ServeAsync(channel, requests);
    }

    /// <summary>Notes the requests, except clock comparisons, and responds to each as Kafka does to ApiVersions.</summary>
    private static async Task ServeAsync(IFrameChannel accepted, List<ApiKey> requests)
    {
        using var channel = accepted;
        while (await channel.ReceiveAsync() is { } frame)
        {
            var reader = new WireReader(frame.Memory);
            var header = RequestHeader.Read(ref reader);
            frame.Dispose();
            if (header.ClientId == "clock-1")
                return;
            requests.Add((ApiKey)header.RequestApiKey);
            var writer = Frame.Begin();
            ResponseHeader.Write(writer, ApiKey.ApiVersions, NodeSoftware.RequestVersion, header.CorrelationId);
            ResponseOfKafka().Write(writer, NodeSoftware.RequestVersion);
            await channel.SendAsync(writer);
        }
    }

    private static ApiVersionsResponse ResponseOfKafka()
    {
        var golden = File.ReadLines(Path.Combine(GoldenFiles.Root, "messages", "specials.jsonl"))
            .First(line => line.Contains("\"version\":4,\"case\":\"advertised-broker\"", StringComparison.Ordinal));
        using var json = JsonDocument.Parse(golden);
        var body = Convert.FromHexString(json.RootElement.GetProperty("hex").GetString()!);
        return TestConnection.Decode<ApiVersionsResponse>([0, 0, 0, 0, .. body], ApiKey.ApiVersions, version: 4, correlationId: 0);
    }
}
