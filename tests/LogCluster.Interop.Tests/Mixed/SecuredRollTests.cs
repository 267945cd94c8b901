using Confluent.Kafka;
using LogCluster.Interop.Brokers;
using LogCluster.Interop.Drivers;
using LogCluster.Interop.Nodes;
using LogCluster.Interop.Processes;

namespace LogCluster.Interop.Mixed;

/// <summary>
/// Secured clusters whose nodes restart one by one under an application. The steps are those of docs/security/migrate.md.
/// </summary>
public sealed class SecuredRollTests : IAsyncLifetime
{
    private static readonly string[] Plain = ["PLAINTEXT", "OLDCONTROLLER"];
    private static readonly string[] Secured = ["BROKER", "CONTROLLER", "CLIENT"];
    private static readonly string[] Allowed = [$"topic/{MixedCluster.Topic}", "group/application"];

    private readonly string _directory = Directory.CreateTempSubdirectory("logcluster-secured-").FullName;
    private readonly Dictionary<(int Node, string Listener), int> _ports = [];
    private readonly MixedNode[] _nodes;
    private readonly SecurityFiles _files;

    public SecuredRollTests()
    {
        _nodes = [.. Enumerable.Range(1, 3).Select(id => new MixedNode(id, PortOf(id, "PLAINTEXT"), Path.Combine(_directory, $"{id}")))];
        _files = new SecurityFiles(Path.Combine(_directory, "files"));
    }

    private string[] Authorizer => _files.SettingsOf(1, "authorizer.", "super.");

    public Task InitializeAsync() => SecurityFiles.CreateAsync(Path.Combine(_directory, "files"));

    [Fact]
    public async Task Three_nodes_are_rolled_from_plain_text_to_TLS_SCRAM_and_ACLs_under_load()
    {
        foreach (var node in _nodes)
            await node.ConfigureAsync(SettingsOf(node, Plain, Discovering("OLDCONTROLLER")));
        await Task.WhenAll(_nodes.Select(node => node.StartAsync(NodeProgram.LogCluster)));
        await QuorumText
            .Logctl(All("PLAINTEXT"), "topics", "create", MixedCluster.Topic, "--partitions", $"{MixedCluster.Partitions}")
            .RunAsync();
        await using (var plain = new RunningApplication(All("PLAINTEXT")))
        {
            await RollAsync([.. Plain, .. Secured]);
            await _files.ApplyUserAsync(All("BROKER"));
            await RollAsync([.. Secured, .. Plain]);
            await plain.CompleteAsync();
        }

        StockClient.UseLogin(All("CLIENT"), _files.UserLogin);
        await using var secured = new RunningApplication(All("CLIENT"));
        await RollAsync(Secured, [.. Authorizer, "allow.everyone.if.no.acl.found=true"]);
        await _files.ApplyUserAsync(All("BROKER"), Allowed);
        await RollAsync(Secured, Authorizer);
        await secured.CompleteAsync();
        await AssertOtherTopicIsDeniedAsync();
    }

    /// <summary>Both kinds replicate over mutual TLS, and serve the same users and ACLs.</summary>
    [KafkaToolsFact]
    [Trait("Category", "Long")]
    public async Task Nodes_of_Kafka_and_ours_form_one_secured_cluster()
    {
        var voters = string.Join(',', _nodes.Select(node => $"{node.Id}@127.0.0.1:{PortOf(node.Id, "CONTROLLER")}"));
        foreach (var node in _nodes)
        {
            await node.ConfigureAsync(SettingsOf(node, Secured, [$"controller.quorum.voters={voters}", .. Authorizer]));
            await node.FormatAsync(BrokerCluster.ClusterId);
        }

        static NodeProgram ProgramOf(MixedNode node) => node.Id == 1 ? NodeProgram.Kafka : NodeProgram.LogCluster;
        await Task.WhenAll(_nodes.Select(node => node.StartAsync(ProgramOf(node))));
        await _files.LogctlAsync(All("BROKER"), "topics", "create", MixedCluster.Topic, "--partitions", $"{MixedCluster.Partitions}");
        await _files.ApplyUserAsync(All("BROKER"), Allowed);
        await HealthyAsync();
        StockClient.UseLogin(All("CLIENT"), _files.UserLogin);
        await using var application = new RunningApplication(All("CLIENT"));
        foreach (var node in _nodes[1..])
        {
            await node.StopAsync();
            await node.StartAsync(NodeProgram.LogCluster);
            await HealthyAsync();
        }

        await application.CompleteAsync();
        await AssertOtherTopicIsDeniedAsync();
    }

    private async Task AssertOtherTopicIsDeniedAsync()
    {
        using var producer = StockClient.Producer(All("CLIENT"));
        var denial = await Assert.ThrowsAsync<ProduceException<string?, string>>(() =>
            producer.ProduceAsync("other", new() { Value = "x" })
        );
        Assert.Equal(ErrorCode.TopicAuthorizationFailed, denial.Error.Code);
    }

    private async Task RollAsync(string[] listeners, params string[] more)
    {
        foreach (var node in _nodes)
        {
            await node.StopAsync();
            await node.ConfigureAsync(SettingsOf(node, listeners, [.. Discovering(listeners[1]), .. more]));
            await node.StartAsync(NodeProgram.LogCluster);
            string[] next = ["health", "--before-stop", $"{(node.Id % _nodes.Length) + 1}", "--wait", "1m"];
            await (
                listeners[0] == "PLAINTEXT"
                    ? QuorumText.Logctl(All("PLAINTEXT"), next).OutputAsync()
                    : _files.LogctlAsync(All("BROKER"), next)
            );
        }
    }

    private Task HealthyAsync() => _files.LogctlAsync(All("BROKER"), "health", "--wait", "1m", "--disk-full", "100");

    private string[] Discovering(string listener) =>
        [$"controller.quorum.bootstrap.servers={All(listener)}", "controller.quorum.auto.join.enable=true"];

    /// <param name="listeners">Nodes dial the first for brokers, and the second for controllers.</param>
    private string[] SettingsOf(MixedNode node, string[] listeners, string[] more) =>
        [
            $"node.id={node.Id}",
            "process.roles=broker,controller",
            $"log.dirs={node.DataDirectory}",
            $"listeners={string.Join(',', listeners.Select(name => $"{name}://127.0.0.1:{PortOf(node.Id, name)}"))}",
            $"inter.broker.listener.name={listeners[0]}",
            $"controller.listener.names={string.Join(',', listeners.Where(name => name.Contains("CONTROLLER")))}",
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,OLDCONTROLLER:PLAINTEXT,BROKER:SSL,CONTROLLER:SSL,CLIENT:SASL_SSL",
            "sasl.enabled.mechanisms=SCRAM-SHA-512",
            "listener.name.client.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;",
            "default.replication.factor=3",
            "min.insync.replicas=2",
            "offsets.topic.num.partitions=3",
            "group.initial.rebalance.delay.ms=0",
            .. _files.SettingsOf(1, "ssl.", "listener.name."),
            .. more,
        ];

    private string All(string listener) => string.Join(',', _nodes.Select(node => $"127.0.0.1:{PortOf(node.Id, listener)}"));

    private int PortOf(int node, string listener) =>
        _ports.TryGetValue((node, listener), out var port) ? port : _ports[(node, listener)] = BrokerProcess.FreePort();

    public async Task DisposeAsync()
    {
        foreach (var node in _nodes)
            await node.DisposeAsync();
        Directory.Delete(_directory, recursive: true);
    }
}
