using System.Buffers.Binary;
using LogCluster.Core;
using LogCluster.Simulation.Disk;
using LogCluster.Storage.Directories;
using LogCluster.Storage.Tests.Support;

namespace LogCluster.Storage.Tests.Journals;

/// <summary>
/// Repeats the same work on logs that share a journal, with a crash at every single change of the disk. Each time all logs must recover to
/// a prefix of what was appended that has everything that could be acknowledged. All batches have the same leader epoch, so only the
/// journal itself tells truncated batches from their successors.
/// </summary>
[Trait("Category", "Slow")]
public sealed class JournalCrashTests
{
    private const string Root = "/data";

    /// <summary>So many are flushed with their whole disk.</summary>
    private const int ManyLogs = 10;

    private static readonly LogConfig Config = new()
    {
        SegmentBytes = 700,
        IndexIntervalBytes = 100,
        RetentionBytes = 2500,
        RetentionMs = -1,
        FileDeleteDelayMs = 0,
        FlushesInGroups = true,
    };

    [Theory]
    [InlineData(SimulatedDiskCrash.PowerLoss, 1, 2)]
    [InlineData(SimulatedDiskCrash.PowerLoss, 2, 2)]
    [InlineData(SimulatedDiskCrash.PowerLoss, 3, ManyLogs)]
    [InlineData(SimulatedDiskCrash.ProcessKill, 5, 2)]
    public void Logs_with_a_journal_survive_a_crash_at_every_change_of_the_disk(SimulatedDiskCrash crash, int seed, int logCount)
    {
        var changes = new Run(seed, crash, crashIn: 0, logCount).Work();
        Assert.InRange(changes, 100, 5000);
        for (var crashIn = 1; crashIn <= changes; crashIn++)
            new Run(seed, crash, crashIn, logCount).WorkAndRecover();
    }

    [Theory]
    [InlineData(SimulatedDiskCrash.PowerLoss, 6)]
    [InlineData(SimulatedDiskCrash.PowerLoss, 7)]
    [InlineData(SimulatedDiskCrash.ProcessKill, 8)]
    public void So_do_logs_that_often_bypass_the_journal(SimulatedDiskCrash crash, int seed) =>
        Knob.With(
            (name, _, real) => name == "BypassBytesMin" ? 250 : real,
            () => Logs_with_a_journal_survive_a_crash_at_every_change_of_the_disk(crash, seed, logCount: 2)
        );

    private sealed class Run
    {
        private readonly SimulatedDisk _disk;
        private readonly Random _random;
        private readonly SimulatedDiskCrash _crash;
        private readonly int _changesBefore;
        private readonly TestedLog[] _logs;
        private LogDirectory? _directory;
        private long _nowMs = TestBatch.StartMs;

        public Run(int seed, SimulatedDiskCrash crash, int crashIn, int logCount)
        {
            _logs = [.. Enumerable.Range(0, logCount).Select(i => new TestedLog(((char)('a' + i)).ToString()))];
            _disk = new SimulatedDisk((seed * 10_000) + crashIn);
            _random = new Random(seed);
            _crash = crash;
            _disk.CreateDirectory(Root);
            _disk.FlushDirectory("/");
            _disk.Faults.CrashIn = crashIn;
            _changesBefore = _disk.ChangeCount;
        }

        /// <summary>Returns the number of changes of the disk.</summary>
        public int Work()
        {
            Open();
            for (var step = 0; step < 70; step++)
                Step();
            Close();
            return _disk.ChangeCount - _changesBefore;
        }

        private void Open()
        {
            _directory = LogDirectory.Open(
                _disk,
                Root,
                new LogDirectoryOptions
                {
                    Config = Config,
                    JournalBytesMax = 4_000,
                    WallClockMs = _nowMs,
                }
            );
            foreach (var tested in _logs)
            {
                tested.Log = _directory.GetOrCreate(new TopicPartition(tested.Topic, 0), new Uuid(tested.Topic[0]), Config, _nowMs);
                tested.Producer.Resync(tested.Log);
            }
        }

        private void Close()
        {
            _directory!.Close(1);
            foreach (var tested in _logs)
                tested.AcknowledgedOffset = tested.Model.LogEndOffset;
        }

