using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Node.Records;
using Microsoft.Extensions.Time.Testing;

namespace LogCluster.Broker.Tests.Fetching;

/// <summary>A thousand partitions that a client has read to their ends.</summary>
public sealed class FetchTargetsTests : IDisposable
{
    private readonly FakeTimeProvider _time = new();
    private readonly FetchTargets _targets;
    private readonly List<(FetchTarget Target, OffsetMonitor End)> _partitions = [];

    public FetchTargetsTests()
    {
        _targets = new FetchTargets(_time);
        for (var i = 0; i < 1_000; i++)
        {
            var (target, end) = (_targets.Add(new FetchKey(Uuid.Zero, "t", i), new()), new OffsetMonitor(_time));
            target.IsResting = true;
            target.WatchRecords(end, 1);
            _partitions.Add((target, end));
        }

        _targets.EndFetch();
    }

    private int[] Due => [.. _targets.CollectDue().Select(target => target.Key.Partition)];

    [Fact]
    public void Only_partitions_with_news_are_read_and_they_keep_their_order()
    {
        _targets.BeginFetch();
        Assert.Empty(Due);
        var wait = _targets.WaitAsync();
        Assert.False(wait.IsCompleted);
        _partitions[700].End.Advance(1);
        _partitions[3].End.Interrupt();
        Assert.True(wait.IsCompleted);
        Assert.Equal((int[])[3, 700], Due);
    }

    [Fact]
    public void News_between_the_read_and_the_wait_ends_the_wait()
    {
        Assert.Empty(Due);
        _partitions[5].End.Advance(1);
        Assert.True(_targets.WaitAsync().IsCompleted);
    }

    [Theory]
    [InlineData(100, 100)]
    [InlineData(1_000, 500)]
    public void All_partitions_are_read_from_time_to_time_and_many_less_often(int count, int intervalMs)
    {
        _targets.Remove([.. _partitions.Skip(count).Select(partition => partition.Target)]);
        _time.Advance(TimeSpan.FromMilliseconds(intervalMs - 1));
        _targets.BeginFetch();
        Assert.Empty(Due);
        _time.Advance(TimeSpan.FromMilliseconds(1));
        _targets.BeginFetch();
        Assert.Equal(Enumerable.Range(0, count), Due);
    }

    [Fact]
    public void A_wait_ends_with_a_full_read_unless_a_new_partition_interrupts_it()
    {
        _targets.Interrupt();
        _targets.EndWait();
        Assert.Empty(Due);
        _targets.BeginFetch();
        _targets.EndWait();
        Assert.Equal(Enumerable.Range(0, 1_000), Due);
    }

    [Fact]
    public void A_forgotten_partition_stays_away_although_it_had_news()
    {
        _partitions[5].End.Advance(1);
        _targets.Remove([_partitions[5].Target]);
        Assert.Empty(Due);
    }

    [Fact]
    public void Disposing_ends_the_watches()
    {
        _targets.Dispose();
        _partitions[5].End.Advance(1);
        Assert.Empty(Due);
    }

    public void Dispose() => _targets.Dispose();
}
