using System.Text;
using System.Text.Json;
using LogCluster.Interop.Drivers;
using LogCluster.Interop.Mixed;

namespace LogCluster.Interop.Kubernetes;

/// <summary>The chart on a real Kubernetes, with stock clients outside of it.</summary>
[Collection(nameof(OnKubernetes))]
public sealed class KubernetesTests(KubernetesCluster kubernetes)
{
    private const string Topic = "kept";

    [KubernetesFact(Needs.OwnCluster)]
    public async Task Three_nodes_become_ready_in_three_zones()
    {
        var release = await kubernetes.ReleaseAsync();
        for (var id = 0; id < 3; id++)
            Assert.True(Release.IsReady(await release.PodAsync(id)));
        var racks = JsonElement
            .Parse(await release.LogctlAsync("cluster", "describe", "-o", "json"))
            .EnumerateArray()
            .Select(node => node.GetProperty("rack").GetString());
        Assert.Equal(["a", "b", "c"], racks.Order());
    }

    [KubernetesFact]
    public async Task Helm_test_reads_the_record_that_it_has_written()
    {
        await kubernetes.ReleaseAsync();
        for (var offset = 0; offset < 2; offset++)
        {
            await Helm.Run("test", KubernetesCluster.ReleaseName).RunAsync();
            Assert.StartsWith(
                $"record {offset}: ",
                await Release.KubectlAsync("logs", $"{KubernetesCluster.ReleaseName}-test"),
                StringComparison.Ordinal
            );
        }
    }

    [KubernetesFact(Needs.NodePorts)]
    public async Task Kcat_reaches_each_node_through_its_node_port()
    {
        var release = await kubernetes.ReleaseAsync();
        var names = await ReachEachNodeAsync(release, release.Bootstrap);
        Assert.Equal(Enumerable.Range(release.NodePort + 1, 3), names.Select(name => int.Parse(name.Split(':')[1])));
    }

    [KubernetesFact(Needs.OwnCluster)]
    public async Task Kcat_reaches_each_node_through_its_load_balancer()
    {
        var release = await kubernetes.ReleaseAsync();
        static string NameOf(string id) => KubernetesCluster.BalancedHost.Replace("{id}", id, StringComparison.Ordinal);
        var hosts = Path.GetTempFileName();
        foreach (var (id, suffix) in new[] { ("bootstrap", ""), ("0", "-0"), ("1", "-1"), ("2", "-2") })
        {
            var address = await Release.KubectlAsync(
                "get",
                "service",
                $"{KubernetesCluster.ReleaseName}-balanced{suffix}",
                "-o",
                "jsonpath={.status.loadBalancer.ingress[0].ip}"
            );
            await File.AppendAllTextAsync(hosts, $"{address} {NameOf(id)}\n");
        }

        // Only this client sees the names.
        var names = await ReachEachNodeAsync(
            release,
            $"{NameOf("bootstrap")}:9095",
            "unshare",
            "--mount",
            "bash",
            "-c",
            "mount --bind \"$0\" /etc/hosts && exec \"$@\"",
            hosts
        );
        Assert.Equal(Enumerable.Range(0, 3).Select(id => $"{NameOf($"{id}")}:9095"), names);
        File.Delete(hosts);
    }

    [KubernetesFact]
    public async Task Kcat_reaches_each_node_through_a_port_of_one_host()
    {
        var release = await kubernetes.ReleaseAsync();
        // These play the ingress.
        var forwards = await Task.WhenAll(
            new[] { "", "-0", "-1", "-2" }.Select(
                (suffix, index) =>
                    Helm.ForwardAsync($"{KubernetesCluster.ReleaseName}-single{suffix}", KubernetesCluster.IngressPort + index)
            )
        );
        try
        {
            var names = await ReachEachNodeAsync(release, $"localhost:{KubernetesCluster.IngressPort}");
            Assert.Equal(Enumerable.Range(1, 3).Select(index => $"localhost:{KubernetesCluster.IngressPort + index}"), names);
        }
        finally
        {
            foreach (var forward in forwards)
            {
                forward.Kill();
                forward.Dispose();
            }
        }
    }

