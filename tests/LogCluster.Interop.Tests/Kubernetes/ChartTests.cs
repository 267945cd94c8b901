namespace LogCluster.Interop.Kubernetes;

/// <summary>What the chart makes of its values, without a Kubernetes.</summary>
public sealed class ChartTests
{
    internal const string Secured =
        "security.betweenNodes=tls,security.acls=true,users[0].name=shop,listeners[0].name=inside,listeners[0].port=9092,"
        + "listeners[0].type=internal,listeners[0].tls=true,listeners[0].authentication=scram";

    internal const string Exposed = "security.exposeWithoutAuthentication=true";

    [HelmFact]
    public async Task The_chart_has_no_fault_that_helm_lint_knows() => await Helm.Run("lint", "--strict", Helm.Chart).RunAsync();

    [HelmTheory]
    [InlineData("replicas=many", "/replicas")]
    [InlineData("security.acls=true", "requires security.betweenNodes=tls")]
    [InlineData("config.ssl\\.key\\.password=x", "would be exposed in a ConfigMap")]
    [InlineData("config.logcluster\\.otlp\\.endpoint=https://a:b@host", "would be exposed in a ConfigMap")]
    [InlineData(@"config.rsm\.config\.storage\.aws\.secret\.access\.key=x", "would be exposed in a ConfigMap")]
    [InlineData("bucket.url=s3://id:a/b@old", "would be exposed in a ConfigMap")]
    [InlineData("backup.url=azure://shop/safe?sp=r&sig=a", "would be exposed in a ConfigMap")]
    [InlineData("bucket.secret=keys", "requires bucket.url")]
    [InlineData("bucket.name=old", "/bucket")]
    [InlineData("rebalance.schedule=nightly", "/rebalance/schedule")]
    [InlineData("rebalance.throttle=0MB", "/rebalance/throttle")]
    [InlineData(Secured + ",metrics.serviceMonitor=true,metrics.prometheusRule=true", "consumer alerts would never fire")]
    [InlineData(Secured + ",security.acls=false,security.betweenNodes=plain", "would stay open")]
    [InlineData(Secured + ",tls.secret=own", "requires tls.subject")]
    [InlineData("hooks=auto,security.betweenNodes=tls", "Set tls.secret or tls.issuer")]
    [InlineData("hooks=auto,users[0].name=shop", "a new password for shop")]
    [InlineData("image.digest=latest", "/image/digest")]
    [InlineData("persistence.existingClaim=own", "a single node")]
    [InlineData("persistence.enabled=false,stopped=true", "would delete all data")]
    [InlineData("shellImage=busybox", "require stopped=true")]
    [InlineData("recoverQuorum.from=0", "require stopped=true")]
    [InlineData("stopped=true,recoverQuorum.from=3", "The node ids are 0, 1, 2")]
    [InlineData("stopped=true,recoverQuorum.followers={1}", "'from' required")]
    [InlineData("stopped=true,recoverQuorum.from=0,recoverQuorum.inspect={0}", "both inspect")]
    [InlineData("stopped=true,recoverQuorum.from=0,controllers.replicas=3", "not a controller")]
    [InlineData("stopped=true,recoverQuorum.from=5,replicas=6", "not a controller")]
    [InlineData("hooks=false,stopped=true,recoverQuorum.from=0,recoverQuorum.followers={1}", "from alone")]
    [InlineData("hooks=true,stopped=true,recoverQuorum.from=0,recoverQuorum.followers={0,1}", "is the recovery source")]
    [InlineData("portForward.port=9092", "the listener portforward")]
    [InlineData("portForward.port=9464", "/portForward/port")]
    [InlineData("replica=5", "replica")]
    [InlineData("controllers.replicas=2", "/controllers/replicas")]
    [InlineData("persistence.size=big", "/persistence/size")]
    [InlineData("listeners[0].name=a,listeners[0].port=1,listeners[0].type=internal", "/listeners/0/name")]
    [InlineData("listeners[0].name=out,listeners[0].port=9092,listeners[0].type=nodePort", "nodePort")]
    [InlineData(
        "listeners[0].name=out,listeners[0].port=9092,listeners[0].type=loadBalancer,listeners[0].host=one.example.com",
        "/listeners/0/host"
    )]
    [InlineData(
        "listeners[0].name=out,listeners[0].port=9094,listeners[0].type=nodePort,listeners[0].nodePort=32100",
        "a listener of type internal"
    )]
    [InlineData("config.min\\.insync\\.replicas=5", "min.insync.replicas=5 exceeds the node count")]
    [InlineData("resources.limits.memory=512m", "Use the unit Mi instead of m")]
    [InlineData("topics[0].name=wide,topics[0].replicas=5", "Topic wide has a replication factor of 5, but the node count is 3")]
    [InlineData("config.listeners=PLAINTEXT://:1", "manages the setting listeners")]
    [InlineData(@"config.metadata\.log\.dir=/tmp", "manages the setting metadata.log.dir")]
    [InlineData("config.log.retention.hours=72", "config.log is a map")]
    [InlineData(@"config.default\.replication\.factor=4", "exceeds the node count of 3")]
    [InlineData("listeners[0].name=http,listeners[0].port=9092,listeners[0].type=internal", "name http is reserved")]
    [InlineData("listeners[0].name=tls,listeners[0].port=9093,listeners[0].type=internal", "9093 for controllers")]
    [InlineData(
        "listeners[0].name=one,listeners[0].port=9094,listeners[0].type=nodePort,listeners[0].nodePort=32100,"
            + "listeners[1].name=two,listeners[1].port=9095,listeners[1].type=nodePort,listeners[1].nodePort=32103",
        "another listener uses 32103"
    )]
    public async Task A_wrong_value_is_rejected_by_name(string value, string mentioned)
    {
        var (exitCode, _, errors) = await Helm.Run("template", "mine", Helm.Chart, "--set", $"hooks=true,{value}").TryAsync();
        Assert.NotEqual(0, exitCode);
        Assert.Contains(mentioned, errors, StringComparison.Ordinal);
    }

