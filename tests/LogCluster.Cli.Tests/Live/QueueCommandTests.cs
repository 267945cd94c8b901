using LogCluster.Admin.Amqp;
using LogCluster.Cli.Tests.Support;
using LogCluster.Rules;

namespace LogCluster.Cli.Tests.Live;

public sealed class QueueCommandTests
{
    private static readonly string[] Small = ["offsets.topic.num.partitions=1", "share.coordinator.state.topic.num.partitions=1"];

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task The_same_commands_serve_queues_of_AMQP_and_share_groups(bool hasAmqp)
    {
        await using IBrokers node = hasAmqp ? (await AmqpNodes.StartAsync(1, Small)).Brokers : await BrokerProcess.StartAsync(Small);
        var logctl = new Logctl(node.Bootstrap);
        Assert.Equal([hasAmqp ? "AMQP" : "share group on the new topic jobs"], await logctl.ColumnsAsync("queues create jobs", "kind"));
        await logctl.LinesAsync("queues create later");
        (await logctl.RunAsync("queues create jobs")).Failed(1, "already exists");
        await logctl.LinesAsync("queues publish jobs --header from=test", "a\nb\nc");

        Assert.EndsWith("would discard", (await logctl.LinesAsync("queues skip jobs"))[^1], StringComparison.Ordinal);
        Assert.Equal(["b"], await logctl.ColumnsAsync("queues skip jobs --offset 1 --execute", "value"));
        Assert.Equal(["a", "c"], await logctl.ColumnsAsync("queues peek jobs", "value"));
        await logctl.LinesAsync("queues pause jobs");
        await logctl.UntilAsync("Held 2", "queues describe jobs", "verdict", "ready");
        (await logctl.RunAsync("queues move jobs later")).Failed(0, "Nothing was changed");
        Assert.Equal(["2"], await logctl.ColumnsAsync("queues move jobs later --execute", "messages"));
        Assert.Equal(["released"], await logctl.ColumnsAsync("queues resume jobs", "action"));
        await logctl.UntilAsync("0", "queues describe jobs", "ready");
        Assert.Matches("(?s) a +from=test.* c +from=test", (await logctl.RunAsync("queues peek later")).Output);

        await logctl.LinesAsync($"queues publish later --header trace={new string('#', 300)}", new string('#', 200));
        var peeked = await logctl.LinesAsync("queues peek later");
        Assert.All(peeked, line => Assert.InRange(line.Length, 1, 120));
        Assert.Equal(500, string.Concat(peeked).Count('#'));

        await logctl.LinesAsync("queues purge later --execute");
        await logctl.LinesAsync("queues delete jobs --execute");
        await logctl.UntilAsync("later 0", "queues list", "queue", "ready");
        (await logctl.RunAsync("queues peek jobs")).Failed(1, "There is no queue jobs");
    }

    [Fact]
    public async Task A_name_of_two_queues_is_refused_and_each_change_needs_its_right()
    {
        await using var nodes = await AmqpNodes.StartAsync(
            1,
            [.. Small, $"authorizer.class.name={AccessPolicy.ClassName}", "allow.everyone.if.no.acl.found=true"]
        );
        var logctl = new Logctl(nodes.Brokers.Bootstrap);
        await logctl.LinesAsync("queues create jobs");
        await logctl.LinesAsync("queues create jobs --topic orders");
        (await logctl.RunAsync("queues purge jobs --execute")).Failed(1, "Select one with --vhost");
        await logctl.LinesAsync("queues delete jobs --vhost '' --execute");
        await logctl.LinesAsync("queues publish jobs", "kept");

        await logctl.LinesAsync("acls add ANONYMOUS alter cluster");
        await logctl.LinesAsync("acls add alice all 'group/redrive.*'");
        (await logctl.RunAsync("deadletters redrive jobs --target orders --execute")).Failed(1, "A redrive stores its progress");
        await logctl.LinesAsync("acls add ANONYMOUS describe topic/jobs");
        foreach (var change in (string[])["publish jobs", "purge jobs --execute", "delete jobs --execute"])
            (await logctl.RunAsync($"queues {change}", "refused")).Failed(1, "refused for user 'ANONYMOUS'");
        await logctl.LinesAsync("acls add alice all group/jobs-queue");
        await logctl.UntilAsync("jobs 1 Unknown", "queues list", "queue", "ready", "verdict");
        Assert.Contains("(no access)", (await logctl.LinesAsync("queues list"))[1], StringComparison.Ordinal);
        await logctl.LinesAsync("acls add ANONYMOUS describe topic/jobs --deny");
        Assert.DoesNotContain("jobs /", await logctl.ColumnsAsync("queues list", "queue", "vhost"), StringComparer.Ordinal);
    }

    [Fact]
    public async Task Missing_credentials_and_permissions_and_the_wrong_port_are_explained()
    {
        await using var node = await AmqpNodes.StartWithVariablesAsync("RABBITMQ_DEFAULT_USER=app", "RABBITMQ_DEFAULT_PASS=secret");
        var logctl = new Logctl(node.Nodes[0].Bootstrap);
        (await logctl.RunAsync("queues list")).Failed(1, "Add --user");
        (await logctl.RunAsync($"queues list -b 127.0.0.1:{node.AmqpPorts[0]}")).Failed(1, "uses AMQP, not the Kafka protocol");

        logctl.With("LOGCLUSTER_USER", "app").With("LOGCLUSTER_PASSWORD", "secret");
        (await logctl.RunAsync("amqp permissions set clerk --read jobs")).Failed(1, "the virtual host or the user does not exist");
        await logctl.LinesAsync("amqp users create clerk --new-password-file -", "secret");
        var health = (await logctl.RunAsync("health --user clerk")).EndedWith(1).Output;
        Assert.Matches("groups +unknown", health);
        Assert.DoesNotContain("PROBLEM", health, StringComparison.Ordinal);
    }

    [Fact]
    public void A_damaged_head_is_not_read()
    {
        byte[] head = [0, 1, (byte)'k', 0, 0, 0, 11, 0x20, 0, 0, 0, 0, 5, 1, (byte)'n', (byte)'s', 0xFF, 0xFE];
        Assert.Equal("""{"exchange":"","routing_key":"k","headers":{"n":-2}}""", Read(head));
        Assert.All(Enumerable.Range(0, head.Length), length => Assert.Null(Read(head[..length])));

        static string? Read(byte[] bytes) => MessageHead.Find([new(MessageHead.Header, bytes)])?.ToJsonString();
    }
}
