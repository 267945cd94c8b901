namespace LogCluster.Interop.Kubernetes;

/// <summary>The production values of the chart, its racks, its scheduled rebalance and its metrics user, without Kubernetes.</summary>
public sealed class ProductionValuesTests
{
    private const string MetricsAcl = """{\"operations\":[\"describe\"],\"resource\":\"group/*\"}""";

    private static readonly string[] Production = ["-f", Path.Combine(Helm.Chart, "values-production.yaml")];

    [HelmFact]
    public async Task The_production_values_enable_zones_security_alerts_and_a_throttled_rebalance()
    {
        var manifest = string.Join(' ', (await Helm.TemplateAsync(Production)).Split('\n').Select(line => line.Trim()));
        string[] expected =
        [
            "whenUnsatisfiable: DoNotSchedule",
            "LOGCLUSTER_BROKER_RACK",
            "SECURE:SASL_SSL",
            "authorizer.class.name=",
            "password: {name: mine-user-prometheus, key: password}",
            MetricsAcl,
            "kind: PrometheusRule",
            "- logctl - rebalance - --threshold - \"20\" - --throttle - 50MB - --execute",
        ];
        Assert.All(expected, text => Assert.Contains(text, manifest, StringComparison.Ordinal));
    }

    [HelmFact]
    public async Task The_metrics_user_closes_no_resource_while_a_cluster_is_being_secured() =>
        Assert.DoesNotContain(
            MetricsAcl,
            await Helm.TemplateAsync([.. Production, "--set", @"config.allow\.everyone\.if\.no\.acl\.found=true"]),
            StringComparison.Ordinal
        );

    [HelmFact]
    public async Task A_stopped_cluster_is_not_rebalanced() =>
        Assert.Contains("suspend: true", await Helm.TemplateAsync([.. Production, "--set", "stopped=true"]), StringComparison.Ordinal);

    [HelmTheory]
    [InlineData("1.31.0")]
    [InlineData("1.34.2-eks-1")]
    public async Task Racks_that_would_be_empty_fail_to_render(string version)
    {
        var (exitCode, _, errors) = await Helm.Run("template", "mine", Helm.Chart, "--kube-version", version).TryAsync();
        Assert.NotEqual(0, exitCode);
        Assert.Contains("set topologySpread.racks=false", errors, StringComparison.Ordinal);
    }

    [HelmTheory]
    [InlineData("1.35.0-gke.1", "topologySpread.racks=auto", true)]
    [InlineData("1.33.0", "topologySpread.racks=true", true)]
    [InlineData("1.31.0", "replicas=1", true)]
    [InlineData("1.31.0", "topologySpread.racks=false", false)]
    [InlineData("1.31.0", "topologySpread.key=kubernetes.io/hostname", false)]
    public async Task Other_choices_of_racks_render(string version, string value, bool readsLabel)
    {
        var manifest = await Helm.TemplateAsync("--kube-version", version, "--set", value);
        Assert.Equal(readsLabel, manifest.Contains("LOGCLUSTER_BROKER_RACK", StringComparison.Ordinal));
    }
}