    /// <summary>The node itself checks every file that the chart writes, as the chart's hook does.</summary>
    [HelmTheory]
    [InlineData("replicas=1")]
    [InlineData("replicas=7")]
    [InlineData(Secured)]
    [InlineData("security.betweenNodes=tlsPreferred,controllers.replicas=3")]
    [InlineData("persistence.restoreBackup=true")]
    [InlineData("controllers.replicas=3,bucket.url=s3://old/mine?endpoint=http://minio:9000&region=eu")]
    [InlineData("controllers.replicas=3")]
    [InlineData("networkPolicy.enabled=true,metrics.serviceMonitor=true,metrics.prometheusRule=true,metrics.dashboard=true")]
    [InlineData(
        "listeners[0].name=inside,listeners[0].port=9092,listeners[0].type=internal,"
            + "listeners[1].name=out,listeners[1].port=9094,listeners[1].type=nodePort,listeners[1].nodePort=32100"
    )]
    [InlineData(
        "listeners[0].name=inside,listeners[0].port=9092,listeners[0].type=internal,"
            + "listeners[1].name=out,listeners[1].port=9094,listeners[1].type=loadBalancer,listeners[1].host=k{id}.example.com"
    )]
    [InlineData(
        "listeners[0].name=inside,listeners[0].port=9092,listeners[0].type=internal,"
            + "listeners[1].name=out,listeners[1].port=9200,listeners[1].type=ingress,listeners[1].host=k.example.com"
    )]
    public async Task Every_node_gets_a_configuration_that_it_accepts(string values)
    {
        var manifest = await Helm.TemplateAsync("--show-only", "templates/configmap.yaml", "--set", $"{Exposed},{values}");
        var files = manifest
            .Split('\n')
            .SkipWhile(line => line != "data:")
            .Skip(1)
            .TakeWhile(line => !line.StartsWith("  topics.json", StringComparison.Ordinal));
        var nodes = new List<List<string>>();
        foreach (var line in files.Where(line => line.Length > 0))
        {
            if (line.EndsWith(".properties: |", StringComparison.Ordinal))
                nodes.Add([]);
            else if (line.Trim().Length > 0)
                nodes[^1].Add(line.Trim());
        }

        Assert.NotEmpty(nodes);
        var directory = Directory.CreateTempSubdirectory("logcluster-chart-").FullName;
        var file = Path.Combine(directory, "server.properties");
        if (manifest.Contains("/etc/logcluster-tls", StringComparison.Ordinal))
            await WriteCertificatesAsync(values, directory);
        foreach (var node in nodes)
        {
            await File.WriteAllLinesAsync(file, node.Select(line => line.Replace("/etc/logcluster-tls", directory)));
            var done = await Command.RunAsync(["config", "--config", file], ("NODE_IP", node == nodes[0] ? "fd00::1" : "10.0.0.1"));
            Assert.True(done.ExitCode == 0, $"{string.Join('\n', node)}\n{done.Errors}");
        }

        Directory.Delete(directory, recursive: true);
    }

    /// <summary>Writes the generated Secret of the nodes as Kubernetes would mount it.</summary>
    private static async Task WriteCertificatesAsync(string values, string directory)
    {
        var secrets = await Helm.TemplateAsync("--show-only", "templates/secrets.yaml", "--set", values);
        var data = secrets.Split('\n').Single(line => line.Contains("ca.crt: ", StringComparison.Ordinal)).Split('{', '}')[1];
        foreach (var entry in data.Split(", ").Select(entry => entry.Split(": ")))
            await File.WriteAllBytesAsync(Path.Combine(directory, entry[0]), Convert.FromBase64String(entry[1]));
    }