    /// <summary>
    /// Writes a record to each node and reads it, as a client outside. Returns the addresses that the client got for the nodes, in their
    /// order.
    /// </summary>
    /// <param name="through">A command that runs the client.</param>
    private static async Task<IEnumerable<string>> ReachEachNodeAsync(Release release, string bootstrap, params string[] through)
    {
        Tool Kcat(params string[] args)
        {
            string[] command = [.. through, "kcat", "-b", bootstrap, .. args];
            return new Tool(command[0], command[1..]);
        }

        await release.LogctlAsync("topics", "create", "orders", "--partitions", "3", "--if-absent");
        for (var partition = 0; partition < 3; partition++)
        {
            var sent = $"{Guid.NewGuid()}\n";
            await Kcat("-P", "-t", "orders", "-p", $"{partition}")
                .RunAsync(async input => await input.WriteAsync(Encoding.UTF8.GetBytes(sent)));
            Assert.Equal(sent, await Kcat("-C", "-t", "orders", "-p", $"{partition}", "-o", "-1", "-e", "-q").OutputAsync());
        }

        return JsonElement
            .Parse(await Kcat("-L", "-J").OutputAsync())
            .GetProperty("brokers")
            .EnumerateArray()
            .OrderBy(broker => broker.GetProperty("id").GetInt32())
            .Select(broker => broker.GetProperty("name").GetString()!);
    }

    [KubernetesFact]
    public async Task A_wrong_configuration_restarts_no_pod()
    {
        var release = await kubernetes.ReleaseAsync();
        var before = await release.PodIdsAsync();
        Assert.Contains(
            "num.partitions",
            await release.FailToUpgradeAsync("--set", "config.num\\.partitions=none"),
            StringComparison.Ordinal
        );
        Assert.Equal(before, await release.PodIdsAsync());

        // Helm keeps the refused revision.
        var status = JsonDocument.Parse(await Helm.Run("status", KubernetesCluster.ReleaseName, "-o", "json").OutputAsync());
        var refused = status.RootElement.GetProperty("version").GetInt32();
        var (exitCode, output, errors) = await Helm.Run(
                "rollback",
                KubernetesCluster.ReleaseName,
                $"{refused}",
                "--wait",
                "--timeout",
                "110s"
            )
            .TryAsync();
        Assert.NotEqual(0, exitCode);
        Assert.Contains("check-config", output + errors, StringComparison.Ordinal);
        Assert.Equal(before, await release.PodIdsAsync());
    }

    [KubernetesFact]
    public async Task Volumes_that_Kubernetes_cannot_change_are_refused_before_any_change()
    {
        var release = await kubernetes.ReleaseAsync();
        Assert.Contains(
            "The volume size of shared is 1Gi",
            await release.FailToUpgradeAsync("--set", "persistence.size=2Gi"),
            StringComparison.Ordinal
        );
        Assert.Contains(
            "use a different storage class",
            await release.FailToUpgradeAsync("--set", "persistence.storageClass=fast"),
            StringComparison.Ordinal
        );
        foreach (var value in (string[])["persistence.enabled=false", "fullnameOverride=other"])
            Assert.Contains("would start without their data", await release.FailToUpgradeAsync("--set", value), StringComparison.Ordinal);
    }

    /// <summary>
    /// A change of the configuration, of the resources and of the listeners, while an application with a consumer group runs.
    /// </summary>
    [KubernetesFact(Needs.NodePorts)]
    public async Task Changed_values_roll_through_all_nodes_under_load()
    {
        await using var release = await Release.InstallAsync(
            "rolled",
            32110,
            "--set-json",
            $$$"""topics=[{"name": "{{{MixedCluster.Topic}}}", "partitions": {{{MixedCluster.Partitions}}}}]"""
        );
        await using var application = new RunningApplication(release.Bootstrap);
        var before = await release.PodIdsAsync();
        await release.UpgradeAsync(
            "--set",
            "config.num\\.partitions=6",
            "--set",
            "resources.limits.memory=700Mi",
            "--set",
            "listeners[2].name=more,listeners[2].port=9095,listeners[2].type=internal"
        );
        Assert.Empty(before.Intersect(await release.PodIdsAsync()));
        await application.CompleteAsync();
        var container = (await release.PodAsync(0)).GetProperty("spec").GetProperty("containers")[0];
        Assert.Equal("700Mi", container.GetProperty("resources").GetProperty("limits").GetProperty("memory").GetString());
        // Through the new listener, with the new default.
        await Release.KubectlAsync("exec", "rolled-0", "--", "logctl", "--bootstrap", "rolled:9095", "topics", "create", "six");
        Assert.Equal(6, JsonElement.Parse(await release.LogctlAsync("topics", "describe", "six", "-o", "json")).GetArrayLength());
    }

