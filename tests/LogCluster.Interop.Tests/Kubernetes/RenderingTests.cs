namespace LogCluster.Interop.Kubernetes;

/// <summary>The chart as Argo CD and kustomize render it: without a cluster, and each time as the first revision.</summary>
public sealed class RenderingTests
{
    internal const string ParentChart = """
        apiVersion: v2
        name: shop
        version: 1.0.0
        dependencies:
          - {name: logcluster, version: ">=0.0.0-0", alias: events}
          - {name: logcluster, version: ">=0.0.0-0", alias: audit, condition: audit.enabled}
        """;

    internal const string Everything =
        ChartTests.Secured
        + ",tls.issuer.name=company,users[0].secret=shop,topics[0].name=orders,controllers.replicas=3,serviceAccount.create=true,"
        + "networkPolicy.enabled=true,metrics.serviceMonitor=true,metrics.prometheusRule=true,metrics.dashboard=true,"
        + "metrics.user=shop,rebalance.schedule=@daily,"
        + "listeners[1].name=out,listeners[1].port=9094,listeners[1].type=nodePort,listeners[1].nodePort=32100,"
        + ChartTests.Exposed;

    internal const string Stopped =
        "stopped=true,shellImage=busybox,recoverQuorum.from=0,recoverQuorum.fromSucceeded=true,recoverQuorum.followers={1,2}";
    private const string Digest = "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";

    [HelmTheory]
    [InlineData(Everything)]
    [InlineData(Stopped)]
    public async Task Two_renderings_are_equal_and_have_no_hook_and_no_name_twice(string values)
    {
        var objects = await RenderAsync(values);
        Assert.Equal(objects, await RenderAsync(values));
        Assert.Distinct(objects.Select(one => (one.Kind, one.Name)));
        Assert.All(objects, one => Assert.DoesNotContain("helm.sh/hook", one.Text, StringComparison.Ordinal));
    }

    [HelmTheory]
    [InlineData("stopped=true,recoverQuorum.inspect=null,recoverQuorum.from=0", "0")]
    [InlineData("stopped=true,controllers.replicas=3,recoverQuorum.from=100", "100")]
    [InlineData(Stopped, "1 2")]
    public async Task A_recovery_has_jobs_for_the_chosen_controller_or_for_its_followers(string values, string ids)
    {
        var jobs = (await RenderAsync(values)).Where(one => one.Name.StartsWith("mine-recover-", StringComparison.Ordinal));
        Assert.Equal(ids.Split(' '), jobs.Select(job => job.Name.Split('-')[2]));
    }

    [HelmTheory]
    [InlineData("image.tag=next")]
    [InlineData("topics[0].partitions=2")]
    [InlineData("commonLabels.team=shop")]
    public async Task A_change_gives_each_job_another_name(string change)
    {
        var jobs = (await RenderAsync(Everything)).Concat(await RenderAsync($"{Everything},{change}")).Where(one => one.Kind == "Job");
        Assert.Equal(10, jobs.Select(job => job.Name).Distinct(StringComparer.Ordinal).Count());
    }

    [HelmTheory]
    [InlineData(Everything)]
    [InlineData(Stopped)]
    [InlineData(ChartTests.Secured + ",hooks=true")]
    public async Task Each_object_has_the_name_the_namespace_and_the_common_labels_and_annotations(string values)
    {
        var longest = new string('n', 40);
        foreach (var one in await RenderAsync($"{values},fullnameOverride={longest},commonLabels.team=red,commonAnnotations.owner=ann"))
        {
            Assert.Matches($"^{longest}.{{0,23}}$", one.Name);
            Assert.Contains("\n  namespace: \"shop\"\n", one.Text, StringComparison.Ordinal);
            Assert.DoesNotMatch(@"\bmine\b", one.Text);
            var count = one.Kind is "Job" or "CronJob" or "StatefulSet" ? 2 : 1;
            Assert.Equal((count, count), (one.Text.AsSpan().Count("team: red"), one.Text.AsSpan().Count("owner: ann")));
        }
    }

