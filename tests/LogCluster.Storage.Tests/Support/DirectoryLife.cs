using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Compaction;
using LogCluster.Storage.Directories;
using LogCluster.Storage.Disk;

namespace LogCluster.Storage.Tests.Support;

/// <summary>
/// A log directory on the real file system, and steps that truncate, replace, rename and delete in it. Each run uses the same names. Add
/// a step for each new place that destroys something.
/// </summary>
internal sealed class DirectoryLife : IDisposable
{
    public static readonly TopicPartition Partition = new("t", 0);

    private const long NowMs = TestBatch.StartMs;
    private static readonly LogConfig Config = CompactedLog.Config with { FlushesInGroups = true };

    private readonly string _top = System.IO.Directory.CreateTempSubdirectory("logcluster-life-").FullName;
    private readonly Random _random = new(1);

    public DirectoryLife()
    {
        System.IO.Directory.CreateDirectory(Root);
        Directory = Open();
    }

    public static IReadOnlyList<Action<DirectoryLife>> Steps { get; } =
    [
        life => life.Directory.Format(new MetaProperties("cluster", new NodeId(1), new Uuid(99))),
        life => life.Create(),
        life => life.AppendSegments(3),
        life => life.Compact(),
        life => life.AbortTransaction(),
        life => TruncatedRecords.Save(life.Log, 7),
        life => life.TruncateUnderReader(7),
        life => life.Log.TruncateTo(6, NowMs),
        life => life.AppendSegments(2),
        life => life.DeleteRecords(6),
        life => life.Restart(isClean: true),
        life => life.Crash(damagedSegment: 6),
        life => life.Log.TruncateFullyAndStartAt(100, NowMs),
        life => life.Log.Marks.RequireRefetch(),
        life => life.Directory.Replacements.Install(life.Directory.Replacements.Create(Partition, new Uuid(7), Config, NowMs), NowMs),
        life => life.Directory.MarkStray(Partition),
        life => life.Directory.Futures.GetOrCreate(Partition, new Uuid(7), Config, NowMs),
        life => life.Directory.Futures.Promote(Partition, NowMs),
        life => life.Directory.Delete(Partition),
        life => life.Directory.PurgeDeleted(long.MaxValue),
    ];

    public string Root => Beside("data");

    public LogDirectory Directory { get; private set; }

    public PartitionLog Log => Directory.Find(Partition) ?? throw Directory.OpenFailureOf(Partition)!;

    /// <summary>Called before each call that names a file to change it, with the name that the call creates, if any.</summary>
    public Action<string?>? Changing { get; set; }

    public string Beside(string name) => Path.Combine(_top, name);

    public string PathOf(string name) => Path.Combine(Root, name);

    public string SegmentAt(long offset) => PathOf($"{Partition}/{offset:D20}.log");

    public void Create()
    {
        Directory.GetOrCreate(Partition, new Uuid(7), Config, NowMs);
        Directory.MaintainJournal();
    }

    /// <summary>Each segment has two batches of one record.</summary>
    public void AppendSegments(int count)
    {
        for (var i = 0; i < count; i++)
        {
            Append(TestBatch.Keyed([("key", "first")]));
            Append(TestBatch.Keyed([("key", "second")]));
            Log.Roll(NowMs);
        }
    }

    public void Restart(bool isClean, Action? meanwhile = null)
    {
        if (isClean)
            Directory.Close(brokerEpoch: 1);
        Directory.Dispose();
        meanwhile?.Invoke();
        Directory = Open();
    }

    public void Dispose()
    {
        Directory.Dispose();
        System.IO.Directory.Delete(_top, recursive: true);
    }

    private LogDirectory Open() =>
        LogDirectory.Open(
            new ObservedDisk(this),
            Root,
            new LogDirectoryOptions
            {
                Config = Config,
                WallClockMs = NowMs,
                Random = _random,
            }
        );

    private void Append(byte[] batch, AppendOrigin origin = AppendOrigin.Client)
    {
        Assert.True(Log.AppendAsLeader(batch, new LeaderEpoch(1), origin, NowMs).Succeeded);
        Directory.Journal.TrySync();
    }

    private void AbortTransaction()
    {
        Append(TestBatch.Keyed([("key", "aborted")], producerId: 1, producerEpoch: 0, sequence: 0, transactional: true));
        Append(TestBatch.Marker(commit: false, 1, 0), AppendOrigin.Coordinator);
    }

    private void Compact()
    {
        Log.Flush();
        var range = Assert.NotNull(CompactionRange.Find(Log, Log.LogEndOffset, NowMs));
        Assert.NotEmpty(new LogCompaction(Log, range, (1, 2), 1 << 20, NowMs).Run().ToList());
    }

    private void TruncateUnderReader(long offset)
    {
        using var slice = Log.Read(offset, 1_000, long.MaxValue).Slice;
        Log.TruncateTo(offset, NowMs);
    }

    private void DeleteRecords(long offset)
    {
        Log.Retention.AdvanceLogStartOffset(offset);
        Log.Retention.DeleteOldSegments(Log.LogEndOffset, NowMs);
        Log.Retention.PurgeDeleted(long.MaxValue);
    }

    private void Crash(long damagedSegment) => Restart(isClean: false, () =>
        {
            File.Delete(PathOf(CleanShutdownMarker.FileName));
            File.Delete(PathOf("recovery-point-offset-checkpoint"));
            using var segment = File.OpenHandle(SegmentAt(damagedSegment), FileMode.Open, FileAccess.Write);
            // A power failure has lost the first write.
            RandomAccess.Write(segment, new byte[RecordBatchLayout.HeaderSizeBytes], 0);
        });

    /// <summary>It skips the flushes, which would only cost time.</summary>
    private sealed class ObservedDisk(DirectoryLife life) : ForwardingDisk(new PosixDisk())
    {
        public override IDiskFile Open(string path, DiskOpen mode) =>
            new UnflushedFile((mode == DiskOpen.ReadOnly ? Inner : Notify(mode == DiskOpen.Existing ? null : path)).Open(path, mode));

        public override void Rename(string from, string to) => Notify(to).Rename(from, to);

        public override void CreateDirectory(string path) => Notify(path).CreateDirectory(path);

        public override void DeleteFile(string path) => Notify(null).DeleteFile(path);

        public override void DeleteDirectory(string path) => Notify(null).DeleteDirectory(path);

        public override void FlushDirectory(string path) { }

        public override bool TryFlushAll(string directory) => true;

        private IDisk Notify(string? created)
        {
            life.Changing?.Invoke(created is null ? null : Path.GetRelativePath(life.Root, created));
            return Inner;
        }
    }

    private sealed class UnflushedFile(IDiskFile file) : ForwardingFile(file)
    {
        public override void Flush() { }
    }
}