    /// <summary>Both tags have the same programs. A first start has no order, because no node is ready before a majority runs.</summary>
    [KubernetesFact(Needs.NodePorts)]
    public async Task Pods_become_ready_in_order_in_a_rolling_upgrade_under_load()
    {
        await using var release = await Release.InstallAsync(
            "newer",
            32130,
            "--set-json",
            $$$"""topics=[{"name": "{{{MixedCluster.Topic}}}", "partitions": {{{MixedCluster.Partitions}}}}]"""
        );
        await using var application = new RunningApplication(release.Bootstrap);
        await release.UpgradeAsync("--set", "image.tag=next");
        await application.CompleteAsync();
        var times = new List<DateTimeOffset>();
        for (var id = 2; id >= 0; id--)
        {
            var pod = await release.PodAsync(id);
            var image = pod.GetProperty("spec").GetProperty("containers")[0].GetProperty("image").GetString();
            Assert.EndsWith(":next", image, StringComparison.Ordinal);
            var ready = pod.GetProperty("status")
                .GetProperty("conditions")
                .EnumerateArray()
                .Single(condition => condition.GetProperty("type").GetString() == "Ready");
            times.AddRange(
                pod.GetProperty("metadata").GetProperty("creationTimestamp").GetDateTimeOffset(),
                ready.GetProperty("lastTransitionTime").GetDateTimeOffset()
            );
        }

        Assert.Equal(times.Order(), times);
    }

    /// <summary>Two nodes leave while the other three restart with the former configuration.</summary>
    [KubernetesFact(Needs.NodePorts)]
    public async Task A_rollback_of_five_nodes_to_three_disturbs_no_application()
    {
        await using var release = await Release.InstallAsync(
            "back",
            32170,
            "--set-json",
            $$$"""topics=[{"name": "{{{MixedCluster.Topic}}}", "partitions": {{{MixedCluster.Partitions}}}}]"""
        );
        await using var application = new RunningApplication(release.Bootstrap);
        await release.UpgradeAsync("--set", "replicas=5", "--set", "config.num\\.partitions=6");
        await release.LogctlAsync("rebalance", "--execute");
        await release.RollBackAsync(1);
        await VotersAsync(release, 0, 1, 2);
        await application.CompleteAsync();
    }

