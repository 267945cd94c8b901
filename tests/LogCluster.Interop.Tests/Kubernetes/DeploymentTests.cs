using System.Diagnostics;
using Xunit.Abstractions;

namespace LogCluster.Interop.Kubernetes;

/// <summary>The ways in which the chart gets into a real Kubernetes: with helm, rendered, through kustomize, and as a subchart.</summary>
[Collection(nameof(OnKubernetes))]
public sealed class DeploymentTests(ITestOutputHelper output)
{
    /// <summary>It also prints the time of each task.</summary>
    [KubernetesFact(Needs.NodePorts)]
    public async Task A_release_goes_from_its_installation_to_its_removal_as_the_page_shows()
    {
        const string NodePort = "32400";
        const string Retention = "kubectl exec mine-0 -- logctl config describe broker/0";
        await using var shell = await OperatorShell.OpenAsync("shop");
        await FollowAsync("Install the Helm chart");
        await shell.RunAsync("kubectl exec mine-0 -- logctl topics create orders --partitions 5");
        await shell.ProduceAsync("kept");

        var page = await File.ReadAllTextAsync(Path.Combine(Repository.Root, "docs/getting-started/kubernetes.md"));
        // The release that other tests share has the port of the page.
        await shell.WriteAsync(
            "values.yaml",
            page.Split("```yaml\n")[1].Split("```")[0].Replace("32100", NodePort, StringComparison.Ordinal)
        );
        await FollowAsync("Expose the cluster to external clients");
        Assert.Equal("kept", await shell.RunAsync($"kcat -b {KubernetesCluster.NodeAddress}:{NodePort} -C -t orders -e -q"));

        await FollowAsync("Upgrade or reconfigure");
        Assert.Matches("log.retention.hours +3 days", await shell.RunAsync(Retention));
        await FollowAsync("Roll back");
        Assert.DoesNotMatch("log.retention.hours +3 days", await shell.RunAsync(Retention));

        await FollowAsync("Scale up or down");
        Assert.Equal("kept", await shell.ConsumeAsync("mine-4"));
        await FollowAsync("Uninstall");
        Assert.Empty(await shell.RunAsync("kubectl get statefulset,pvc -o name"));

        async Task FollowAsync(string heading)
        {
            var clock = Stopwatch.StartNew();
            await shell.FollowAsync(OperatorShell.KubernetesPage, heading);
            output.WriteLine($"{heading}: {clock.Elapsed.TotalSeconds:F0} s");
        }
    }

    [KubernetesFact]
    public async Task Rendered_objects_are_applied_changed_and_changed_back()
    {
        const string First = "{topics: [{name: orders}], users: [{name: shop, secret: shop}]}";
        await using var shell = await OperatorShell.OpenAsync("rendered");
        await shell.RunAsync("kubectl create secret generic shop --from-literal password=a-long-test-password");
        await ApplyAsync(First, isFirst: true);
        await shell.ProduceAsync("kept");
        Assert.Contains("shop", await shell.RunAsync("kubectl exec mine-0 -- logctl users list"), StringComparison.Ordinal);
        Assert.DoesNotMatch("created|pruned", await ApplyAsync(First));

        await ApplyAsync("{replicas: 4, image: {tag: next}, topics: [{name: orders}, {name: more, partitions: 8}]}");
        await shell.RunAsync("kubectl exec mine-0 -- logctl topics describe more");
        await shell.VotersAsync(4);

        await shell.RunAsync("kubectl exec mine-0 -- logctl cluster drain 3-99 --execute");
        await ApplyAsync(First);
        await shell.VotersAsync(3);
        Assert.Equal("kept", await shell.ConsumeAsync());

        async Task<string> ApplyAsync(string values, bool isFirst = false)
        {
            await shell.WriteAsync("values.yaml", values);
            return await shell.FollowAsync(OperatorShell.KubernetesPage, "GitOps with Argo CD or kustomize", compares: isFirst);
        }
    }

    [KubernetesFact]
    public async Task Kustomize_installs_and_changes_a_cluster()
    {
        await using var shell = await OperatorShell.OpenAsync("kustomized");
        // The kustomize of an older kubectl insists on helm 3, although helm 4 takes the same arguments to render.
        await shell.WriteAsync("helm3", "#!/bin/sh\nif [ $1 = version ]; then echo v3.0.0; else exec helm \"$@\"; fi\n");
        await shell.RunAsync("chmod +x helm3");
        foreach (var topic in (string[])["orders", "more"])
        {
            await shell.WriteAsync(
                "kustomization.yaml",
                $$"""
                helmGlobals: {chartHome: helm}
                helmCharts:
                  - name: logcluster
                    releaseName: mine
                    namespace: {{shell.Namespace}}
                    valuesInline: {topics: [{name: {{topic}} }]}
                """
            );
            await shell.RunAsync("kubectl kustomize --enable-helm --helm-command $PWD/helm3 | kubectl apply --server-side -f -");
            await shell.RunAsync("kubectl wait --for=condition=Complete job --all --timeout=100s");
            await shell.RunAsync($"kubectl exec mine-0 -- logctl topics describe {topic}");
        }
    }

    /// <summary>One has no persistence and everything that can be added to a pod, the other has an existing claim.</summary>
    [KubernetesFact]
    public async Task A_parent_chart_installs_two_clusters()
    {
        await using var shell = await OperatorShell.OpenAsync("parent");
        await shell.RunAsync("mkdir shop; mv helm shop/charts; kubectl create configmap extra --from-literal HOURS=77");
        await shell.WriteAsync("shop/Chart.yaml", RenderingTests.ParentChart);
        await shell.WriteAsync(
            "shop/values.yaml",
            """
            events:
              replicas: 1
              topics: [{name: orders}]
              persistence: {enabled: false}
              serviceAccount: {create: true}
              commonLabels: {team: shop}
              startupProbe: {httpGet: {path: /health/live, port: http}, periodSeconds: 1, failureThreshold: 60}
              config: {log.retention.hours: "${env:HOURS}"}
              envFrom: [{configMapRef: {name: extra}}]
              extraVolumes: [{name: extra, configMap: {name: extra}}]
              extraVolumeMounts: [{name: extra, mountPath: /etc/extra}]
            audit: {replicas: 1, topics: [{name: orders}], fullnameOverride: books, persistence: {existingClaim: own}}
            """
        );
        await shell.WriteAsync(
            "claim.yaml",
            """
            apiVersion: v1
            kind: PersistentVolumeClaim
            metadata: {name: own}
            spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
            """
        );
        await shell.RunAsync("kubectl apply -f claim.yaml; helm install shop ./shop --wait; helm test shop");
        await shell.ProduceAsync("event", "shop-events-0");
        await shell.ProduceAsync("entry", "books-0");
        await shell.RunAsync("helm upgrade shop ./shop --wait --set audit.image.tag=next; kubectl rollout status statefulset/books");
        Assert.Equal(("event", "entry"), (await shell.ConsumeAsync("shop-events-0"), await shell.ConsumeAsync("books-0")));
        Assert.Equal("persistentvolumeclaim/own", await shell.RunAsync("kubectl get pvc -o name"));
        await shell.RunAsync("kubectl exec shop-events-0 -- logctl produce orders --file /etc/extra/HOURS");
        Assert.Equal("event\n77", await shell.ConsumeAsync("shop-events-0"));
        Assert.Equal("shop-events", await shell.RunAsync("kubectl get pod shop-events-0 -o jsonpath={.spec.serviceAccountName}"));
    }
}
