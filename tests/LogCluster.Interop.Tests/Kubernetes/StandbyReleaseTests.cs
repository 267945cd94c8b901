namespace LogCluster.Interop.Kubernetes;

[Collection(nameof(OnKubernetes))]
public sealed class StandbyReleaseTests
{
    [KubernetesFact]
    public async Task A_release_follows_another_through_an_upgrade_and_takes_over()
    {
        await using var east = await Release.InstallAsync("east", nodePort: 32_400);
        await using var west = await Release.InstallAsync("west", nodePort: 32_600);
        await east.HealthyAsync();
        await west.HealthyAsync();
        await east.LogctlAsync("topics", "create", "orders", "--partitions", "3");
        await west.LogctlAsync("standby", "start", "east:9092", "--execute");
        await Helm.Kubectl("exec", "-i", "east-0", "--", "logctl", "produce", "orders")
            .RunAsync(input => input.WriteAsync("kept"u8.ToArray()).AsTask());

        await west.UpgradeAsync("--set", @"config.log\.retention\.hours=72");
        await west.LogctlAsync("standby", "status", "--wait", "100s");
        await west.LogctlAsync("standby", "switchover", "--execute");

        Assert.Equal("kept", await west.LogctlAsync("consume", "orders", "--from", "earliest", "--count", "1"));
        await east.HealthyAsync();
    }
}
