using System.Security.Cryptography;
using LogCluster.Interop.Mixed;

namespace LogCluster.Interop.Kubernetes;

/// <summary>Backups, the recovery of a quorum and changes of the version, on a real Kubernetes.</summary>
[Collection(nameof(OnKubernetes))]
public sealed class MaintenanceTests
{
    [KubernetesFact(Needs.OwnCluster)]
    public async Task The_documented_backup_is_restored_in_place_and_into_another_namespace()
    {
        await using var shell = await OperatorShell.OpenAsync("saved");
        await shell.RunAsync("helm install mine helm/logcluster --wait --set 'topics[0].name=orders'");
        await shell.ProduceAsync("saved");
        await shell.FollowAsync(OperatorShell.KubernetesPage, "Stop the cluster");
        Assert.Contains(
            "cannot shrink",
            await shell.RunAsync("! helm upgrade mine helm/logcluster --set replicas=1 2>&1"),
            StringComparison.Ordinal
        );
        await shell.FollowAsync(OperatorShell.SnapshotsPage, "Back up on Kubernetes");
        Assert.Equal("saved", await shell.ConsumeAsync());
        await shell.RunAsync("kubectl exec mine-0 -- logctl topics delete orders --execute");

        await shell.FollowAsync(OperatorShell.KubernetesPage, "Stop the cluster");
        await shell.RunAsync("mv mine-2.tar.gz whole; head -c 100 whole >mine-2.tar.gz");
        var refusal = await Assert.ThrowsAnyAsync<Exception>(() => shell.FollowAsync(OperatorShell.SnapshotsPage, "Restore on Kubernetes"));
        Assert.Contains("mine-2.tar.gz: unexpected end of file", refusal.Message, StringComparison.Ordinal);
        await shell.RunAsync("kubectl exec mine-shell-2 -- test -s /var/lib/logcluster/data/meta.properties; mv whole mine-2.tar.gz");
        await shell.FollowAsync(OperatorShell.SnapshotsPage, "Restore on Kubernetes");
        await shell.ProduceAsync("original");

        await shell.FollowAsync(OperatorShell.SnapshotsPage, "Restore into another namespace");
        await shell.FollowAsync(OperatorShell.KubernetesPage, "Stop the cluster");
        await shell.FollowAsync(OperatorShell.SnapshotsPage, "Restore on Kubernetes");
        await shell.ProduceAsync("copy");
        Assert.Equal(("saved\noriginal", "saved\ncopy"), (await shell.ConsumeAsync("-n saved mine-0"), await shell.ConsumeAsync()));
    }

    [KubernetesFact(Needs.OwnCluster)]
    public async Task The_documented_steps_recover_a_lost_quorum()
    {
        await using var shell = await OperatorShell.OpenAsync("lost");
        await shell.RunAsync("helm install mine helm/logcluster --wait --set 'replicas=5,topics[0].name=orders,topics[0].replicas=5'");
        await shell.VotersAsync(5);
        await shell.RunAsync("kubectl exec mine-0 -- logctl health --wait 100s");
        await shell.ProduceAsync("before");
        Assert.Contains(
            "still has pods",
            await shell.RunAsync("! helm upgrade mine helm/logcluster --reuse-values --set stopped=true,recoverQuorum.from=3 2>&1"),
            StringComparison.Ordinal
        );

        // Three nodes come back with empty volumes. None may start before all have stopped, or it would join and save the quorum.
        await shell.RunAsync(
            """
            trap 'kubectl uncordon $(kubectl get nodes -o name)' EXIT
            kubectl cordon $(kubectl get nodes -o name)
            kubectl delete pvc data-mine-{0,1,2} --wait=false
            kubectl delete pod mine-{0,1,2} --now
            """
        );
        await shell.RunAsync("until kubectl get pvc data-mine-{0,1,2} && kubectl exec mine-0 -- logctl --version; do sleep 1; done");
        await shell.RunAsync("! kubectl exec mine-3 -- logctl topics create impossible --timeout 5");

        var printed = await shell.FollowAsync(OperatorShell.KubernetesPage, "Recover a lost quorum");
        Assert.Contains("Node 4 has the metadata up to offset", printed, StringComparison.Ordinal);
        await shell.VotersAsync(5);
        await shell.RunAsync("kubectl exec mine-0 -- logctl topics create possible");
        await shell.ProduceAsync("after");
        Assert.Equal("before\nafter", await shell.ConsumeAsync());

        await shell.FollowAsync(OperatorShell.KubernetesPage, "Collect a debug bundle");
        Assert.Contains("nodes/4/log.txt", await shell.RunAsync("tar tzf bundle.tar.gz"), StringComparison.Ordinal);
    }

    [KubernetesFact]
    public async Task Stopped_controllers_do_not_shrink()
    {
        await using var shell = await OperatorShell.OpenAsync("resting");
        await shell.RunAsync("helm install mine helm/logcluster --set stopped=true,controllers.replicas=5");
        foreach (var stopped in new[] { "true", "false" })
        {
            var printed = await shell.RunAsync($"! helm upgrade mine helm/logcluster --set stopped={stopped},controllers.replicas=3 2>&1");
            Assert.Contains("before you reduce controllers.replicas", printed, StringComparison.Ordinal);
        }
    }

    [KubernetesFact(Needs.PreviousRelease)]
    public async Task The_previous_release_is_upgraded_and_rolled_back_under_load()
    {
        var previous = KubernetesCluster.PreviousRelease!;
        string[] topics = ["--set", $"topics[0].name={MixedCluster.Topic},topics[0].partitions={MixedCluster.Partitions}"];
        await using var release = await Release.InstallAsync(
            Path.Combine(previous, "helm/logcluster"),
            "aged",
            32250,
            [.. topics, "--set", $"image.repository={KubernetesCluster.PreviousImage}"]
        );
        var objects = await ObjectsAsync();
        await using var application = new RunningApplication(release.Bootstrap);
        await ExpectProgramsAsync(KubernetesCluster.PreviousServer);
        await release.UpgradeAsync(topics);
        await ExpectProgramsAsync(Executables.Server);
        await release.RollBackAsync(1);
        await ExpectProgramsAsync(KubernetesCluster.PreviousServer);
        await application.CompleteAsync();

        static Task<string> ObjectsAsync() =>
            Release.KubectlAsync(
                "get",
                "statefulset,service,pvc",
                "-l",
                "app.kubernetes.io/instance=aged",
                "-o",
                "jsonpath={.items[*].metadata.uid}"
            );

        async Task ExpectProgramsAsync(string server)
        {
            await release.HealthyAsync();
            Assert.Equal(objects, await ObjectsAsync());
            var digest = Convert.ToHexStringLower(SHA256.HashData(await File.ReadAllBytesAsync(server)));
            for (var id = 0; id < 3; id++)
                Assert.StartsWith(
                    digest,
                    await Release.KubectlAsync("exec", $"aged-{id}", "--", "sha256sum", "/proc/1/exe"),
                    StringComparison.Ordinal
                );
        }
    }
}
