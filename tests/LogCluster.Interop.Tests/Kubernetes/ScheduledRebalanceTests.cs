namespace LogCluster.Interop.Kubernetes;

/// <summary>The jobs with which the chart corrects a running cluster.</summary>
[Collection(nameof(OnKubernetes))]
public sealed class ScheduledRebalanceTests
{
    [KubernetesFact]
    public async Task The_jobs_spread_a_skewed_topic_and_remove_a_setting_that_was_made_by_hand()
    {
        await using var shell = await OperatorShell.OpenAsync("rebalance");
        await shell.RunAsync("helm install mine helm/logcluster --wait --set 'rebalance.schedule=@yearly,topics[0].name=orders'");
        await shell.RunAsync(
            $"kubectl exec mine-0 -- logctl topics create skewed --assignment {string.Join(',', Enumerable.Repeat(0, 12))}"
        );
        await shell.RunAsync("seq 10000 | kubectl exec -i mine-0 -- logctl produce skewed");
        await shell.RunAsync("kubectl create job now --from=cronjob/mine-rebalance");
        await shell.RunAsync("kubectl wait --for=condition=complete job/now --timeout=100s");
        Assert.Contains("\"leader\":1", await shell.RunAsync("kubectl exec mine-0 -- logctl topics describe skewed -o jsonl"));

        const string Preview = "kubectl exec mine-0 -- logctl topics apply /etc/logcluster/topics.json --dry-run";
        await shell.RunAsync("kubectl exec mine-0 -- logctl config alter topic/orders --set unclean.leader.election.enable=true");
        Assert.Contains("unclean.leader.election.enable removed", await shell.RunAsync(Preview));
        await shell.RunAsync("helm upgrade mine helm/logcluster --reset-then-reuse-values --wait");
        Assert.Contains("unchanged", await shell.RunAsync(Preview));
    }
}