    [HelmTheory]
    [InlineData("podDisruptionBudget.enabled", "kind: PodDisruptionBudget")]
    [InlineData("networkPolicy.enabled", "kind: NetworkPolicy")]
    [InlineData("metrics.serviceMonitor", "kind: ServiceMonitor")]
    [InlineData("metrics.prometheusRule", "alert: LogClusterNoController")]
    [InlineData("metrics.dashboard", "grafana_dashboard: \"1\"")]
    public async Task A_switch_adds_an_object(string value, string added)
    {
        Assert.Contains(added, await Helm.TemplateAsync("--set", $"{value}=true"), StringComparison.Ordinal);
        Assert.DoesNotContain(added, await Helm.TemplateAsync("--set", $"{value}=false"), StringComparison.Ordinal);
    }

    [HelmTheory]
    [InlineData(0, 0)]
    [InlineData(3, 100)]
    public async Task A_backup_is_restored_from_the_first_controller_without_a_later_restart(int controllers, int first)
    {
        string[] values = ["--set", $"controllers.replicas={controllers}"];
        string[] restoring = [.. values, "--set", "persistence.restoreBackup=true"];
        Assert.Contains($"logcluster.restore.from.controller={first}\n", await Helm.TemplateAsync(restoring), StringComparison.Ordinal);
        Assert.DoesNotContain("logcluster.restore", await Helm.TemplateAsync(values), StringComparison.Ordinal);
        Assert.Equal(
            await Helm.TemplateAsync([.. values, "--show-only", "templates/nodes.yaml"]),
            await Helm.TemplateAsync([.. restoring, "--show-only", "templates/nodes.yaml"])
        );
    }

    [HelmFact]
    public async Task Every_check_of_the_configuration_also_runs_before_a_rollback()
    {
        var lines = (await Helm.TemplateAsync("--show-only", "templates/hooks.yaml", "--set", "controllers.replicas=3")).Split('\n');
        Assert.Equal(
            Enumerable.Repeat("helm.sh/hook: pre-install,pre-upgrade,pre-rollback", 3),
            lines.Select(line => line.Trim()).Where(line => line.StartsWith("helm.sh/hook:", StringComparison.Ordinal))
        );
    }

    [HelmFact]
    public async Task No_container_has_more_rights_than_it_needs()
    {
        var lines = (await Helm.TemplateAsync("--set", "controllers.replicas=3,topics[0].name=orders"))
            .Split('\n')
            .Select(line => line.Trim())
            .ToList();
        int Count(params string[] wanted) => lines.Count(wanted.Contains);
        var pods = Count("kind: StatefulSet", "kind: Job", "kind: Pod");
        Assert.Equal((pods, pods), (Count("runAsNonRoot: true"), Count("type: RuntimeDefault")));
        var containers = Count("imagePullPolicy: IfNotPresent");
        Assert.True(containers >= pods);
        Assert.Equal(
            (containers, containers, containers),
            (Count("allowPrivilegeEscalation: false"), Count("readOnlyRootFilesystem: true"), Count("capabilities: {drop: [ALL]}"))
        );
    }

    [HelmFact]
    public async Task A_value_of_the_config_cannot_change_another_line() =>
        Assert.Contains(
            @" some.key=a\nnode.id=7\\" + "\n",
            await Helm.TemplateAsync("--set-json", """config={"some.key": "a\nnode.id=7\\"}"""),
            StringComparison.Ordinal
        );

    [HelmFact]
    public async Task Helm_test_uses_the_address_of_applications() =>
        Assert.Contains(
            "- mine.shop.svc:9092",
            await Helm.TemplateAsync("--namespace", "shop", "--show-only", "templates/tests/records.yaml"),
            StringComparison.Ordinal
        );

    /// <summary>logctl waits an hour at most.</summary>
    [HelmFact]
    public async Task A_node_may_take_longer_to_stop_than_logctl_waits() =>
        Assert.Contains(
            "- \"3600\"",
            await Helm.TemplateAsync("--show-only", "templates/leaving.yaml", "--set", "terminationGracePeriodSeconds=7200"),
            StringComparison.Ordinal
        );

    /// <summary>Kubernetes adds both, so without them Argo CD always sees a difference.</summary>
    [HelmFact]
    public async Task The_template_of_a_claim_has_its_version_and_its_kind() =>
        Assert.Contains(
            "  volumeClaimTemplates:\n    - apiVersion: v1\n      kind: PersistentVolumeClaim\n",
            await Helm.TemplateAsync("--show-only", "templates/nodes.yaml"),
            StringComparison.Ordinal
        );

