using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Core.Wire;
using LogCluster.Node.Controllers;
using LogCluster.Protocol;
using static LogCluster.Broker.Tests.Support.AclRequests;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.Authorization;

/// <summary>ACLs on a running node. The comparison with Kafka has the rule of each API.</summary>
public sealed class AuthorizerTests
{
    private static readonly Resource Orders = Resource.Topic("orders");

    [Theory]
    [InlineData("super.users", "User:admin", ErrorCode.TopicAuthorizationFailed)]
    [InlineData("super.users", "User:admin; User:ANONYMOUS", ErrorCode.None)]
    [InlineData("allow.everyone.if.no.acl.found", "true", ErrorCode.None)]
    [InlineData("authorizer.class.name", "", ErrorCode.None)]
    public void The_settings_decide_while_there_are_no_ACLs(string key, string value, ErrorCode expected)
    {
        using var broker = new TestBroker(Closed, (key, value));
        broker.Run(async connection => Assert.Equal(expected, (await connection.CallAsync(CreateTopic("t"), 7)).Topics[0].ErrorCode));
    }

    [Theory]
    [ReleasedVersions(ApiKey.CreateAcls)]
    public void ACLs_are_stored_once_and_outlast_a_restart(short version)
    {
        using var broker = new TestBroker(Open);
        var acl = Allow(AclOperation.Read, Orders, "alice");
        Acl[] asked =
        [
            acl,
            acl,
            acl with
            {
                Principal = "alice",
            },
            acl with
            {
                Name = "",
            },
            acl with
            {
                Type = ResourceType.Cluster,
            },
            acl with
            {
                Operation = AclOperation.Any,
            },
            acl with
            {
                Permission = (PermissionType)9,
            },
        ];
        broker.Run(async connection =>
        {
            var response = await connection.CallAsync(
                new CreateAclsRequest { Creations = [.. asked.Select(one => one.ToCreation())] },
                version
            );
            Assert.Equal(
                asked.Select(one => one == acl ? ErrorCode.None : ErrorCode.InvalidRequest),
                response.Results.Select(result => result.ErrorCode)
            );
        });
        broker.Stop();
        broker.Start();
        broker.Run(async connection =>
        {
            Assert.Equal([acl], Assert.Single((await connection.CallAsync(new AclFilter().ToRequest(), version)).Resources).ToAcls());
            Assert.Equal(ErrorCode.TopicAuthorizationFailed, (await connection.ProduceAsync("orders", Batches.Of("a"))).ErrorCode);
            var deleted = await connection.CallAsync(new DeleteAclsRequest { Filters = [new AclFilter().ToDeletion()] }, version);
            Assert.Equal(acl, Assert.Single(deleted.FilterResults[0].MatchingAcls).ToAcl());
            await connection.CreateTopicAsync("orders");
        });
    }

    [Fact]
    public void A_denial_reaches_a_fetch_that_waits_in_a_session()
    {
        using var broker = new TestBroker(Open);
        broker.Run(async admin =>
        {
            var first = Fetch(FetchVersion, "", await admin.CreateTopicAsync("orders"), 0);
            first.SessionEpoch = 0;
            using var reader = await broker.ConnectAsync();
            var session = (await reader.CallAsync(first, FetchVersion)).SessionId;
            await reader.SendAsync(
                new FetchRequest
                {
                    SessionId = session,
                    SessionEpoch = 1,
                    MinBytes = 1,
                    MaxWaitMs = 60_000,
                },
                FetchVersion
            );
            await broker.Delay(TimeSpan.FromMilliseconds(200));
            await admin.AddAclsAsync(Allow(AclOperation.Write, Orders));
            Assert.Equal(ErrorCode.None, (await admin.ProduceAsync("orders", Batches.Of("a"))).ErrorCode);
            var read = (await reader.ReceiveAsync<FetchResponse>()).Only();
            Assert.Equal((ErrorCode.TopicAuthorizationFailed, 0, -1L), (read.ErrorCode, read.Records.Length, read.HighWatermark));
        });
    }

