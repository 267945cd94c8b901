using System.Text;
using LogCluster.Admin.Operations;
using LogCluster.Admin.Queues;
using LogCluster.Amqp.Management;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Protocol;
using LogCluster.Simulation.Amqp;
using static LogCluster.Broker.Tests.Amqp.OperatorLimitTests;

namespace LogCluster.Broker.Tests.Amqp;

/// <summary>An operator's length limit loses no dead letter when the source, the target and the client are on different nodes.</summary>
[Trait("Category", "Slow")]
public sealed class OperatorLimitClusterTests : IDisposable
{
    private const int Limit = 5;

    /// <summary>More messages than a deletion may flush.</summary>
    private static readonly string[] Bodies = [.. Enumerable.Range(0, 1_200).Select(n => $"{n}")];

    private readonly TestCluster _cluster = AmqpNodes.Three();

    public OperatorLimitClusterTests() => Cap(1, Limit);

    public void Dispose() => _cluster.Dispose();

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void The_dead_letters_of_a_temporary_source_survive_the_crash_of_its_node(bool isTargetTemporary)
    {
        _cluster.RunAmqp(1, channel => channel.DeclareAsync("capped", autoDelete: isTargetTemporary));
        _cluster.RunAmqp(2, channel => BlockSourceAsync(channel, isExclusive: true));
        Kill(2);
        _cluster.RunAmqp(3, async channel => Assert.Equal(Limit, await channel.CountAsync("capped")));
        Cap(1, Bodies.Length);
        _cluster.RunAmqp(3, async channel => Assert.Equal(Bodies, await channel.DrainAsync("capped")));
    }

    [Fact]
    public void After_a_failover_no_protocol_deletes_a_source_before_it_is_flushed()
    {
        var client = BlockSourceOn(3, 1, 2);
        Kill(3);
        _cluster.RunAmqp(client, channel => channel.CallAsync("queue.purge", "source"));
        AssertUndeletable(client, "its messages wait");
        Cap(client, 500);
        Assert.Equal(ErrorCode.None, DeleteTopic(client).ErrorCode);
        _cluster.RunAmqp(client, async channel => Assert.Equal(Bodies, await channel.DrainAsync("capped")));
    }

    [Fact]
    public void A_source_without_a_leader_is_deleted_only_by_force()
    {
        var client = BlockSourceOn(3);
        Kill(3);
        AssertUndeletable(client, "it has no leader");
        _cluster.Run(async () =>
        {
            using var admin = _cluster.OpenAdmin(client);
            await new QueueDeletion(admin, await new QueueSurvey(admin, default).RequireAsync("source", "/")).ApplyAsync(force: true);
        });
        Assert.Null(_cluster.Image.FindTopic("source-queue"));
    }

    [Fact]
    public void A_worker_republishes_through_another_node_before_it_acknowledges() =>
        _cluster.RunAmqp(BlockSourceOn(3, 1, 2), async worker =>
        {
            var publisher = await _cluster.OpenAmqpAsync(1);
            for (var round = 0; round < 4 * Limit; round++)
            {
                var delivery = (await worker.GetAsync("capped"))!;
                Assert.True(await publisher.PublishAsync("", "source", delivery["body"]));
                worker.Ack(delivery);
                await _cluster.Delay(TimeSpan.FromSeconds(0.5));
            }

            Assert.False(await publisher.PublishAsync("", "source", "no"));
        });

    /// <summary>Blocks a durable source with these replicas, and returns a node that leads neither queue.</summary>
    private int BlockSourceOn(params int[] replicas)
    {
        _cluster.RunAmqp(2, async channel =>
        {
            await channel.DeclareAsync("capped");
            await BlockSourceAsync(channel, isExclusive: false);
        });
        Place("capped-queue", [1]);
        Place("source-queue", replicas[..1]);
        Place("source-queue", replicas);
        return 2;
    }

    private async Task BlockSourceAsync(AmqpChannel channel, bool isExclusive)
    {
        await channel.FillAsync(await channel.DeclareAsync("source", To("capped", ttlMs: 5_000), isExclusive), Bodies);
        await _cluster.Delay(TimeSpan.FromSeconds(15));
        Assert.False(await channel.PublishAsync("", "source", "no"));
    }

    private void Place(string topic, int[] replicas) => _cluster.Run(1, async connection =>
        {
            var request = new AlterPartitionReassignmentsRequest
            {
                Topics = [new() { Name = topic, Partitions = [new() { Replicas = [.. replicas] }] }],
            };
            Assert.Equal(ErrorCode.None, (await connection.CallAsync(request, 0)).Responses[0].Partitions[0].ErrorCode);
            await _cluster.Delay(TimeSpan.FromSeconds(5));
        });

    private void AssertUndeletable(int node, string reason)
    {
        _cluster.RunAmqp(node, async channel => Assert.Equal(406, await channel.CallAsync("queue.delete", "source").RefusalAsync()));
        Assert.Equal(400, Manage(node, "DELETE", "queues/%2F/source"));
        var result = DeleteTopic(node);
        Assert.Equal(ErrorCode.PolicyViolation, result.ErrorCode);
        Assert.Contains(reason, result.ErrorMessage, StringComparison.Ordinal);
    }

    private DeleteTopicsResponse.DeletableTopicResult DeleteTopic(int node)
    {
        var request = new DeleteTopicsRequest { Topics = [new() { Name = null, TopicId = _cluster.Image.FindTopic("source-queue")!.Id }] };
        var response = new DeleteTopicsResponse();
        _cluster.Run(node, async connection => response = await connection.CallAsync(request, 6));
        return response.Responses[0];
    }

    private void Kill(int node)
    {
        _cluster.Kill(node);
        _cluster.World.RunFor(TimeSpan.FromSeconds(20));
    }

    private void Cap(int node, int limit)
    {
        var policy = $$"""{"pattern":"^capped","definition":{"max-length":{{limit}},"overflow":"reject-publish"} }""";
        Assert.InRange(Manage(node, "PUT", "operator-policies/%2F/cap", policy), 201, 204);
        _cluster.World.RunFor(TimeSpan.FromSeconds(5));
    }

    private int Manage(int node, string method, string path, string body = "")
    {
        var request = new ManagementRequest(new(Principal.Anonymous, "10.0.0.1"), method, path)
        {
            ReadBodyAsync = () => Task.FromResult<ReadOnlyMemory<byte>>(Encoding.UTF8.GetBytes(body)),
        };
        var response = ManagementResponse.Missing;
        _cluster.Run(() => _cluster.Machine(node).Run(async () => response = await _cluster.Node(node).ManageAmqpAsync(request)));
        return response.Status;
    }
}
