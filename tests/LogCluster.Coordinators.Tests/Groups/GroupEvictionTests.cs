using LogCluster.Core;
using LogCluster.Core.Buffers;

namespace LogCluster.Coordinators.Tests.Groups;

/// <summary>A group memory pool for about 80 groups with one offset each.</summary>
public sealed class GroupEvictionTests
{
    private readonly MemoryBudget _pool = new("groups", 100_000) { Spare = new("growth", 5_000) };

    [Fact]
    public void Offsets_outlast_a_year_while_memory_suffices()
    {
        var groups = new GroupFixture(new() { RetentionCheckIntervalMs = 1_000 }, _pool);
        Assert.Equal(ErrorCode.None, groups.Commit(5));
        groups.Skip(TimeSpan.FromDays(365));
        Assert.Equal(ErrorCode.None, groups.Commit(5, group: "other"));
        groups.Pass(3_000);
        Assert.Equal(5, groups.Committed());
    }

    [Fact]
    public void Throwaway_groups_displace_the_longest_idle_ones()
    {
        var groups = new GroupFixture(memory: _pool);
        for (var day = 0; day < 300; day++)
        {
            Assert.Equal(ErrorCode.None, groups.Commit(5, group: $"day-{day}"));
            Assert.Equal(ErrorCode.None, groups.Commit(day, group: "daily"));
            groups.Skip(TimeSpan.FromDays(1));
        }

        Assert.InRange(groups.Evicted.Count, 220, 260);
        Assert.Equal(Enumerable.Range(0, groups.Evicted.Count).Select(day => $"day-{day}"), groups.Evicted.Select(group => group.Id));
        groups.FailOver();
        Assert.Equal(
            (-1, 5, 299),
            (groups.Committed(group: "day-0"), groups.Committed(group: "day-270"), groups.Committed(group: "daily"))
        );
    }

    [Theory]
    [InlineData(6, null)]
    [InlineData(20, 30 * 86_400_000L)]
    public void Memory_pressure_shortens_neither_seven_days_nor_a_configured_retention(int idleDays, long? retentionMs)
    {
        var groups = new GroupFixture(new() { OffsetsRetentionMs = retentionMs }, _pool);
        Assert.Equal(ErrorCode.None, groups.Commit(5));
        groups.Skip(TimeSpan.FromDays(idleDays));
        Assert.Contains(ErrorCode.PolicyViolation, Enumerable.Range(0, 100).Select(index => groups.Commit(1, group: $"new-{index}")));
        Assert.Empty(groups.Evicted);
        Assert.Equal(5, groups.Committed());
    }
}
