using LogCluster.Chaos.Nodes;

namespace LogCluster.Chaos.Tests;

public sealed class LoopDiskTests
{
    [Fact]
    public async Task A_file_system_that_the_run_has_not_mounted_is_refused()
    {
        // procfs does not support the shutdown call, so a broken guard cannot harm the host.
        await using var disk = new LoopDisk("/proc");

        var refusal = await Assert.ThrowsAsync<InvalidOperationException>(disk.CutPowerAsync);

        Assert.Contains("did not mount it", refusal.Message);
    }
}
