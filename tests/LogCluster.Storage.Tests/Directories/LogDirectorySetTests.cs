using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Simulation.Disk;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Directories;
using LogCluster.Storage.Tests.Support;

namespace LogCluster.Storage.Tests.Directories;

public sealed class LogDirectorySetTests
{
    private static readonly Uuid Topic = new(1234567);
    private readonly SimulatedDisk _disk = new(3);
    private readonly List<LogDirectory> _failed = [];

    private LogDirectorySet Open()
    {
        var set = LogDirectorySet.Open(
            _disk,
            ["/one", "/two", "/three"],
            new LogDirectoryOptions { WallClockMs = TestBatch.StartMs },
            new FailedDirectories(_failed)
        );
        foreach (
            var (directory, index) in set.All.Select((directory, index) => (directory, index)).Where(entry => entry.directory.Meta is null)
        )
            directory.Format(new MetaProperties("cluster", new NodeId(4), new Uuid((ulong)(1_000 + index))));
        return set;
    }

    private static PartitionLog Create(LogDirectorySet set, int partition, Uuid preferred = default) =>
        set.GetOrCreate(new TopicPartition("t", partition), Topic, TestLog.Small, 0, preferred);

    private static bool Append(PartitionLog log) =>
        log.AppendAsLeader(TestBatch.Of(2), new LeaderEpoch(1), AppendOrigin.Client, 0).Succeeded;

    [Fact]
    public void A_new_log_is_created_in_the_preferred_directory_or_the_one_with_the_fewest_logs()
    {
        using var set = Open();
        Assert.Equal(["/one", "/two", "/three", "/one"], Enumerable.Range(0, 4).Select(partition => set.Of(Create(set, partition)).Path));
        Assert.Equal("/three", set.Of(Create(set, 4, new Uuid(1_002))).Path);
        Assert.Equal("/two", set.Of(Create(set, 5, new Uuid(9_999))).Path);
        Assert.Same(Create(set, 3), Create(set, 3, new Uuid(1_002)));
    }

    [Fact]
    public void A_log_is_found_in_whichever_directory_has_it()
    {
        var set = Open();
        for (var partition = 0; partition < 6; partition++)
            Assert.True(Append(Create(set, partition)));
        set.WriteHighWatermarks([.. set.Logs.Select(log => (log, log.LogEndOffset))]);
        var places = set.Logs.ToDictionary(log => log.Partition, log => set.Of(log).Path);
        set.Close(brokerEpoch: 8);

        set = Open();
        Assert.Equal(8, set.PreviousBrokerEpoch);
        Assert.All(places, place => Assert.Equal(place.Value, set.Of(set.Find(place.Key)!).Path));
        Assert.All(set.Logs, log => Assert.Equal((2, 2), (log.LogEndOffset, set.HighWatermarkOf(log))));
        set.Dispose();
    }

    /// <summary>The logs are in the first and in the last directory, and the first one is longer.</summary>
    [Theory]
    [InlineData(true, "/one", "/one")]
    [InlineData(true, "/three", "/three")]
    [InlineData(true, "/two", "/one")]
    [InlineData(false, "/one", "/three")]
    public void Of_two_logs_of_a_partition_the_right_one_stays(bool isSameTopic, string assigned, string kept)
    {
        var partition = new TopicPartition("t", 0);
        var set = Open();
        Assert.True(Append(set.All[0].GetOrCreate(partition, isSameTopic ? Topic : new Uuid(5), TestLog.Small, 0)));
        set.All[2].GetOrCreate(partition, Topic, TestLog.Small, 0);
        set.Close(brokerEpoch: 1);
        set = Open();
        var assignedId = set.All.Single(directory => directory.Path == assigned).Id;
        Assert.True(set.SetDuplicatesAside(partition, Topic, assignedId));
        Assert.Equal(kept, set.Of(Assert.Single(set.Logs)).Path);
        Assert.Single(new[] { "/one", "/three" }.SelectMany(_disk.ListDirectories), name =>
            name.EndsWith("-stray", StringComparison.Ordinal)
        );
        Assert.False(set.SetDuplicatesAside(partition, Topic, assignedId));
        set.Dispose();
    }

    [Fact]
    public void A_failed_device_takes_only_its_own_directory_offline()
    {
        var set = Open();
        var logs = Enumerable.Range(0, 3).Select(partition => Create(set, partition)).ToList();
        _disk.Faults.BrokenDirectory = "/two";
        Assert.Throws<IOException>(() => logs[1].Flush());
        Assert.Equal([set.All[1]], _failed);
        var flushes = _disk.FlushCount;
        Assert.Throws<IOException>(() => logs[1].Flush());
        Assert.Equal(flushes, _disk.FlushCount);
        // The device reports no more faults, but the directory stays offline.
        _disk.Faults.BrokenDirectory = null;
        Assert.False(Append(logs[1]));
        Assert.True(Append(logs[0]));
        Assert.DoesNotContain(set.All[1], Enumerable.Range(3, 4).Select(partition => set.Of(Create(set, partition, set.All[1].Id))));
        set.WriteCheckpoints();
        set.Delete(new TopicPartition("t", 1));
        set.Close(brokerEpoch: 5);
        Assert.Equal(
            [true, false, true],
            new[] { "/one", "/two", "/three" }.Select(path => _disk.FileExists($"{path}/{CleanShutdownMarker.FileName}"))
        );
        set = Open();
        Assert.Null(set.PreviousBrokerEpoch);
        set.Dispose();
        Assert.Single(_failed);
    }

    [Fact]
    public void A_full_disk_does_not_take_its_directory_offline()
    {
        using var set = Open();
        var log = Create(set, 0);
        _disk.Faults.CapacityBytes -= _disk.GetFreeBytes("/one");
        Assert.Throws<IOException>(() => Append(log));
        Assert.Empty(_failed);
        Assert.False(set.HasOffline);
    }

    private sealed class FailedDirectories(List<LogDirectory> failed) : ILogDirectoryObserver
    {
        public void OnFailed(LogDirectory directory) => failed.Add(directory);
    }
}
