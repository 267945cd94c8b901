using System.Buffers.Binary;
using LogCluster.Core;
using LogCluster.Simulation.Disk;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Directories;
using LogCluster.Storage.Tests.Support;

namespace LogCluster.Storage.Tests.Directories;

/// <summary>
/// Repeats the same work on a log that moves between two directories again and again, with a crash at every single change of the disk. Each
/// time exactly one log must be left, with everything that was durable, and the move must continue.
/// </summary>
[Trait("Category", "Slow")]
public sealed class LogMoveCrashTests
{
    private static readonly TopicPartition Partition = new("t", 0);

    [Theory]
    [InlineData(SimulatedDiskCrash.PowerLoss, false, 1)]
    [InlineData(SimulatedDiskCrash.PowerLoss, false, 2)]
    [InlineData(SimulatedDiskCrash.PowerLoss, true, 3)]
    [InlineData(SimulatedDiskCrash.ProcessKill, false, 4)]
    [InlineData(SimulatedDiskCrash.ProcessKill, true, 5)]
    public void A_crash_at_any_moment_of_a_move_leaves_one_whole_log(SimulatedDiskCrash crash, bool flushesInGroups, int seed)
    {
        var full = new Run(seed, crash, flushesInGroups, crashIn: 0);
        var changes = full.Work();
        Assert.InRange(changes, 300, 5000);
        Assert.InRange(full.MoveCount, 2, 50);
        for (var crashIn = 1; crashIn <= changes; crashIn++)
            new Run(seed, crash, flushesInGroups, crashIn).WorkAndRecover();
    }

    private sealed class Run
    {
        private readonly SimulatedDisk _disk;
        private readonly Random _random;
        private readonly SimulatedDiskCrash _crash;
        private readonly LogConfig _config;
        private readonly TestProducer[] _producers = [new(1, false), new(2, true)];
        private readonly int _changesBefore;
        private ModelLog _model = new();
        private ModelLog? _after;
        private LogDirectorySet? _set;

        /// <summary>The id of the directory that the metadata names.</summary>
        private Uuid _assigned;
        private PartitionLog? _log;
        private long _durableOffset;
        private long _nowMs = TestBatch.StartMs;
        private int _epoch;

        public Run(int seed, SimulatedDiskCrash crash, bool flushesInGroups, int crashIn)
        {
            _disk = new SimulatedDisk((seed * 10_000) + crashIn);
            _random = new Random(seed);
            _crash = crash;
            _config = new LogConfig
            {
                SegmentBytes = 700,
                IndexIntervalBytes = 100,
                RetentionBytes = 2500,
                RetentionMs = -1,
                FileDeleteDelayMs = 0,
                FlushesInGroups = flushesInGroups,
            };
            _disk.Faults.CrashIn = crashIn;
            _changesBefore = _disk.ChangeCount;
        }

        public int MoveCount { get; private set; }

        /// <summary>Returns the number of changes of the disk.</summary>
        public int Work()
        {
            Open();
            for (var step = 0; step < 60; step++)
                Step();
            Close();
            return _disk.ChangeCount - _changesBefore;
        }

        private void Open()
        {
            _set = LogDirectorySet.Open(
                _disk,
                ["/one", "/two"],
                new LogDirectoryOptions
                {
                    Config = _config,
                    JournalBytesMax = 4_000,
                    WallClockMs = _nowMs,
                }
            );
            foreach (var (index, directory) in _set.All.Index().Where(entry => entry.Item.Meta is null))
                directory.Format(new MetaProperties("cluster", new NodeId(4), new Uuid((ulong)(1_000 + index))));
            _set.SetDuplicatesAside(Partition, new Uuid(4711), _assigned);
            _log = _set.GetOrCreate(Partition, new Uuid(4711), _config, _nowMs);
            Assert.Single(_set.Logs);
            Assert.Single(_set.All, directory => _disk.DirectoryExists($"{directory.Path}/{Partition}"));
            BeginEpoch();
        }

        private void Close()
        {
            _set!.Close(1);
            _durableOffset = _model.LogEndOffset;
        }

        /// <summary>Only the leader epoch tells records that were truncated from their successors.</summary>
        private void BeginEpoch()
        {
            _log!.AssignLeaderEpoch(new LeaderEpoch(++_epoch));
            foreach (var producer in _producers)
                producer.Resync(_log);
        }