        private void Step()
        {
            _nowMs++;
            var tested = _logs[_random.Next(_logs.Length)];
            switch (_random.Next(24))
            {
                case < 6:
                    _directory!.Journal.TrySync();
                    Acknowledge();
                    break;
                case 6 or 7:
                    _directory!.MaintainJournal();
                    _directory.Journal.Bypass.TryFlush(new HandClock());
                    _directory.Journal.Bypass.AddFlushMarks(new HandClock { NowMs = _nowMs * 10 });
                    // A crash fails the log that it interrupts, and the maintenance continues with the others.
                    if (_logs.Any(each => each.Log!.IsFailed))
                        throw new SimulatedDiskCrashException();
                    Acknowledge();
                    break;
                case 8:
                    _directory!.WriteCheckpoints();
                    break;
                case 9:
                    tested.Change(
                        model => model.TruncateTo(Math.Max(0, model.LogEndOffset - 3)),
                        log => log.TruncateTo(Math.Max(0, log.LogEndOffset - 3), _nowMs)
                    );
                    tested.Producer.Resync(tested.Log!);
                    break;
                case 10:
                    tested.Log!.Retention.DeleteOldSegments(tested.AcknowledgedOffset, _nowMs);
                    tested.Log!.Retention.PurgeDeleted(_nowMs);
                    break;
                case 11:
                    Close();
                    Open();
                    break;
                default:
                    Append(tested);
                    break;
            }
        }

        private void Append(TestedLog tested)
        {
            var batch = tested.Producer.Next(_random, _nowMs);
            var copy = batch.ToArray();
            tested.Change(
                model =>
                {
                    BinaryPrimitives.WriteInt64BigEndian(copy, model.LogEndOffset);
                    model.Append(copy);
                },
                log => Assert.True(log.AppendAsLeader(batch, new LeaderEpoch(0), tested.Producer.OriginOf(batch), _nowMs).Succeeded)
            );
        }

        private void Acknowledge()
        {
            foreach (var tested in _logs)
                tested.AcknowledgedOffset = Math.Max(tested.AcknowledgedOffset, tested.Log!.Journal.AcknowledgeableOffset);
        }

        public void WorkAndRecover()
        {
            Assert.ThrowsAny<IOException>(() => Work());
            RecoverAndCheck();
            for (var step = 0; step < 15; step++)
                Step();

            // A second crash: what came from the journal must be as safe as what was appended.
            RecoverAndCheck();
            for (var step = 0; step < 10; step++)
                Step();
            Close();
            Open();
            foreach (var tested in _logs)
            {
                tested.Model.LogStartOffset = tested.Log!.LogStartOffset;
                tested.Model.CheckReads(tested.Log, _random);
                tested.Model.CheckProducers(tested.Log);
            }
        }

        private void RecoverAndCheck()
        {
            _disk.Crash(_crash);
            Open();
            Assert.Empty(_directory!.JournalReport.DamagedFiles);
            Assert.Empty(_directory.JournalReport.Incomplete);
            foreach (var tested in _logs)
            {
                tested.Recover();
                tested.Model.CheckReads(tested.Log!, _random);
                tested.Model.CheckProducers(tested.Log!);
            }
        }
    }

    private sealed class TestedLog(string topic)
    {
        private ModelLog? _after;

        public string Topic => topic;

        public TestProducer Producer { get; } = new(topic[0], transactional: topic == "b");

        public ModelLog Model { get; private set; } = new();

        public PartitionLog? Log { get; set; }

        public long AcknowledgedOffset { get; set; }

        public void Change(Action<ModelLog> model, Action<PartitionLog> log)
        {
            _after = Model.Copy();
            model(_after);
            AcknowledgedOffset = Math.Min(AcknowledgedOffset, _after.LogEndOffset);
            log(Log!);
            (Model, _after) = (_after, null);
        }

        /// <summary>The log must be a prefix of the model, from before or after the change that the crash interrupted.</summary>
        public void Recover()
        {
            Assert.True(
                Log!.LogEndOffset >= AcknowledgedOffset,
                $"{Log.Partition} ends at {Log.LogEndOffset}, but {AcknowledgedOffset} was acknowledged"
            );
            foreach (var candidate in (ModelLog?[])[_after, Model])
            {
                if (candidate is null || candidate.LogEndOffset < Log.LogEndOffset)
                    continue;
                var cut = candidate.Copy();
                cut.TruncateTo(Log.LogEndOffset);
                cut.LogStartOffset = Log.LogStartOffset;
                if (cut.LogEndOffset != Log.LogEndOffset)
                    continue;
                (Model, _after) = (cut, null);
                return;
            }

            Assert.Fail($"{Log.Partition} ends at {Log.LogEndOffset}, which is not the end of a batch");
        }
    }
}
