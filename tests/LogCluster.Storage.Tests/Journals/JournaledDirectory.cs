using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Simulation.Disk;
using LogCluster.Storage.Directories;
using LogCluster.Storage.Tests.Support;

namespace LogCluster.Storage.Tests.Journals;

/// <summary>A log directory whose logs have flush.policy=group. A test runs the journal by hand, and can crash the machine.</summary>
internal sealed class JournaledDirectory
{
    public const string Root = "/data";
    public static readonly LogConfig Config = new()
    {
        SegmentBytes = 2000,
        IndexIntervalBytes = 100,
        FileDeleteDelayMs = 10,
        FlushesInGroups = true,
    };

    private readonly long _journalBytesMax;
    private readonly Random _marks;

    public JournaledDirectory(int diskSeed = 1, long journalBytesMax = 1 << 20, int markSeed = 0)
    {
        (_journalBytesMax, _marks) = (journalBytesMax, new Random(markSeed));
        Disk = new SimulatedDisk(diskSeed);
        Disk.CreateDirectory(Root);
        Disk.FlushDirectory("/");
        Directory = Open();
    }

    public SimulatedDisk Disk { get; }

    public HandClock Clock { get; } = new();

    public LogDirectory Directory { get; private set; }

    public IReadOnlyList<string> JournalFiles =>
        [.. Disk.ListFiles(Root).Where(name => name.StartsWith("journal-", StringComparison.Ordinal))];

    private LogDirectory Open() =>
        LogDirectory.Open(
            Disk,
            Root,
            new LogDirectoryOptions
            {
                Config = Config,
                JournalBytesMax = _journalBytesMax,
                WallClockMs = TestBatch.StartMs,
                Random = _marks,
                Time = Clock,
            }
        );

    /// <summary>The log of a partition, ready for acknowledgements.</summary>
    public PartitionLog Log(string topic = "t")
    {
        var log = Directory.GetOrCreate(new TopicPartition(topic, 0), new Uuid((ulong)topic.Length), Config, TestBatch.StartMs);
        Directory.MaintainJournal();
        return log;
    }

    public void Append(PartitionLog log, int records = 1, string value = "value", int epoch = 0) =>
        Assert.True(
            log.AppendAsLeader(TestBatch.Of(records, value), new LeaderEpoch(epoch), AppendOrigin.Client, TestBatch.StartMs).Succeeded
        );

    public bool Sync()
    {
        var hasRoom = Directory.Journal.TrySync();
        Directory.Journal.Notify();
        return hasRoom;
    }

    public void Reopen() => Directory = Open();

    public void CrashAndReopen(SimulatedDiskCrash crash = SimulatedDiskCrash.PowerLoss)
    {
        Disk.Crash(crash);
        Reopen();
    }
}

/// <summary>A clock that moves only when a test moves it.</summary>
internal sealed class HandClock : TimeProvider
{
    public long NowMs { get; set; }

    public override long TimestampFrequency => 1_000;

    public override long GetTimestamp() => NowMs;
}
