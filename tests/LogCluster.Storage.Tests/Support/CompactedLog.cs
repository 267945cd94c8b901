using LogCluster.Core;
using LogCluster.Simulation.Disk;
using LogCluster.Storage.Compaction;
using LogCluster.Storage.Directories;

namespace LogCluster.Storage.Tests.Support;

/// <summary>
/// A log with <c>cleanup.policy=compact</c>, on which a test does random work: appends, transactions, truncation, restarts, and compaction
/// that is interrupted by all of them.
/// </summary>
internal sealed class CompactedLog
{
    private const string Root = "/data";
    private static readonly TopicPartition Partition = new("t", 0);

    public static readonly LogConfig Config = new()
    {
        SegmentBytes = 700,
        IndexIntervalBytes = 100,
        RetentionMs = -1,
        FileDeleteDelayMs = 0,
        DeletesByRetention = false,
        Compacts = true,
        MinCleanableRatio = 0,
        DeleteRetentionMs = 40,
    };

    private readonly Random _random;
    private readonly TestProducer[] _producers = [new(1, false, 6), new(2, true, 6), new(3, true, 6)];
    private IEnumerator<int>? _compaction;
    private LogDirectory? _directory;

    public CompactedLog(int seed, int diskSeed)
    {
        _random = new Random(seed);
        Disk = new SimulatedDisk(diskSeed);
        Disk.CreateDirectory(Root);
        Disk.FlushDirectory("/");
    }

    public SimulatedDisk Disk { get; }

    public PartitionLog Log { get; private set; } = null!;

    public ModelTable Model { get; } = new();

    public ModelLog Batches { get; private set; } = new();

    public long NowMs { get; private set; } = TestBatch.StartMs;

    public long HighWatermark { get; private set; }

    public int CompactionCount { get; private set; }

    /// <summary>Other work comes between the steps of a compaction.</summary>
    public bool CompactsInSteps { get; init; } = true;

    public void Open()
    {
        _directory = LogDirectory.Open(Disk, Root, new LogDirectoryOptions { Config = Config, WallClockMs = NowMs });
        Log = _directory.GetOrCreate(Partition, new Uuid(4711), Config, NowMs);
        _compaction = null;
        // The node leads again, and whatever it still has is committed.
        HighWatermark = Log.LogEndOffset;
        Truncated();
    }

    /// <summary>The log may have lost its end. Producers continue from what it knows.</summary>
    private void Truncated()
    {
        Model.TruncateTo(Log.LogEndOffset);
        Batches.TruncateTo(Log.LogEndOffset);
        foreach (var producer in _producers)
            producer.Resync(Log);
        Log.OnHighWatermarkAdvanced(HighWatermark);
    }

    public void Step()
    {
        NowMs++;
        switch (_random.Next(24))
        {
            case 0 or 1:
                Log.Flush();
                HighWatermark = Log.LogEndOffset;
                Log.OnHighWatermarkAdvanced(HighWatermark);
                break;
            case 2:
                Log.TruncateTo(Math.Max(HighWatermark, Log.LogEndOffset - 3), NowMs);
                Truncated();
                break;
            case 3:
                Log.Roll(NowMs);
                break;
            case 4:
                Log.Retention.PurgeDeleted(NowMs);
                _directory!.WriteCheckpoints();
                break;
            case 5 when _random.Next(4) == 0:
                _directory!.Close(1);
                Open();
                break;
            case > 5 and < 12:
                Compact(CompactsInSteps ? _random.Next(1, 20) : int.MaxValue);
                break;
            default:
                Append();
                break;
        }
    }

    private void Append()
    {
        var producer = _producers[_random.Next(_producers.Length)];
        var batch = producer.Next(_random, NowMs);
        var offset = Log.LogEndOffset;
        // Before the call: after a crash the batch may be in the log.
        Model.Append(batch, offset);
        var copy = batch.ToArray();
        System.Buffers.Binary.BinaryPrimitives.WriteInt64BigEndian(copy, offset);
        Batches.Append(copy);
        Assert.True(Log.AppendAsLeader(batch, new LeaderEpoch(0), producer.OriginOf(batch), NowMs).Succeeded);
    }

    private void Compact(int batchCount)
    {
        if (_compaction is null && CompactionRange.Find(Log, HighWatermark, NowMs) is { } range)
            _compaction = new LogCompaction(Log, range, (1, 2), 1 << 20, NowMs).Run().GetEnumerator();
        for (var i = 0; i < batchCount && _compaction is not null; i++)
        {
            if (_compaction.MoveNext())
                continue;
            _compaction.Dispose();
            _compaction = null;
            CompactionCount++;
        }
    }

    /// <summary>A new consumer must find the latest value of each key.</summary>
    public void CheckTable()
    {
        var reader = new TableReader();
        while (reader.ReadMore(Log, _random.Next(1, 2000), Log.LogEndOffset)) { }

        Assert.Equal(Model.At(Log.LastStableOffset(Log.LogEndOffset)), reader.Table);
    }
}