    [KubernetesFact(Needs.NodePorts)]
    public async Task A_plain_cluster_is_rolled_to_TLS_SCRAM_and_ACLs_under_load()
    {
        var secured = $"{KubernetesCluster.NodeAddress}:32230";
        await using var release = await Release.InstallAsync(
            "locked",
            32220,
            "--set",
            $"topics[0].name={MixedCluster.Topic},topics[0].partitions={MixedCluster.Partitions}"
        );
        string[] Values(string stage, params string[] more) =>
            [
                "--set",
                string.Join(
                    ',',
                    [
                        $"security.betweenNodes={stage},users[0].name=shop",
                        $"users[0].acls[0].resource=topic/{MixedCluster.Topic},users[0].acls[0].operations={{read,write}}",
                        "users[0].acls[1].resource=group/application,users[0].acls[1].operations={read}",
                        "listeners[2].name=secure,listeners[2].port=9095,listeners[2].type=nodePort,listeners[2].nodePort=32230",
                        $"listeners[2].host={KubernetesCluster.NodeAddress},listeners[2].tls=true,listeners[2].authentication=scram",
                        .. more,
                    ]
                ),
            ];

        Assert.Contains("one step with each upgrade", await release.FailToUpgradeAsync(Values("tls")), StringComparison.Ordinal);
        await using (var plain = new RunningApplication(release.Bootstrap))
        {
            await release.UpgradeAsync(Values("tlsOffered"));
            await plain.CompleteAsync();
        }

        // Later upgrades must keep both.
        var authority = Path.GetTempFileName();
        await File.WriteAllTextAsync(authority, await SecretAsync("locked-tls", "ca.crt"));
        StockClient.UseLogin(secured, StockClient.ScramLogin(authority, "shop", await SecretAsync("locked-user-shop", "password")));
        await using var application = new RunningApplication(secured);
        await release.UpgradeAsync(Values("tlsPreferred"));
        await release.UpgradeAsync(Values("tls", "security.acls=true", @"config.allow\.everyone\.if\.no\.acl\.found=true"));
        await release.UpgradeAsync(Values("tls", "security.acls=true"));
        await application.CompleteAsync();
        Assert.DoesNotContain(
            MixedCluster.Topic,
            await new Tool("kcat", "-b", release.Bootstrap, "-L").OutputAsync(),
            StringComparison.Ordinal
        );
        File.Delete(authority);

        static Task<string> SecretAsync(string name, string key) =>
            Release.KubectlAsync("get", "secret", name, "-o", $$$"""go-template={{index .data "{{{key}}}" | base64decode}}""");
    }

    [KubernetesFact]
    public async Task A_new_cluster_is_secured_from_its_first_start()
    {
        const string Outside = "listeners[1].host=localhost,listeners[1].tls=true,listeners[1].authentication=scram";
        await using var release = await Release.InstallAsync(
            "sealed",
            32240,
            "--set",
            $"{ChartTests.Secured},{Outside},controllers.replicas=3"
        );
        await Helm.Run("test", "sealed").RunAsync();
        Assert.Contains("shop", await Logctl("users list").OutputAsync(), StringComparison.Ordinal);
        // The values name no bucket, and the disks are those of the machines.
        var report = await Wait.ForAsync(Logctl("cluster check --skip backup,disks").TryAsync, result => result.ExitCode == 0);
        Assert.DoesNotContain("warning", report.Output, StringComparison.Ordinal);

        static Tool Logctl(string typed) => Helm.Kubectl(["exec", "sealed-0", "--", "logctl", .. typed.Split(' ')]);
    }

    [KubernetesFact(Needs.NodePorts)]
    public async Task Controllers_run_on_nodes_of_their_own()
    {
        const string Apart = "controllers.replicas=3";
        await using var release = await Release.InstallAsync("apart", 32180, "--set", Apart);
        await VotersAsync(release, 100, 101, 102);
        using var load = await RecordLoad.StartAsync(release.Bootstrap, Topic);
        await release.UpgradeAsync("--set", Apart, "--set", "config.num\\.partitions=6");
        await load.VerifyAsync();
    }

    /// <summary>The folder <c>releases</c> has the chart of each release: <c>helm package</c> adds one.</summary>
    [KubernetesFact(Needs.NodePorts)]
    public async Task Every_earlier_chart_is_upgraded_in_place()
    {
        foreach (
            var chart in Directory.GetFiles(Path.Combine(Repository.Root, "tests/LogCluster.Interop.Tests/Kubernetes/releases"), "*.tgz")
        )
        {
            await using var release = await Release.InstallAsync(chart, "earlier", 32150, []);
            using var load = await RecordLoad.StartAsync(release.Bootstrap, Topic);
            await load.WaitForProgressAsync();
            var refusal = await release.FailToUpgradeAsync("--set", "networkPolicy.namespaces=null");
            Assert.Contains("would block clients", refusal, StringComparison.Ordinal);
            await release.UpgradeAsync();
            await load.VerifyAsync();
        }
    }