    /// <summary>Scaling must not restart the nodes that are there.</summary>
    [HelmFact]
    public async Task More_nodes_change_nothing_of_the_others()
    {
        static string Pod(string manifest) =>
            manifest[
                manifest.IndexOf("  template:", StringComparison.Ordinal)..manifest.IndexOf(
                    "  persistentVolumeClaimRetentionPolicy",
                    StringComparison.Ordinal
                )
            ];
        var three = await Helm.TemplateAsync("--show-only", "templates/nodes.yaml", "--set", "replicas=3");
        var five = await Helm.TemplateAsync("--show-only", "templates/nodes.yaml", "--set", "replicas=5");
        Assert.Equal(Pod(three), Pod(five));
    }

    [HelmFact]
    public async Task All_nodes_get_the_address_of_the_bucket_and_only_brokers_its_credentials()
    {
        var manifest = await Helm.TemplateAsync("--set", "replicas=2,controllers.replicas=3,bucket.url=s3://old/mine,bucket.secret=keys");
        var files = await Helm.TemplateAsync(
            "--show-only",
            "templates/configmap.yaml",
            "--set",
            "replicas=2,controllers.replicas=3,bucket.url=s3://old/mine"
        );
        Assert.Equal(5, files.Split('\n').Count(line => line.Trim() == "logcluster.remote.log.storage.url=s3://old/mine"));
        foreach (var key in (string[])["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"])
            Assert.Single(manifest.Split('\n'), line => line.Trim() == $"valueFrom: {{secretKeyRef: {{name: \"keys\", key: {key}}}}}");
    }

    [HelmFact]
    public async Task A_backup_needs_no_tiered_storage_and_its_key_stays_in_a_secret()
    {
        var manifest = await Helm.TemplateAsync(
            "--set",
            "backup.url=s3://safe/mine,backup.keepDays=30,backup.keySecret=safe,bucket.secret=keys"
        );
        string[] expected =
        [
            "logcluster.backup.url=s3://safe/mine",
            "logcluster.backup.retention.ms=2592000000",
            "{name: \"safe\", key: key}",
            "AWS_SECRET_ACCESS_KEY",
        ];
        Assert.All(expected, part => Assert.Contains(part, manifest, StringComparison.Ordinal));
        Assert.DoesNotContain("remote.log.storage.url", manifest, StringComparison.Ordinal);
    }

    [HelmTheory]
    [InlineData("bucket.url=azure://shop/old,backup.url=azure://shop/safe", "AZURE_STORAGE_CONNECTION_STRING")]
    [InlineData(
        "bucket.url=s3://old,backup.url=azure://shop/safe",
        "AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY AZURE_STORAGE_CONNECTION_STRING"
    )]
    public async Task Brokers_read_only_the_secret_keys_of_their_object_stores(string urls, string keys)
    {
        var lines = (await Helm.TemplateAsync("--set", $"{urls},bucket.secret=keys")).Split('\n');
        var read = lines.Select(line => line.Split("{name: \"keys\", key: ")).Where(parts => parts.Length == 2);
        Assert.Equal(keys, string.Join(' ', read.Select(parts => parts[1].TrimEnd('}'))));
    }

    [HelmFact]
    public async Task A_role_for_the_bucket_needs_no_secret()
    {
        var manifest = await Helm.TemplateAsync(
            "--set",
            @"bucket.url=s3://old,serviceAccount.create=true,serviceAccount.annotations.eks\.amazonaws\.com/role-arn=arn"
        );
        Assert.Contains("eks.amazonaws.com/role-arn: arn", manifest, StringComparison.Ordinal);
        Assert.Contains("serviceAccountName: mine", manifest, StringComparison.Ordinal);
        Assert.DoesNotContain("AWS_", manifest, StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_table_of_all_values_is_up_to_date() =>
        Assert.Equal(
            await File.ReadAllTextAsync(Path.Combine(Helm.Chart, "README.md")),
            await new Tool(Path.Combine(Repository.Root, "src/packaging/chart-values"), Helm.Chart).OutputAsync()
        );

    [HelmTheory]
    [InlineData("", "kind: Secret\ntype: kubernetes.io/tls", "kind: Certificate")]
    [InlineData(",tls.issuer.name=company", "kind: Certificate", "tls.key")]
    [InlineData(",tls.secret=own,tls.subject=CN\\=own,users[0].secret=shop", "secret: {name: own}", "kind: Secret")]
    public async Task The_certificate_comes_from_one_source(string values, string expected, string absent)
    {
        var manifest = await Helm.TemplateAsync("--set", Secured + values);
        Assert.Contains(expected, manifest, StringComparison.Ordinal);
        Assert.DoesNotContain(absent, manifest, StringComparison.Ordinal);
    }
}