    [HelmTheory]
    [InlineData("image.tag=1.2.3,image.digest=" + Digest, ":1.2.3@" + Digest)]
    [InlineData("serviceAccount.create=false,serviceAccount.name=own", "serviceAccountName: own")]
    [InlineData("envFrom[0].secretRef.name=extra", "secretRef:")]
    [InlineData("extraVolumes[0].name=extra,extraVolumes[0].secret.secretName=keys", "secretName: keys")]
    [InlineData("extraVolumeMounts[0].name=extra,extraVolumeMounts[0].mountPath=/keys", "mountPath: /keys")]
    public async Task A_value_reaches_nodes_and_jobs(string values, string expected) =>
        Assert.All((await RenderAsync($"{Everything},{values}")).Where(one => one.Kind is "Job" or "CronJob" or "StatefulSet"), one =>
            Assert.Contains(expected, one.Text, StringComparison.Ordinal)
        );

    [HelmTheory]
    [InlineData("persistence.enabled=false", "emptyDir", "volumeClaimTemplates")]
    [InlineData("replicas=1,persistence.existingClaim=own", "claimName: own", "volumeClaimTemplates")]
    [InlineData("livenessProbe=null,startupProbe.tcpSocket.port=http", "startupProbe", "livenessProbe")]
    [InlineData("readinessProbe.periodSeconds=7", "periodSeconds: 7", "periodSeconds: 2")]
    [InlineData("stopped=true", " replicas: 0", " replicas: 3")]
    public async Task A_value_replaces_a_part_of_the_nodes(string values, string expected, string absent)
    {
        var nodes = (await RenderAsync(values)).Single(one => one.Kind == "StatefulSet").Text;
        Assert.Contains(expected, nodes, StringComparison.Ordinal);
        Assert.DoesNotContain(absent, nodes, StringComparison.Ordinal);
    }

    [HelmTheory]
    [InlineData("global.team=red", "mine-audit mine-events")]
    [InlineData("audit.enabled=false", "mine-events")]
    public async Task Subcharts_have_names_and_selectors_of_their_own(string values, string names)
    {
        var parent = Directory.CreateTempSubdirectory("logcluster-parent-");
        await File.WriteAllTextAsync(Path.Combine(parent.FullName, "Chart.yaml"), ParentChart);
        await new Tool("cp", "-r", Helm.Chart, parent.CreateSubdirectory("charts").FullName).RunAsync();
        var sets = (await RenderAsync(values, parent.FullName)).FindAll(one => one.Kind == "StatefulSet");
        parent.Delete(recursive: true);
        Assert.Equal(names.Split(' '), sets.Select(set => set.Name));
        Assert.All(sets, set => Assert.DoesNotContain("instance: mine\n", set.Text, StringComparison.Ordinal));
    }

    [HelmTheory]
    [InlineData("console.enabled=true", "127.0.0.1", 0)]
    [InlineData("console.enabled=true,console.service=NodePort," + ChartTests.Exposed, "0.0.0.0", 1)]
    [InlineData("console.enabled=true,console.tls=true,tls.secret=own", "https://127.0.0.1", 0)]
    [InlineData(Everything + ",console.enabled=true,console.service=NodePort", "https://0.0.0.0", 1)]
    [InlineData(Everything + ",console.enabled=true,console.service=NodePort,console.tls=false", "0.0.0.0", 1)]
    public async Task The_console_leaves_loopback_only_for_a_Service(string values, string host, int services)
    {
        var objects = await RenderAsync(values);
        Assert.Contains(objects, one => one.Text.Contains($"logcluster.console.listener={host}:9292", StringComparison.Ordinal));
        Assert.Equal(services, objects.Count(one => one.Name == "mine-console"));
    }

