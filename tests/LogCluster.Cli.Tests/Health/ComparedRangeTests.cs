using LogCluster.Admin.Health;

namespace LogCluster.Cli.Tests.Health;

[Trait("Category", "Smoke")]
public sealed class ComparedRangeTests
{
    [Theory]
    [InlineData(100, null, "identical")]
    [InlineData(150, null, "identical; replica 2 starts at offset 150")]
    [InlineData(200, "replica 2 has no records from offset 100 on", null)]
    public void A_replica_that_lacks_records_of_the_leader_is_named(long start, string? fault, string? identical)
    {
        var range = new ComparedRange([(new NodeId(1), 100), (new NodeId(2), start)], StartOffset: 100, EndOffset: 200);
        Assert.Equal((start, fault), (range.From, range.Fault));
        if (identical is not null)
            Assert.Equal(identical, range.Identical);
    }

    [Fact]
    public void An_empty_partition_is_identical() =>
        Assert.Null(new ComparedRange([(new NodeId(1), 7)], StartOffset: 7, EndOffset: 7).Fault);
}
