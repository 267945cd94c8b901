using LogCluster.Storage.Directories;
using LogCluster.Storage.Disk;

namespace LogCluster.Storage.Tests.Disk;

public sealed class DiskJobsTests
{
    [Fact]
    public void Jobs_on_a_real_disk_run_while_the_first_one_waits()
    {
        using var others = new CountdownEvent(100);
        var disk = new WatchedDisk(new BoundedDisk(PosixDisk.Instance, openFilesMax: 10), _ => { });
        disk.RunInParallel(
            [
                () => Assert.True(others.Wait(TimeSpan.FromSeconds(30))),
                .. Enumerable.Repeat<Action>(() => others.Signal(), others.InitialCount),
            ],
            2
        );
    }

    [Fact]
    public void The_caller_gets_the_exception_of_a_job()
    {
        var fault = new IOException("no space left on device");
        Assert.Same(
            fault,
            Assert.Throws<IOException>(() => PosixDisk.Instance.RunInParallel([() => { }, () => throw fault, () => { }], 2))
        );
    }

    /// <summary><c>num.recovery.threads.per.data.dir</c></summary>
    [Fact]
    public void A_directory_opens_as_many_logs_side_by_side_as_it_has_recovery_threads()
    {
        const int Threads = 3;
        var path = Directory.CreateTempSubdirectory("logcluster-threads-").FullName;
        try
        {
            for (var partition = 0; partition < 10 * Threads; partition++)
                Directory.CreateDirectory(Path.Combine(path, $"t-{partition}"));
            using var all = new Barrier(Threads);
            var options = new LogDirectoryOptions { RecoveryThreads = Threads };
            using var directory = LogDirectory.Open(PosixDisk.Instance, path, options, new OpeningTogether(all));
            Assert.Equal(10 * Threads, directory.Count);
        }
        finally
        {
            Directory.Delete(path, recursive: true);
        }
    }

    private sealed class OpeningTogether(Barrier all) : ILogDirectoryObserver
    {
        public void OnOpening(RecoveryProgress progress) => Assert.True(all.SignalAndWait(60_000));
    }
}