    [KubernetesFact(Needs.NodePorts)]
    public async Task Scaling_from_three_nodes_to_five_and_back_keeps_the_data()
    {
        await using var release = await Release.InstallAsync("scaled", 32120);
        using var load = await RecordLoad.StartAsync(release.Bootstrap, Topic);
        var before = await release.PodIdsAsync();
        await release.UpgradeAsync("--set", "replicas=5");
        await VotersAsync(release, 0, 1, 2, 3, 4);
        Assert.Equal(before.Order(), before.Intersect(await release.PodIdsAsync()).Order());
        await release.LogctlAsync("topics", "create", "spread", "--partitions", "10");
        await release.LogctlAsync("topics", "create", "wide", "--replicas", "5");
        Assert.Contains(
            "too few for the 5 replicas of wide",
            await release.FailToUpgradeAsync("--set", "replicas=3"),
            StringComparison.Ordinal
        );
        await release.LogctlAsync("topics", "delete", "wide", "--execute");
        // The nodes that stay restart at the same time.
        await release.UpgradeAsync("--set", "replicas=3", "--set", "config.num\\.partitions=6");
        await VotersAsync(release, 0, 1, 2);
        await release.HealthyAsync();
        var replicas = JsonElement
            .Parse(await release.LogctlAsync("topics", "describe", "spread", "-o", "json"))
            .EnumerateArray()
            .SelectMany(partition => partition.GetProperty("replicas").EnumerateArray().Select(replica => replica.GetInt32()));
        Assert.Equal([0, 1, 2], replicas.Distinct().Order());
        await load.VerifyAsync();
        Assert.Contains("replicas", await release.FailToUpgradeAsync("--set", "replicas=1"), StringComparison.Ordinal);
        await release.UninstallAsync();
        Assert.Contains(
            "No node uses the volume data-scaled-3",
            await Helm.Run("install", "scaled", Helm.Chart, "--dry-run=server").OutputAsync(),
            StringComparison.Ordinal
        );
    }

    [KubernetesFact(Needs.NodePorts)]
    public Task A_killed_pod_costs_no_record() =>
        BreakAsync(1, async _ =>
            await Release.KubectlAsync("delete", "pod", $"{KubernetesCluster.ReleaseName}-1", "--force", "--grace-period=0")
        );

    [KubernetesFact(Needs.OwnCluster)]
    public Task A_drained_machine_costs_no_record() =>
        BreakAsync(
            2,
            machine => Release.KubectlAsync("drain", machine, "--ignore-daemonsets", "--delete-emptydir-data", "--timeout=100s"),
            machine => Release.KubectlAsync("uncordon", machine)
        );

    [KubernetesFact(Needs.OwnCluster)]
    public Task A_lost_machine_costs_no_record() =>
        BreakAsync(
            1,
            machine => kubernetes.MachinesAsync("node", "stop", machine),
            machine => kubernetes.MachinesAsync("node", "start", machine)
        );

    /// <summary>
    /// Does something to a pod or its machine under load, and undoes it. In the end the cluster is healthy, and every record is there once.
    /// </summary>
    private async Task BreakAsync(int pod, Func<string, Task> breaks, Func<string, Task>? repairs = null)
    {
        var release = await kubernetes.ReleaseAsync();
        var topic = $"kept-{Guid.NewGuid():N}";
        // The pod that breaks is the leader.
        using var load = await RecordLoad.StartAsync(release.Bootstrap, topic, pod, (pod + 1) % 3, (pod + 2) % 3);
        await load.WaitForProgressAsync();
        var machine = (await release.PodAsync(pod)).GetProperty("spec").GetProperty("nodeName").GetString()!;
        try
        {
            await breaks(machine);
            await load.WaitForProgressAsync(TimeSpan.FromMinutes(2));
        }
        finally
        {
            // The other tests need the machine.
            if (repairs is not null)
                await repairs(machine);
        }

        await Release.KubectlAsync("wait", "--for=condition=Ready", $"pod/{KubernetesCluster.ReleaseName}-{pod}", "--timeout=100s");
        await release.HealthyAsync();
        await load.VerifyAsync();
    }

