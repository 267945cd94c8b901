using LogCluster.Storage.Disk;

namespace LogCluster.Storage.Tests.Disk;

public sealed class DiskJobsTests
{
    [Fact]
    public void Jobs_on_a_real_disk_run_while_the_first_one_waits()
    {
        using var others = new CountdownEvent(100);
        var disk = new WatchedDisk(new BoundedDisk(PosixDisk.Instance, openFilesMax: 10), _ => { });
        disk.RunInParallel([() => Assert.True(others.Wait(TimeSpan.FromSeconds(30))), .. Enumerable.Repeat<Action>(() => others.Signal(), others.InitialCount)]);
    }

    [Fact]
    public void The_caller_gets_the_exception_of_a_job()
    {
        var fault = new IOException("no space left on device");
        Assert.Same(fault, Assert.Throws<IOException>(() => PosixDisk.Instance.RunInParallel([() => { }, () => throw fault, () => { }])));
    }
}
