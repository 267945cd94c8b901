namespace LogCluster.Core.Tests;

public sealed class KeyPartitionerTests
{
    /// <summary>
    /// Kafka's partition for these groups (of 50, from the golden data directories), including negative hashes and the smallest integer.
    /// </summary>
    [Theory]
    [InlineData("g-regex", 5)]
    [InlineData("g-txn", 14)]
    [InlineData("g-classic", 18)]
    [InlineData("g-simple", 22)]
    [InlineData("g-mixed", 29)]
    [InlineData("g-static", 34)]
    [InlineData("g-modern-left", 43)]
    [InlineData("g-modern", 47)]
    [InlineData("", 0)]
    [InlineData("polygenelubricants", 0)]
    public void A_group_has_the_same_partition_as_in_kafka(string group, int partition) =>
        Assert.Equal(partition, KeyPartitioner.PartitionOf(group, 50));
}