    [KubernetesFact(Needs.NodePorts)]
    public async Task A_new_installation_finds_the_data_of_the_former_one()
    {
        await using var release = await Release.InstallAsync("former", 32140, "--set-json", """topics=[{"name": "orders"}]""");
        await new Tool("kcat", "-b", release.Bootstrap, "-P", "-t", "orders").RunAsync(async input =>
            await input.WriteAsync("kept\n"u8.ToArray())
        );
        await release.UninstallAsync();
        var (_, _, errors) = await Helm.Run("install", "former", Helm.Chart, "--set", "replicas=1").TryAsync();
        Assert.Contains("this cluster had more nodes", errors, StringComparison.Ordinal);
        await release.InstallAsync();
        Assert.Equal(
            "kept\n",
            await new Tool("kcat", "-b", release.Bootstrap, "-C", "-t", "orders", "-o", "beginning", "-e", "-q").OutputAsync()
        );
    }

    [KubernetesFact]
    public async Task A_renamed_release_over_kept_volumes_is_refused()
    {
        await using var release = await Release.InstallAsync("kept", 32160);
        await release.UninstallAsync();
        var (exitCode, _, errors) = await Helm.Run("install", "renamed", Helm.Chart).TryAsync();
        Assert.NotEqual(0, exitCode);
        Assert.Contains("data of the uninstalled release kept", errors, StringComparison.Ordinal);
    }

    [KubernetesFact(Needs.OwnCluster)]
    public async Task A_backup_refuses_to_join_its_original_and_is_restored_as_a_cluster_of_its_own()
    {
        await using var original = await Release.InstallAsync("original", 32200, "--set-json", """topics=[{"name": "orders"}]""");
        await ProduceAsync(original, "saved");
        // Only for its claims, which then get the files of the original.
        await using var copy = await Release.InstallAsync("copy", 32210);
        await copy.UninstallAsync();
        for (var id = 0; id < 3; id++)
        {
            var (from, to) = (await VolumeAsync($"data-original-{id}"), await VolumeAsync($"data-copy-{id}"));
            await new Tool("bash", "-c", $"find {to} -mindepth 1 -delete && cp -a {from}/. {to}").RunAsync();
        }

        await copy.InstallAsync("--wait=false", "--no-hooks");
        await Wait.ForAsync(Helm.Kubectl("logs", "copy-0").TryAsync, logs =>
            logs.Output.Contains("looks like a copy", StringComparison.Ordinal)
        );
        await copy.UninstallAsync();

        await copy.InstallAsync("--set", "persistence.restoreBackup=true");
        await copy.HealthyAsync();
        await ProduceAsync(copy, "restored");
        await original.HealthyAsync();
        Assert.Equal(("saved\n", "saved\nrestored\n"), (await ConsumeAsync(original), await ConsumeAsync(copy)));

        static Task ProduceAsync(Release release, string value) =>
            new Tool("kcat", "-b", release.Bootstrap, "-P", "-t", "orders").RunAsync(async input =>
                await input.WriteAsync(Encoding.UTF8.GetBytes(value + "\n"))
            );

        static Task<string> ConsumeAsync(Release release) =>
            new Tool("kcat", "-b", release.Bootstrap, "-C", "-t", "orders", "-o", "beginning", "-e", "-q").OutputAsync();
    }

    /// <summary>The directory of a claim on this machine.</summary>
    private static async Task<string> VolumeAsync(string claim) =>
        await Release.KubectlAsync(
            "get",
            "pv",
            await Release.KubectlAsync("get", "pvc", claim, "-o", "jsonpath={.spec.volumeName}"),
            "-o",
            "jsonpath={.spec.hostPath.path}"
        );

    private static Task VotersAsync(Release release, params int[] expected) =>
        Wait.ForAsync(
            () => release.LogctlAsync("quorum", "describe", "-o", "json"),
            quorum =>
                JsonElement
                    .Parse(quorum)
                    .EnumerateArray()
                    .Where(node => node.GetProperty("role").GetString() != "observer")
                    .Select(node => node.GetProperty("node").GetInt32())
                    .Order()
                    .SequenceEqual(expected)
        );
}
