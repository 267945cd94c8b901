using System.Text;
using System.Text.Json.Nodes;
using LogCluster.Amqp.Management;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core.Security;
using LogCluster.Protocol;
using LogCluster.Simulation.Amqp;
using static LogCluster.Broker.Tests.Support.AclRequests;

namespace LogCluster.Broker.Tests.Amqp;

/// <summary>
/// A node with an authorizer and the management API. The users admin and shop authenticate with PLAIN, whose check needs no other thread.
/// The user boss has the administrator tag and nothing else.
/// </summary>
public abstract class RabbitUserFixture(params (string, string)[] settings) : IDisposable
{
    private protected const string All = """{"configure":".*","write":".*","read":".*"}""";
    private protected const string Password = """{"password":"secret","tags":""}""";

    private protected MessageBroker Node { get; } =
        new([
            .. WithLogins.Where(setting => setting.Key != "sasl.enabled.mechanisms"),
            ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256"),
            ("amqp.listeners", $"SASL_PLAINTEXT://:{AmqpClient.Port}"),
            ("amqp.virtual.hosts", "/,bank,bank:old"),
            ("delegation.token.secret.key", "secret"),
            .. settings,
        ])
        {
            User = "admin",
        };

    public void Dispose()
    {
        Node.Dispose();
        GC.SuppressFinalize(this);
    }

    private protected void AddBoss() => Expect(201, "admin", "PUT users/boss", """{"password":"secret","tags":"administrator"}""");

    private protected Task<AmqpChannel> OpenAsync(string host) => Node.Broker.OpenAmqpAsync(new("shop", "p", host));

    private protected void Expect(int status, string user, string call, string body = "")
    {
        var response = Call(user, call, body);
        Assert.True(status == response.Status, $"{user}, {call}: {response.Status} {response.Json}");
    }

    private protected (int Status, JsonNode? Json) Call(string user, string call, string body = "")
    {
        var request = new ManagementRequest(new(Principal.User(user), "10.0.0.1"), call.Split(' ')[0], call.Split(' ')[1])
        {
            ReadBodyAsync = () => Task.FromResult<ReadOnlyMemory<byte>>(Encoding.UTF8.GetBytes(body)),
        };
        var response = ManagementResponse.Missing;
        Node.Broker.Run(() => Node.Broker.Machine.Run(async () => response = await Node.Broker.Node.ManageAmqpAsync(request)));
        return (response.Status, response.Body.IsEmpty ? null : JsonNode.Parse(response.Body.Span));
    }

    /// <summary>Grants the queues and exchanges of the virtual host bank by ACL, so that the user owns the routes it declares.</summary>
    private protected void GrantBank(string user) =>
        Node.Grant(Allow(AclOperation.All, Resource.Topic("amqp:bank:"), user) with { Pattern = PatternType.Prefixed });

    private protected void DeleteAcls() => Node.Call(new DeleteAclsRequest { Filters = [new AclFilter().ToDeletion()] }, version: 3);
}