    [Fact]
    public void A_produce_keeps_its_allowed_topics_and_leaves_an_audit()
    {
        using var meters = new NodeMeters();
        using var broker = new TestBroker(meters, Open);
        broker.Run(async connection =>
        {
            await connection.CreateTopicAsync("open");
            await connection.AddAclsAsync(Deny(AclOperation.Write, Orders));
            var request = Produce(12, "orders", Uuid.Zero, Batches.Of("a"));
            request.TopicData.AddRange(Produce(12, "open", Uuid.Zero, Batches.Of("b")).TopicData);
            var response = await connection.CallAsync(request, 12);
            Assert.Equal(
                [("orders", ErrorCode.TopicAuthorizationFailed), ("open", ErrorCode.None)],
                response.Responses.Select(topic => (topic.Name, topic.PartitionResponses[0].ErrorCode))
            );
            request.Acks = 0;
            await connection.SendAsync(request, 12, expectsAnswer: false);
            Assert.Null(await connection.ReceiveRawAsync());
        });
        Assert.Equal(2, meters.Read("logcluster.authorization.denials"));
        Assert.Equal(
            [
                "created topic/open (CreateTopics)",
                "added the ACL: deny User:ANONYMOUS write topic/orders (CreateAcls)",
                "is denied write on topic/orders (Produce), because an ACL says so: deny User:ANONYMOUS write topic/orders",
            ],
            broker.Log.Where(line => line.Area == "audit").Select(line => line.Message.Split("User:ANONYMOUS at client ")[1])
        );
    }

    [Fact]
    public void Only_a_node_may_announce_a_stop()
    {
        using var broker = new TestBroker(Open);
        broker.Run(async connection =>
        {
            await connection.AddAclsAsync(Allow(AclOperation.Describe, Resource.Cluster));
            var request = new DescribeQuorumRequest { Topics = [new() { TopicName = "__cluster_metadata", Partitions = [new()] }] };
            Assert.Equal(ErrorCode.None, (await connection.CallAsync(request, 2)).ErrorCode);
            request.Topics[0].Partitions[0].StoppingNode = 1;
            Assert.Equal(ErrorCode.ClusterAuthorizationFailed, (await connection.CallAsync(request, 2)).ErrorCode);
        });
    }

    [Fact]
    public void A_controller_serves_only_super_users_until_it_has_caught_up()
    {
        using var cluster = new TestCluster(["controller", "controller"], [.. Open, ("super.users", "User:ANONYMOUS")]);
        cluster.Run(() => cluster.Delay(TimeSpan.FromSeconds(10)));
        Assert.True(MayRead());
        cluster.Kill(1);
        cluster.Kill(2);
        cluster.Start(1);
        cluster.Run(() => cluster.Delay(TimeSpan.FromSeconds(10)));
        Assert.False(MayRead());
        cluster.Start(2);
        cluster.Run(() => cluster.Delay(TimeSpan.FromSeconds(10)));
        Assert.True(MayRead());

        bool MayRead() => cluster.Node(1).AccessOf(new(Principal.User("alice"), "h"), "test").Allows(AclOperation.Read, Orders);
    }

    [Fact]
    public void A_check_by_topic_id_allocates_nothing_among_ten_thousand_ACLs()
    {
        using var broker = new TestBroker(Open);
        broker.Run(async connection =>
        {
            var id = await connection.CreateTopicAsync("t77.orders");
            await connection.AddAclsAsync([
                .. Enumerable
                    .Range(0, 10_000)
                    .Select(i => Allow(AclOperation.Write, Resource.Topic($"t{i}.")) with { Pattern = PatternType.Prefixed }),
            ]);
            var caller = Caller.Anonymous("client");
            Assert.Null(Check());
            var before = GC.GetAllocatedBytesForCurrentThread();
            _ = Check();
            Assert.Equal(before, GC.GetAllocatedBytesForCurrentThread());

            Fault? Check() => broker.Node.AccessOf(caller, "test").CheckTopic(AclOperation.Write, byId: true, id, null);
        });
    }

    [Theory]
    [InlineData("10.1.2.3")]
    [InlineData("fd00::7")]
    public void An_envelope_keeps_the_caller_and_the_client_id(string host)
    {
        var caller = new Caller(Principal.User("alice"), host) { IsTokenAuthenticated = true };
        var envelope = new ClientCall(caller, "shop", 7).Wrap(CreateTopic("t"));
        Assert.Equal(caller, ClientCall.CallerOf(envelope, ClientCall.HostOf(envelope)!));
        var reader = new WireReader(envelope.RequestData);
        Assert.Equal("shop", RequestHeader.Read(ref reader).ClientId);
        envelope.RequestPrincipal = null;
        Assert.Null(ClientCall.CallerOf(envelope, host));
    }
}
