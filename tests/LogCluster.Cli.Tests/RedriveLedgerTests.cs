using LogCluster.Admin.DeadLetters;

namespace LogCluster.Cli.Tests;

public sealed class RedriveLedgerTests
{
    private static readonly TopicPartition Dead = new("dead", 0);

    private RedriveLedger _ledger = new([]);

    [Theory]
    [InlineData(1, 100)]
    [InlineData(50, RedriveRuns.CrowdedLength)]
    public void Hundreds_of_single_redrives_fit_the_metadata_of_an_offset(int distanceMax, int lengthMax)
    {
        var random = new Random(1);
        var offsets = Enumerable.Range(0, 300).Select(index => (index * distanceMax) + random.Next(distanceMax)).ToList();
        Assert.All(offsets, offset => Assert.InRange(Redrive(offset, offset + 1, epoch: 0).Length, 1, lengthMax));
        Assert.Equal(offsets, Enumerable.Range(0, 301 * distanceMax).Where(offset => Covers(offset, epoch: 0)));
    }

    [Fact]
    public void A_letter_that_gets_its_offset_after_a_truncation_is_open()
    {
        Redrive(0, 10, epoch: 1);
        Redrive(5, 6, epoch: 2);
        Assert.Equal((true, true, false), (Covers(4, epoch: 1), Covers(5, epoch: 2), Covers(6, epoch: 2)));
    }

    private string Redrive(long first, long end, int epoch)
    {
        _ledger.Begin(Dead, new(new(), first, first, end, SendingSinceMs: 1, ["t"]));
        var stored = _ledger.Complete(Dead, new(new(), first, end, end, Epoch: epoch), refused: []).Metadata!;
        _ledger = new(new() { [Dead] = RedriveRuns.Decode(stored) });
        return stored;
    }

    private bool Covers(long offset, int epoch) => _ledger.Covers(DeadLetter.Of(new(Dead, offset, epoch, 0, default, null, null, [])));
}
