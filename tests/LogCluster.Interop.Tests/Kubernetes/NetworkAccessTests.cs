namespace LogCluster.Interop.Kubernetes;

/// <summary>The sources that a rendered chart admits to each port, and the exposures that it rejects.</summary>
public sealed class NetworkAccessTests
{
    private const string Internal = "listeners[0].name=inside,listeners[0].port=9092,listeners[0].type=internal,";
    private const string External = Internal + "listeners[1].name=out,listeners[1].port=9094,";
    private const string NodePort = External + "listeners[1].type=nodePort,listeners[1].nodePort=32100";
    private const string Authenticated = ",listeners[1].authentication=scram,security.betweenNodes=tls";

    [HelmFact]
    public async Task By_default_only_the_namespace_reaches_the_client_ports_and_only_the_release_reaches_the_others()
    {
        var rules = await RulesAsync("replicas=3");
        Assert.Equal(
            [
                "from: [{podSelector: {matchLabels: {app.kubernetes.io/instance: mine}}}]",
                "ports: - {port: 9464} - {port: 9092} from: - podSelector: {}",
            ],
            rules
        );
    }

    [HelmTheory]
    [InlineData("{shop,4711}", """{key: kubernetes.io/metadata.name, operator: In, values: ["shop","4711"]}]}""")]
    [InlineData("{*}", "- podSelector: {} - namespaceSelector: {}")]
    public async Task One_value_admits_further_namespaces(string namespaces, string peers) =>
        Assert.EndsWith(peers, (await RulesAsync($"networkPolicy.namespaces={namespaces}"))[1], StringComparison.Ordinal);

    [HelmFact]
    public async Task An_external_listener_admits_every_source_unless_it_is_restricted()
    {
        Assert.Equal("ports: - port: 9094", (await RulesAsync(NodePort + Authenticated))[2]);
        var restricted = await RulesAsync(NodePort + Authenticated + ",networkPolicy.from[0].ipBlock.cidr=10.0.0.0/8");
        Assert.EndsWith("- {port: 9094} from: - ipBlock: cidr: 10.0.0.0/8", restricted[^1], StringComparison.Ordinal);
    }

    [HelmTheory]
    [InlineData("replicas=3", false)]
    [InlineData("networkPolicy.enabled=true", false)]
    [InlineData("networkPolicy.enabled=false", true)]
    [InlineData("networkPolicy.namespaces={shop}", true)]
    [InlineData("networkPolicy.from[0].ipBlock.cidr=10.0.0.0/8", true)]
    public async Task An_upgrade_renders_only_after_a_choice(string values, bool renders)
    {
        var (exitCode, _, errors) = await Helm.Run("template", "mine", Helm.Chart, "--is-upgrade", "--set", values).TryAsync();
        Assert.Equal(renders, exitCode == 0);
        Assert.Equal(!renders, errors.Contains("networkPolicy.namespaces=", StringComparison.Ordinal));
    }

    [HelmTheory]
    [InlineData(NodePort, "Listener out")]
    [InlineData(External + "listeners[1].type=loadBalancer,listeners[1].host=k{id}.example.com", "Listener out")]
    [InlineData(External + "listeners[1].type=ingress,listeners[1].host=k.example.com", "Listener out")]
    [InlineData(NodePort + Authenticated + ",amqp.listener=inside,amqp.service=LoadBalancer", "AMQP")]
    [InlineData("rocketmq.listener=internal,rocketmq.service=NodePort,rocketmq.address=mq:1", "RocketMQ")]
    [InlineData("console.enabled=true,console.service=LoadBalancer", "The console")]
    [InlineData("console.enabled=true,console.service=ClusterIP,console.hosts={logs.example.com}", "The console")]
    public async Task An_exposure_without_authentication_must_be_accepted(string values, string title)
    {
        var (exitCode, _, errors) = await Helm.Run("template", "mine", Helm.Chart, "--set", $"hooks=true,{values}").TryAsync();
        Assert.NotEqual(0, exitCode);
        Assert.Contains($"{title} would be reachable from outside", errors, StringComparison.Ordinal);
        Assert.Equal(3, (await RulesAsync($"{ChartTests.Exposed},{values}")).Length);
    }

    /// <summary>Returns the ingress rules of the policy, each on one line.</summary>
    private static async Task<string[]> RulesAsync(string values)
    {
        var policy = await Helm.TemplateAsync("--show-only", "templates/networkPolicy.yaml", "--set", values);
        return
        [
            .. policy.Split("\n    - ").Skip(1).Select(rule => string.Join(' ', rule.Split('\n', StringSplitOptions.TrimEntries)).Trim()),
        ];
    }
}
