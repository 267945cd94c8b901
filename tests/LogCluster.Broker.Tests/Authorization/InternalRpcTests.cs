using System.Text;
using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.Backups;
using LogCluster.Broker.Tests.SchemaRegistry;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Protocol.Rpc;
using static LogCluster.Broker.Tests.Support.AclRequests;

namespace LogCluster.Broker.Tests.Authorization;

/// <summary>Tests each row of <see cref="RpcCalls"/>. A new row is included automatically.</summary>
public sealed class InternalRpcTests
{
    private const string Secret = "secret";

    private static readonly RpcCall[] Rows = [.. typeof(RpcCalls).GetProperties().Select(row => (RpcCall)row.GetValue(null)!)];

    [Fact]
    public void Every_id_has_one_row_and_a_metric_label_that_no_Kafka_API_uses()
    {
        Assert.Equal(Enum.GetValues<RpcId>(), Rows.Select(row => row.Id).Order());
        Assert.Equal(typeof(RpcCalls).GetProperties().Select(row => row.Name), Rows.Select(row => row.Name));
        Assert.Empty(Enum.GetNames<RpcId>().Intersect(Enum.GetNames<ApiKey>()));
    }

    [Fact]
    public void Every_call_denies_an_unauthorized_user()
    {
        using var cluster = TestCluster.Unstarted(1, [.. Open, AmqpNodes.Listener, RegistryCalls.On]);
        var meters = cluster.Meters[1] = new();
        cluster.Start(1);
        cluster.RunAmqp(1, channel => channel.DeclareAsync(Secret));
        cluster.Run(1, async broker =>
        {
            await broker.RegisterAsync(1, Secret, "'int'");
            Assert.True(await CallAsync(new(broker), RpcCalls.ReadAmqp) is { Response: HttpReply { Status: 200 } });
            Resource[] all = [Resource.Cluster, Resource.Topic("*"), Resource.Group("*")];
            await broker.AddAclsAsync([.. all.Select(resource => Allow(AclOperation.All, resource, "admin"))]);
            await cluster.Delay(TimeSpan.FromSeconds(5));
            using var controller = await cluster.ConnectAsync(1, TestCluster.ControllerPort);
            var before = LogEnds();
            foreach (var row in Rows)
            {
                var count = meters.Read("logcluster.request.duration", row.Name);
                var client = new TestRpc(
                    row.Id
                        is RpcId.RestoreMetadata
                            or RpcId.AlterAmqpCatalog
                            or RpcId.StoreAccessKey
                            or RpcId.StoreDeletedTopics
                            or RpcId.AlterStandby
                            or RpcId.IdentifyController
                            or RpcId.FindVoterProcess
                        ? controller
                        : broker
                );
                var result = await (Task<RpcResult<IMessage>>)CallAsync(client, (dynamic)row);
                Assert.True(IsDenied(row, result), $"{row.Name}: {result} {(result.Response as HttpReply)?.Status}");
                Assert.Equal((row.Name, count + 1), (row.Name, meters.Read("logcluster.request.duration", row.Name)));
            }

            Assert.Equal(before, LogEnds());
        });
        Assert.Empty(cluster.Failures);

        long[] LogEnds() => [cluster.Image.NextOffset, .. cluster.Node(1).Replicas!.Partitions.All.Select(one => one.Log.LogEndOffset)];
    }

    [Fact]
    public void An_oversized_malformed_or_unknown_call_gets_an_error_code()
    {
        using var cluster = TestCluster.Combined(1);
        cluster.Run(1, async connection =>
        {
            var client = new TestRpc(connection);
            var oversized = new HttpCall { Body = new byte[RpcCalls.ChangeAmqp.RequestBytesMax] };
            Assert.Equal(ErrorCode.MessageTooLarge, (await client.CallAsync(RpcCalls.ChangeAmqp, oversized)).Code);
            Assert.Equal(ErrorCode.InvalidRequest, (await client.CallAsync(Untyped(RpcId.UploadPack), new())).Code);
            Assert.Equal(ErrorCode.UnsupportedVersion, (await client.CallAsync(Untyped((RpcId)127), new())).Code);
        });

        static RpcCall<EmptyMessage, EmptyMessage> Untyped(RpcId id) => new(id, default, 0, 1, default);
    }

