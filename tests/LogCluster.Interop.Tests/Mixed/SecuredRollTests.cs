using Confluent.Kafka;
using LogCluster.Interop.Groups;
using LogCluster.Interop.Nodes;
using LogCluster.Interop.Transactions;

namespace LogCluster.Interop.Mixed;

/// <summary>
/// Secured clusters whose nodes restart one by one under an application. The steps are those of docs/security/authentication.md.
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
    private bool _hasStaticVoters;

    public SecuredRollTests()
    {
        _nodes = [.. Enumerable.Range(1, 3).Select(id => new MixedNode(id, PortOf(id, "PLAINTEXT"), Path.Combine(_directory, $"{id}")))];
        _files = new SecurityFiles(Path.Combine(_directory, "files"));
    }

    private string[] Authorizer => _files.SettingsOf(1, "authorizer.", "super.");

    public Task InitializeAsync() => SecurityFiles.CreateAsync(Path.Combine(_directory, "files"));

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    [Trait("Category", "Long")]
    public async Task Three_nodes_are_rolled_from_plain_text_to_TLS_SCRAM_and_ACLs_under_load(bool hasStaticVoters)
    {
        _hasStaticVoters = hasStaticVoters;
        foreach (var node in _nodes)
            await node.ConfigureAsync(SettingsOf(node, Plain, QuorumOn("OLDCONTROLLER")));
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
        await FormatAsync(kafkaHome: null);

        static NodeProgram ProgramOf(MixedNode node) => node.Id == 1 ? NodeProgram.Kafka : NodeProgram.LogCluster;
        await Task.WhenAll(_nodes.Select(node => node.StartAsync(ProgramOf(node))));
        await _files.LogctlAsync(All("BROKER"), "topics", "create", MixedCluster.Topic, "--partitions", $"{MixedCluster.Partitions}");
        await _files.ApplyUserAsync(All("BROKER"), Allowed);
        await HealthyAsync();
        StockClient.UseLogin(All("CLIENT"), _files.UserLogin);
        await MixedCluster.LeadersReadyAsync(All("CLIENT"));
        await using var application = new RunningApplication(All("CLIENT")) { MixedNodes = _nodes };
        foreach (var node in _nodes[1..])
        {
            await node.StopAsync();
            await node.StartAsync(NodeProgram.LogCluster);
            await HealthyAsync();
        }

        await application.CompleteAsync();
        await AssertOtherTopicIsDeniedAsync();
    }

    [FormerKafkaFact]
    [Trait("Category", "Long")]
    public Task A_secured_cluster_of_Kafka_4_3_is_taken_over_and_given_back() => TakeOverAsync(FormerKafkaFactAttribute.Home);

    [KafkaStreamsFact]
    [Trait("Category", "Long")]
    public Task A_secured_cluster_of_Kafka_4_4_is_taken_over_and_given_back() => TakeOverAsync(kafkaHome: null);

    /// <summary>With Kafka's default feature levels, under transactions and groups of all four kinds.</summary>
    private async Task TakeOverAsync(string? kafkaHome)
    {
        await FormatAsync(kafkaHome);
        await Task.WhenAll(_nodes.Select(node => node.StartAsync(NodeProgram.Kafka)));
        var clients = All("CLIENT");
        await _files.LogctlAsync(All("BROKER"), "topics", "create", MixedCluster.Topic, "--partitions", $"{MixedCluster.Partitions}");
        await _files.ApplyUserAsync(All("BROKER"), "topic/*", "group/*", "transactional-id/*");
        await _files.LogctlAsync(All("BROKER"), "migrate", "check");
        StockClient.UseLogin(clients, _files.UserLogin);
        await MixedCluster.LeadersReadyAsync(clients);
        await using var application = new RunningApplication(clients, GroupProtocol.Classic, GroupProtocol.Consumer)
        {
            MixedNodes = _nodes,
        };
        await using var transactions = await StrictProducer.StartAsync(clients);
        await using var queue = await QueueApplication.StartAsync(clients, hasDeadLetters: kafkaHome is null);

        // A Kafka coordinator terminates Streams when a slow failover outlasts the default transaction timeout (KAFKA-20785).
        await using var streams = new WordCount(clients, "streams", [.. _files.JavaUserLogin, "transaction.timeout.ms=60000"]);
        await streams.PrepareAsync();
        streams.Start(1);
        using var producer = StockClient.Producer(clients, idempotent: true);
        var jobs = new List<string>();
        await WorkAsync();
        foreach (var program in new[] { NodeProgram.LogCluster, NodeProgram.Kafka })
        {
            foreach (var node in _nodes)
            {
                await node.StopAsync();
                await node.StartAsync(program);
                await _files.LogctlAsync(All("BROKER"), "health", "--before-stop", $"{(node.Id % _nodes.Length) + 1}", "--wait", "2m");
                await WorkAsync();
            }
        }

        await streams.CompleteAsync();
        await transactions.CompleteAsync();
        await application.CompleteAsync();
        // Kafka 4.3 has no dead letters, so only the accepted records can be followed there.
        var letters = kafkaHome is null ? await queue.DrainAsync(clients, jobs, Wait.DefaultTimeout) : [];
        Assert.Empty(
            QueueApplication.Violations(
                jobs.Where(job => kafkaHome is null || QueueApplication.OutcomeOf(job) == Acknowledgement.Accept),
                queue.Seen,
                letters,
                isOrdered: false
            )
        );

        async Task WorkAsync()
        {
            jobs.AddRange(Enumerable.Range(jobs.Count, 100).Select(number => $"{number}"));
            await Task.WhenAll(jobs[^100..].Select(job => producer.ProduceAsync(QueueApplication.Topic, new() { Value = job })));
            await Wait.UntilAsync(() => queue.Seen.Any(seen => seen.Record.Value == jobs[^1]), timeout: Wait.LongTimeout);
            await streams.RunUntilAsync(WordCount.Alone);
        }
    }

    private async Task AssertOtherTopicIsDeniedAsync()
    {
        using var producer = StockClient.Producer(All("CLIENT"));
        var denial = await Assert.ThrowsAsync<ProduceException<string?, string>>(() =>
            producer.ProduceAsync("other", new() { Value = "x" })
        );
        Assert.Equal(ErrorCode.TopicAuthorizationFailed, denial.Error.Code);
    }

    private async Task FormatAsync(string? kafkaHome)
    {
        foreach (var node in _nodes)
        {
            node.KafkaHome = kafkaHome;
            await node.ConfigureAsync(SettingsOf(node, Secured, [VotersOn("CONTROLLER"), .. Authorizer]));
            await node.FormatAsync(BrokerCluster.ClusterId);
        }
    }

    private async Task RollAsync(string[] listeners, params string[] more)
    {
        foreach (var node in _nodes)
        {
            await node.StopAsync();
            await node.ConfigureAsync(SettingsOf(node, listeners, [.. QuorumOn(listeners[1]), .. more]));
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

    private string[] QuorumOn(string listener) =>
        _hasStaticVoters
            ? [VotersOn(listener), $"logcluster.cluster.id={BrokerCluster.ClusterId}"]
            : [$"controller.quorum.bootstrap.servers={All(listener)}", "controller.quorum.auto.join.enable=true"];

    private string VotersOn(string listener) =>
        $"controller.quorum.voters={string.Join(',', _nodes.Select(node => $"{node.Id}@127.0.0.1:{PortOf(node.Id, listener)}"))}";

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
        _ports.TryGetValue((node, listener), out var port) ? port : _ports[(node, listener)] = Ports.Free();

    public async Task DisposeAsync()
    {
        foreach (var node in _nodes)
            await node.DisposeAsync();
        Directory.Delete(_directory, recursive: true);
    }
}