    [HelmTheory]
    [InlineData("", @"mine-rocketmq\.[a-z]+\.svc:9876")]
    [InlineData(",rocketmq.service=LoadBalancer,rocketmq.address=mq:1," + ChartTests.Exposed, "mq:1")]
    public async Task RocketMQ_routes_name_its_Service(string values, string address)
    {
        var objects = await RenderAsync($"rocketmq.listener=internal,networkPolicy.enabled=true{values}");
        var settings = objects.First(one => one.Text.Contains("rocketmq.listeners=INTERNAL://:9876", StringComparison.Ordinal));
        Assert.Matches($"rocketmq.advertised.address={address}", settings.Text);
        Assert.Contains("rocketmq.grpc.listeners=INTERNAL://:9886", settings.Text, StringComparison.Ordinal);
        foreach (var port in new[] { "port: 9876", "port: 9886" })
        {
            Assert.Contains(port, objects.Single(one => one.Name == "mine-rocketmq").Text, StringComparison.Ordinal);
            Assert.Contains(port, objects.Single(one => one.Kind == "NetworkPolicy").Text, StringComparison.Ordinal);
        }
    }

    [HelmFact]
    public async Task The_ServiceMonitor_authenticates_as_the_metrics_user()
    {
        var objects = await RenderAsync(
            "listeners[0].name=internal,listeners[0].port=9092,listeners[0].type=internal,listeners[0].authentication=scram,"
                + "security.betweenNodes=tls,hooks=true,users[0].name=prom,users[0].secret=scraper,"
                + "metrics.serviceMonitor=true,metrics.user=prom"
        );
        var monitor = objects.Single(one => one.Kind == "ServiceMonitor");
        Assert.Contains("password: {name: scraper, key: password}", monitor.Text, StringComparison.Ordinal);
    }

    [HelmFact]
    public async Task The_RabbitMQ_metrics_are_scraped_but_not_exposed_with_AMQP()
    {
        var objects = await RenderAsync("amqp.listener=internal,metrics.rabbitmq=true,metrics.serviceMonitor=true");
        Assert.Contains(objects, one => one.Text.Contains("amqp.prometheus.listener=:15692", StringComparison.Ordinal));
        Assert.Equal(
            "mine-metrics",
            objects.Single(one => one.Kind == "Service" && one.Text.Contains("port: 15692", StringComparison.Ordinal)).Name
        );
        Assert.Contains("port: prometheus", objects.Single(one => one.Kind == "ServiceMonitor").Text, StringComparison.Ordinal);
    }

    [HelmTheory]
    [InlineData("false", 5672, "0.0.0.0:15672")]
    [InlineData("true", 5671, "https://0.0.0.0:15671")]
    public async Task AMQP_takes_the_TLS_of_its_listener_and_passes_the_network_policy(string tls, int port, string management)
    {
        var objects = await RenderAsync(
            $"listeners[0].name=apps,listeners[0].port=9092,listeners[0].type=internal,listeners[0].tls={tls},"
                + "tls.secret=own,amqp.listener=apps,amqp.management=true,networkPolicy.enabled=true"
        );
        Assert.Contains(objects, one => one.Text.Contains($"amqp.listeners=APPS://:{port}", StringComparison.Ordinal));
        Assert.Contains(objects, one => one.Text.Contains($"amqp.management.listener={management}", StringComparison.Ordinal));
        Assert.Contains($"port: {port}", objects.Single(one => one.Name == "mine-amqp").Text, StringComparison.Ordinal);
        Assert.Contains($"port: 1{port}", objects.Single(one => one.Kind == "NetworkPolicy").Text, StringComparison.Ordinal);
    }

