using System.Text;
using LogCluster.Amqp.Management;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core.Security;
using LogCluster.Simulation.Amqp;
using static LogCluster.Broker.Tests.Support.AclRequests;

namespace LogCluster.Broker.Tests.Amqp;

/// <summary>The user shop has no permission until a test grants one.</summary>
public sealed class VirtualHostPermissionsTests : IDisposable
{
    private const string Replies = "amq.rabbitmq.reply-to";

    private static readonly string[] Hosts = ["/", "shop", "bank"];

    private readonly MessageBroker _node = new([
        .. WithLogins,
        ("amqp.listeners", $"SASL_PLAINTEXT://:{AmqpClient.Port}"),
        ("amqp.virtual.hosts", string.Join(',', Hosts)),
    ])
    {
        User = "admin",
    };

    public void Dispose() => _node.Dispose();

    [Theory]
    [InlineData(null, PatternType.Literal, "")]
    [InlineData("orders", PatternType.Literal, "/")]
    [InlineData("shop.orders", PatternType.Literal, "shop")]
    [InlineData("shop.", PatternType.Prefixed, "shop")]
    [InlineData("sh", PatternType.Prefixed, "/ shop")]
    [InlineData("*", PatternType.Literal, "/ shop bank")]
    public void A_user_opens_the_virtual_hosts_in_which_it_has_a_right(string? topic, PatternType pattern, string opened)
    {
        if (topic is not null)
            _node.Grant(Allow(AclOperation.Write, Resource.Topic(topic), "shop") with { Pattern = pattern });
        _node.Broker.Run(async () =>
        {
            foreach (var host in Hosts)
            {
                var opening = _node.Broker.OpenAmqpAsync(new("shop", "p", host));
                if (opened.Split(' ').Contains(host))
                    await opening;
                else
                    Assert.Equal(530, await opening.RefusalAsync());
            }
        });
    }

    [Fact]
    public void A_queue_that_is_older_than_the_virtual_host_of_its_prefix_stays_in_reach()
    {
        _node.Grant(Allow(AclOperation.Write, Resource.Topic("depot.orders"), "shop"));
        _node.Broker.Run(async () =>
        {
            await (await _node.Broker.OpenAmqpAsync(new("admin", "p"))).DeclareAsync("depot.orders");
        });
        Assert.Equal(201, Manage("admin", "PUT", "vhosts/depot"));
        _node.Broker.Run(async () => await (await _node.Broker.OpenAmqpAsync(new("shop", "p"))).FillAsync("depot.orders", "job"));
    }

    [Fact]
    public void A_user_that_has_lost_its_rights_sends_no_direct_reply() =>
        _node.Broker.Run(async () =>
        {
            using var kafka = await _node.Broker.ConnectAsync();
            await kafka.LogInAsync("admin");
            await kafka.AddAclsAsync(Allow(AclOperation.Read, Resource.Topic("bank.rpc"), "shop"));
            var admin = await _node.Broker.OpenAmqpAsync(new("admin", "p", "bank"));
            var shop = await _node.Broker.OpenAmqpAsync(new("shop", "p", "bank"));
            await admin.ConsumeAsync(Replies, noAck: true);
            await admin.PublishAsync("", await admin.DeclareAsync("rpc"), "", new() { ["reply-to"] = Replies });
            var address = (await admin.GetAsync("rpc"))!["reply-to"];
            await shop.PublishAsync("", address, "allowed");
            Assert.Equal("allowed", (await admin.NextAsync())["body"]);
            await kafka.AddAclsAsync(Deny(AclOperation.All, Resource.Topic("bank.rpc")) with { Principal = "User:shop" });
            Assert.Equal(403, await shop.PublishAsync("", address, "forged").RefusalAsync());
        });

    [Theory]
    [InlineData("POST", "definitions", 401)]
    [InlineData("POST", "all-configuration", 401)]
    [InlineData("POST", "definitions-check", 401)]
    [InlineData("POST", "definitions/bank", 401)]
    [InlineData("POST", "exchanges/bank/amq.default/publish", 401)]
    [InlineData("PUT", "queues/bank/jobs", 401)]
    [InlineData("PUT", "policies/bank/brief", 401)]
    [InlineData("PUT", "vhosts/bank", 401)]
    [InlineData("POST", "unknown", 405)]
    [InlineData("GET", "overview", 200)]
    public void The_body_of_a_user_without_rights_is_not_read(string method, string target, int status) =>
        Assert.Equal(status, Manage("shop", method, target, () => throw new InvalidOperationException("The body was read.")));

    [Theory]
    [InlineData("definitions", 2_000_000)]
    [InlineData("definitions-check", 10_001)]
    public void A_body_of_very_many_empty_entries_is_refused(string target, int count) =>
        Assert.Equal(400, Manage("admin", "POST", target, () => $"{{\"queues\":[{string.Join(',', Enumerable.Repeat("{}", count))}]}}"));

    private int Manage(string user, string method, string target, Func<string>? readBody = null)
    {
        var request = new ManagementRequest(new(Principal.User(user), "10.0.0.1"), method, target)
        {
            ReadBodyAsync = () => Task.FromResult<ReadOnlyMemory<byte>>(Encoding.UTF8.GetBytes(readBody?.Invoke() ?? "")),
        };
        var status = 0;
        _node.Broker.Run(() => _node.Broker.Machine.Run(async () => status = (await _node.Broker.Node.ManageAmqpAsync(request)).Status));
        return status;
    }
}
