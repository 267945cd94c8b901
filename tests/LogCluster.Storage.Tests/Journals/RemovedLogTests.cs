using LogCluster.Simulation.Disk;
using LogCluster.Storage.Tests.Support;

namespace LogCluster.Storage.Tests.Journals;

/// <summary>The journal entries of logs that were deleted or replaced.</summary>
public sealed class RemovedLogTests
{
    [Fact]
    public void Deleting_logs_writes_no_frame_and_creating_them_again_writes_one()
    {
        var test = new JournaledDirectory();
        var logs = Enumerable.Range(0, 100).Select(i => test.Log($"t{i}")).ToList();
        logs.ForEach(log => test.Append(log));
        test.Sync();
        var frameCount = 0;
        test.Disk.Faults.Flushing = path => frameCount += path.Contains("journal-", StringComparison.Ordinal) ? 1 : 0;
        logs.ForEach(log => test.Directory.Delete(log.Partition));
        test.Sync();
        Assert.Equal(0, frameCount);
        logs.ForEach(log => test.Log(log.Partition.Topic));
        Assert.Equal(1, frameCount);
        test.CrashAndReopen();
        Assert.All(logs, log => Assert.Equal(0, test.Directory.Find(log.Partition)!.LogEndOffset));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_new_replica_gets_no_records_of_one_that_was_removed_around_a_crash(bool wasOpen)
    {
        var test = new JournaledDirectory();
        var log = test.Log();
        test.Append(log);
        test.Sync();
        if (wasOpen)
            test.Directory.Delete(log.Partition);
        ReopenWithout(test, log);
        test.Directory.MarkStray(log.Partition);
        test.Directory.GetOrCreate(log.Partition, log.TopicId!.Value, JournaledDirectory.Config, TestBatch.StartMs);
        test.CrashAndReopen(SimulatedDiskCrash.ProcessKill);
        Assert.Equal(0, test.Directory.Find(log.Partition)!.LogEndOffset);
    }

    [Fact]
    public void Files_are_no_longer_retained_once_the_unopened_log_is_removed()
    {
        var test = new JournaledDirectory(journalBytesMax: 8_000);
        var log = test.Log();
        test.Append(log);
        test.Sync();
        ReopenWithout(test, log);
        var other = test.Log("bb");
        for (var i = 0; i < 200; i++)
        {
            test.Append(other);
            test.Append(other);
            other.TruncateTo(other.LogEndOffset - 1, TestBatch.StartMs);
        }

        test.Directory.MarkStray(log.Partition);
        test.Directory.MaintainJournal();
        Assert.InRange(test.JournalFiles.Count(name => !name.Contains("spare", StringComparison.Ordinal)), 1, 8);
        test.Directory.Close(1);
        Assert.Empty(test.JournalFiles);
    }

    private static void ReopenWithout(JournaledDirectory test, PartitionLog log)
    {
        test.Disk.Crash(SimulatedDiskCrash.ProcessKill);
        test.Disk.Faults.Unreadable = path => (path + "/").StartsWith(log.Directory + "/", StringComparison.Ordinal);
        test.Reopen();
        test.Disk.Allow();
    }
}