    [HelmFact]
    public async Task The_schema_registry_has_a_service_and_passes_the_network_policy()
    {
        var objects = await RenderAsync("schemaRegistry.enabled=true,schemaRegistry.tls=true,tls.secret=own,networkPolicy.enabled=true");
        Assert.Contains(objects, one => one.Text.Contains("schema.registry.listener=https://0.0.0.0:8081", StringComparison.Ordinal));
        Assert.Contains("port: 8081", objects.Single(one => one.Name == "mine-schemas").Text, StringComparison.Ordinal);
        Assert.Contains("port: 8081", objects.Single(one => one.Kind == "NetworkPolicy").Text, StringComparison.Ordinal);
    }

    [HelmFact]
    public async Task The_certificate_of_an_issuer_names_the_console_and_keeps_the_key_by_which_nodes_know_each_other()
    {
        var objects = await RenderAsync(Everything + ",console.enabled=true,console.service=NodePort,console.hosts={logs.example}");
        var certificate = objects.Single(one => one.Kind == "Certificate").Text;
        Assert.Contains("\"mine-console.shop\",\"logs.example\"", certificate, StringComparison.Ordinal);
        Assert.Contains("rotationPolicy: Never", certificate, StringComparison.Ordinal);
        Assert.Contains(objects, one => one.Text.Contains("logcluster.ssl.nodes.share.key=true", StringComparison.Ordinal));
    }

    [HelmFact]
    public async Task The_console_gets_its_name_its_mode_and_its_provider()
    {
        var objects = await RenderAsync(
            "console.enabled=true,console.name=eu,console.readOnly=true,console.oidcIssuer=https://id.example,console.oidcSecret=sso"
        );
        string[] expected =
        [
            "console.name=eu",
            "console.read.only=true",
            "oidc.issuer=https://id.example",
            "oidc.client.id=logcluster",
            "\"sso\", key: clientSecret",
        ];
        Assert.All(expected, text => Assert.Contains(objects, one => one.Text.Contains(text, StringComparison.Ordinal)));
    }

    [HelmFact]
    public async Task A_gateway_has_one_Service_and_one_name()
    {
        var objects = await RenderAsync(
            Everything
                + ",listeners[2].name=one,listeners[2].port=9095,listeners[2].type=loadBalancer,"
                + "listeners[2].host=kafka.example,listeners[2].tls=true,listeners[2].gateway=true"
        );
        Assert.Single(objects, one => one.Name.StartsWith("mine-one", StringComparison.Ordinal));
        Assert.Equal(1, objects.Single(one => one.Kind == "Certificate").Text.AsSpan().Count("kafka.example"));
        string[] expected = ["ONE://kafka.example:9095", "logcluster.gateway.listeners=ONE,PORTFORWARD"];
        Assert.All(expected, text => Assert.Contains(objects, one => one.Text.Contains(text, StringComparison.Ordinal)));
    }

    [HelmFact]
    public async Task The_gateway_for_a_forwarded_port_is_on_loopback_and_has_the_logins_of_the_clients()
    {
        var objects = await RenderAsync(Everything + @",config.listener\.name\.inside\.ssl\.client\.auth=required");
        string[] expected =
        [
            "PORTFORWARD://127.0.0.1:9192",
            "PORTFORWARD:SASL_SSL",
            "listener.name.portforward.sasl.enabled.mechanisms=SCRAM",
            "listener.name.portforward.ssl.client.auth=required",
        ];
        Assert.All(expected, text => Assert.Contains(objects, one => one.Text.Contains(text, StringComparison.Ordinal)));
        Assert.DoesNotContain(await RenderAsync("portForward.port=0"), one =>
            one.Text.Contains("gateway.listeners", StringComparison.Ordinal)
        );
    }

    private static async Task<List<(string Kind, string Name, string Text)>> RenderAsync(string values, string? chart = null)
    {
        var manifest = await Helm.Run("template", "mine", chart ?? Helm.Chart, "--namespace", "shop", "--set", values).OutputAsync();
        return [.. manifest.Split("\n---\n").Select(text => (Field(text, "\nkind: "), Field(text, "\n  name: "), text))];

        static string Field(string text, string start) => text.Split(start)[1].Split('\n')[0];
    }
}