    [Fact]
    public void The_entry_limit_applies_inside_a_call_and_its_metadata_records()
    {
        using var cluster = TestCluster.Combined(1);
        cluster.Run(async () =>
        {
            using var connection = await cluster.ConnectAsync(1, TestCluster.ControllerPort);
            var (client, entriesMax) = (new TestRpc(connection), cluster.Node(1).Budgets!.RequestEntriesMax);
            var wide = MetadataRecordCodec.Write(new PartitionRecord { Replicas = [.. new int[entriesMax / 2]] });
            Assert.Equal(
                ErrorCode.MessageTooLarge,
                (await client.CallAsync(RpcCalls.AlterAmqpCatalog, new() { Records = [wide, wide] })).Code
            );
            Assert.Equal(
                ErrorCode.InvalidRequest,
                (await client.CallAsync(RpcCalls.AlterAmqpCatalog, new() { Records = [new byte[3]] })).Code
            );
        });
        Assert.Empty(cluster.Failures);
    }

    [Fact]
    public void A_cluster_is_backed_up_and_restored_through_remote_calls()
    {
        string[] queues = ["a", "b", "c", "d"];
        using var source = BackedUpCluster.WithBackup(3);
        source.RunAmqp(1, async channel =>
        {
            foreach (var queue in queues)
            {
                await channel.FillAsync(await channel.DeclareAsync(queue), "done", "open");
                await channel.GetAsync(queue, noAck: true);
            }

            await source.Delay(TimeSpan.FromSeconds(2));
            await source.BackUpAsync();
        });
        using var target = source.Successor(3);
        // The backup coordinator must reach the active controller over the network.
        target.Stop(1);
        target.World.RunFor(TimeSpan.FromSeconds(10));
        target.Start(1);
        Assert.NotEqual(1, target.ActiveController());
        target.RunAmqp(1, async channel =>
        {
            await target.RestoreAsync(BackedUpCluster.Everything());
            foreach (var queue in queues)
                Assert.Equal(["open"], await channel.DrainAsync(queue));
        });
    }

    /// <summary>The response to a link frame has no error field, so a denial only leaves it empty.</summary>
    private static bool IsDenied(RpcCall row, RpcResult<IMessage> result) =>
        result switch
        {
            { Code: ErrorCode.ClusterAuthorizationFailed or ErrorCode.TopicAuthorizationFailed or ErrorCode.GroupAuthorizationFailed } =>
                true,
            // The management API hides a queue that the user may not see.
            { Response: HttpReply reply } => reply.Status is 401 or 403
                || (row.Id is RpcId.ReadAmqp or RpcId.ChangeAmqp && reply.Status == 404),
            { Response: CallerVisibility visible } => visible is { Cluster: false, Topics: false, Groups: false },
            { Response: PeekQueueResponse peek } => peek is { UsesFetch: true, Batches.IsEmpty: true },
            { Response: ClientConnectionList clients } => clients.IsOwn && clients.Connections.DistinctBy(one => one.User).Count() == 1,
            { Response: PermissionsResponse own } => own.Operations is [],
            { Response: LinkFrameResponse frame } => !frame.IsAccepted,
            _ => false,
        };

    private static async Task<RpcResult<IMessage>> CallAsync<TRequest, TResponse>(TestRpc client, RpcCall<TRequest, TResponse> row)
        where TRequest : class, IMessage<TRequest>, new()
        where TResponse : class, IMessage<TResponse>
    {
        IMessage request = row.Id switch
        {
            RpcId.DescribeControllers => new ControllerSoftwareRequest { NodeIds = [1] },
            RpcId.DescribeExchange => new DescribeExchangeRequest { Topic = Secret, Partitions = [0] },
            RpcId.ReadAmqp => Http("GET", $"queues/%2F/{Secret}"),
            RpcId.ChangeAmqp => Http("DELETE", $"queues/%2F/{Secret}"),
            RpcId.CallRegistry => Http("POST", $"/subjects/{Secret}/versions", """{"schema":"\"long\""}"""),
            RpcId.DeleteFromRegistry or RpcId.ForwardToRegistry => Http("DELETE", $"/subjects/{Secret}"),
            RpcId.DescribePermissions => new PermissionsRequest { ResourceType = (sbyte)ResourceType.Topic, Name = Secret },
            RpcId.PeekQueue => new PeekQueueRequest { Topic = $"{Secret}-queue" },
            RpcId.SendLinkFrame => new LinkFrameRequest { Frame = new byte[1] },
            RpcId.RestoreMetadata => new RestoreMetadataRequest { Records = [new byte[1]] },
            _ => new TRequest(),
        };
        var (response, error) = await client.CallAsync(row, (TRequest)request);
        return new(response, error);

        HttpCall Http(string method, string target, string body = "") =>
            new()
            {
                Method = method,
                Target = target,
                Body = Encoding.UTF8.GetBytes(body),
                OnBehalfOf = row.Id == RpcId.ForwardToRegistry ? "User:admin at ::1" : "",
            };
    }
}