        private void Step()
        {
            _nowMs++;
            switch (_random.Next(30))
            {
                case 0 or 1:
                    _log!.Flush();
                    _durableOffset = _model.LogEndOffset;
                    break;
                case 2:
                    _set!.WriteCheckpoints();
                    break;
                case 3:
                    Change(
                        model => model.TruncateTo(Math.Max(0, model.LogEndOffset - 3)),
                        () => _log!.TruncateTo(Math.Max(0, _log.LogEndOffset - 3), _nowMs)
                    );
                    BeginEpoch();
                    break;
                case 4:
                    _log!.Retention.DeleteOldSegments(_durableOffset, _nowMs);
                    _log!.Retention.PurgeDeleted(_nowMs);
                    _set!.PurgeDeleted(_nowMs);
                    break;
                case 5:
                    Close();
                    Open();
                    break;
                case 6 or 7 or 8:
                    _set!.BeginMove(_log!, _set.All.Single(directory => directory != _set.Of(_log!)), new Uuid(4711), _nowMs);
                    break;
                case < 14:
                    Move();
                    break;
                case < 18:
                    MaintainJournals();
                    break;
                default:
                    Append();
                    break;
            }
        }

        private void Move()
        {
            if (_set!.Moves is not [var move])
                return;
            Assert.Equal(ErrorCode.None, move.CopyNext(_nowMs, out _));
            if (_random.Next(3) == 0)
                return;
            _assigned = move.Target.Id;
            Assert.True(_set.TryFinish(move, _nowMs));
            Assert.Equal(move.Target, _set.Of(_log!));
            _durableOffset = _model.LogEndOffset;
            MoveCount++;
        }

        private void MaintainJournals()
        {
            foreach (var directory in _set!.All)
            {
                directory.Journal.TrySync();
                directory.MaintainJournal();
            }

            // A crash fails the log that it interrupts.
            if (_log!.IsFailed)
                throw new SimulatedDiskCrashException();
            if (_config.FlushesInGroups)
                _durableOffset = Math.Max(_durableOffset, _log.Journal.AcknowledgeableOffset);
        }

        private void Append()
        {
            var producer = _producers[_random.Next(_producers.Length)];
            var batch = producer.Next(_random, _nowMs);
            var copy = batch.ToArray();
            Change(
                model =>
                {
                    BinaryPrimitives.WriteInt64BigEndian(copy, model.LogEndOffset);
                    model.Append(copy);
                },
                () => Assert.True(_log!.AppendAsLeader(batch, new LeaderEpoch(_epoch), producer.OriginOf(batch), _nowMs).Succeeded)
            );
        }

        private void Change(Action<ModelLog> model, Action log)
        {
            _after = _model.Copy();
            model(_after);
            _durableOffset = Math.Min(_durableOffset, _after.LogEndOffset);
            log();
            (_model, _after) = (_after, null);
        }

        public void WorkAndRecover()
        {
            Assert.ThrowsAny<IOException>(() => Work());
            RecoverAndCheck();
            for (var step = 0; step < 30; step++)
                Step();
            RecoverAndCheck();
            for (var step = 0; step < 10; step++)
                Step();
            Close();
            Open();
            _model.LogStartOffset = _log!.LogStartOffset;
            _model.CheckReads(_log, _random);
            _model.CheckProducers(_log);
        }

        private void RecoverAndCheck()
        {
            _disk.Crash(_crash);
            Open();
            Assert.True(_log!.LogEndOffset >= _durableOffset, $"{_log.LogEndOffset} is below {_durableOffset}, which was durable");
            _model = Survivor();
            _after = null;
            _model.CheckReads(_log, _random);
            _model.CheckProducers(_log);
        }

        /// <summary>The model, truncated to the end of the log: either before or after the change that the crash interrupted.</summary>
        private ModelLog Survivor()
        {
            foreach (var candidate in (ModelLog?[])[_after, _model])
            {
                if (candidate is null || candidate.LogEndOffset < _log!.LogEndOffset)
                    continue;
                var cut = candidate.Copy();
                cut.TruncateTo(_log.LogEndOffset);
                cut.LogStartOffset = _log.LogStartOffset;
                if (cut.LogEndOffset == _log.LogEndOffset)
                    return cut;
            }

            Assert.Fail($"the log ends at {_log!.LogEndOffset}, which is not the end of a batch");
            return _model;
        }
    }
}
