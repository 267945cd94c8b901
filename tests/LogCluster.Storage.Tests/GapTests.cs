using LogCluster.Core;
using LogCluster.Simulation.Disk;
using LogCluster.Storage.Disk;
using LogCluster.Storage.Tests.Support;

namespace LogCluster.Storage.Tests;

/// <summary>Gaps between the segments of a log that has the policy delete, and no entry in the cleaner's checkpoint.</summary>
public sealed class GapTests
{
    private static readonly string WholeSegment = new('x', 600);

    private readonly TestLog _test = new();

    [Theory]
    [InlineData(1, true)]
    [InlineData(1, false)]
    [InlineData(3, true)]
    [InlineData(3, false)]
    public void A_gap_that_Kafka_left_in_a_copy_of_a_compacted_log_is_no_damage(int ownSegments, bool isClean)
    {
        AppendSegments(ownSegments);
        _test.Log.Close();
        _test.Disk.ReplaceFile(SegmentAt(10), TestBatch.Of(value: WholeSegment, baseOffset: 10, leaderEpoch: 0));

        var log = _test.Open(isClean, recoveryPoint: isClean ? 11 : 10);
        Assert.Equal((ErrorCode.None, 11), Read(log, ownSegments));

        log.Roll(_test.NowMs);
        log.Close();
        Assert.Equal((ErrorCode.None, 11), Read(_test.Open(), ownSegments));
    }

    [Fact]
    public void A_lost_segment_is_damage_also_if_a_crash_came_between_its_roll_and_a_flush()
    {
        AppendSegments(3);
        _test.CrashAndReopen(SimulatedDiskCrash.ProcessKill);
        AppendSegments(2);
        _test.Log.Close();
        _test.Disk.DeleteFile(SegmentAt(1));

        Assert.Equal((ErrorCode.CorruptMessage, 2), Read(_test.Open(), 1));
    }

    [Fact]
    public void The_loss_of_an_older_programs_segment_is_damage_once_the_log_was_scrubbed()
    {
        AppendSegments(3);
        _test.Log.Close();
        _test.Disk.DeleteFile($"{TestLog.Directory}/gapless-range");
        var log = _test.Open();
        Assert.Equal(2, LogScrub.Run(log, _ => Assert.Fail("The log is sound.")).Count());
        log.Close();
        _test.Disk.DeleteFile(SegmentAt(1));

        Assert.Equal((ErrorCode.CorruptMessage, 2), Read(_test.Open(), 1));
    }

    private void AppendSegments(int count)
    {
        for (var i = 0; i < count; i++)
            _test.Append(value: WholeSegment);
    }

    private static string SegmentAt(long offset) => $"{TestLog.Directory}/{offset:D20}.log";

    private static (ErrorCode Error, long NextOffset) Read(PartitionLog log, long offset)
    {
        var read = log.ReadChecked(offset, maxBytes: 1);
        read.Slice?.Dispose();
        return (read.Error, read.NextOffset);
    }
}
